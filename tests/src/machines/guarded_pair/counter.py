"""Counts in one block of each DRBD device, and reports every completed write on the console.

Usage: python3 -IS counter.py MINOR...

A count goes on from the number that is on the disk. So a number is reported twice exactly if a
completed write was lost, or if two nodes have written beside each other.
"""

import _thread, posix, sys, time

OFFSET = 11 << 20


def read_block(device: int) -> memoryview:
    """Direct I/O needs an aligned buffer, and these machines have no module `mmap`."""
    memory = memoryview(bytearray(8192))
    for start in range(0, 4096, 8):
        try:
            posix.preadv(device, [memory[start : start + 4096]], OFFSET)
            return memory[start : start + 4096]
        except OSError:
            pass
    sys.exit("the device cannot be read")


def count(minor: str) -> None:
    device = posix.open("/dev/drbd" + minor, posix.O_RDWR | posix.O_DIRECT)
    console = posix.open("/dev/console", posix.O_WRONLY | posix.O_NOCTTY)
    block = read_block(device)
    number = int(bytes(block[:12]).strip(b"\0") or 0)
    while True:
        number += 1
        block[:12] = b"%12d" % number
        posix.pwrite(device, block, OFFSET)
        posix.write(console, b"<wrote %s %d>\n" % (minor.encode(), number))
        time.sleep(0.2)


for minor in sys.argv[2:]:
    _thread.start_new_thread(count, (minor,))
count(sys.argv[1])
