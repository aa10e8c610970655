"""Clients that insert numbered rows: clients.py ADDRESS COUNT

Each number is tried once, and appended to /run/acknowledged as soon as the server has answered OK.
The clients write at full speed while /run/rush exists, and not at all while /run/pause exists.
"""

import itertools, os, socket, struct, sys, threading, time

numbers = itertools.count(1)
acknowledged = open("/run/acknowledged", "ab", buffering=0)
PROTOCOL_41, SECURE_CONNECTION, QUERY = 0x200, 0x8000, b"\x03"


def receive(reader):
    header = reader.read(4)
    packet = reader.read(int.from_bytes(header[:3], "little"))
    if not packet or packet[0] == 0xFF:
        raise OSError(packet)
    return packet


def ask(server, reader, sequence, packet):
    server.sendall(struct.pack("<I", len(packet) | sequence << 24) + packet)
    if receive(reader)[0] != 0:
        raise OSError("expected OK")


def session(server, reader):
    # A commit may wait long for the replica, and its late answer counts. So only a silent machine is given up.
    server.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (socket.TCP_KEEPIDLE, 1), (socket.TCP_KEEPINTVL, 1), (socket.TCP_USER_TIMEOUT, 4000):
        server.setsockopt(socket.IPPROTO_TCP, option, value)
    server.settimeout(1)
    server.connect((sys.argv[1], 3306))
    server.settimeout(None)
    receive(reader)
    ask(server, reader, 1, struct.pack("<IIB23x", PROTOCOL_41 | SECURE_CONNECTION, 1 << 24, 8) + b"app\0\0")
    while True:
        if not os.path.exists("/run/pause"):
            number = next(numbers)
            ask(server, reader, 0, QUERY + b"INSERT INTO shop.orders VALUES (%d)" % number)
            acknowledged.write(b"%d\n" % number)
        if not os.path.exists("/run/rush"):
            time.sleep(0.3)


def client():
    while True:
        try:
            with socket.socket() as server, server.makefile("rb") as reader:
                session(server, reader)
        except OSError:
            time.sleep(0.3)


for _ in range(int(sys.argv[2])):
    threading.Thread(target=client).start()
