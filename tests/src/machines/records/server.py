"""Appends each record that arrives on UDP port 7000 to FILE, and acknowledges it after fsync.

Usage: python3 -IS server.py FILE [PLUGIN]

PLUGIN is a Python file that defines note(). The word that it returns is added to each acknowledgement.
Only built-in modules are used, because importing `os` and `socket` takes an emulated machine a second.
"""

import _socket, posix, sys

plugin = {"note": lambda: "-"}
if len(sys.argv) > 2:
    exec(open(sys.argv[2]).read(), plugin)

file = posix.open(sys.argv[1], posix.O_WRONLY | posix.O_APPEND | posix.O_CREAT, 0o644)
posix.fsync(posix.open(sys.argv[1].rpartition("/")[0], posix.O_RDONLY))
identity = posix.uname().nodename + " " + open("/proc/sys/kernel/random/uuid").read(8)
server = _socket.socket(_socket.AF_INET, _socket.SOCK_DGRAM)
server.bind(("0.0.0.0", 7000))

while True:
    # Records that arrived during the last fsync share the next one.
    batch = [server.recvfrom(32)]
    try:
        while True:
            batch.append(server.recvfrom(32, _socket.MSG_DONTWAIT))
    except BlockingIOError:
        pass

    # The line break comes first, so that a write torn by a power cut cannot damage the next record.
    text = b"".join(b"\n" + number + b";" for number, _ in batch)
    if posix.write(file, text) != len(text):
        sys.exit("short write")
    posix.fsync(file)

    suffix = f" {identity} {plugin['note']()}".encode()
    for number, client in batch:
        server.sendto(number + suffix, client)
