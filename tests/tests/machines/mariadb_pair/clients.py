"""Clients that insert numbered rows: clients.py ADDRESS COUNT

Each number is tried once, and appended to /run/acknowledged as soon as the server has answered OK.
A further client appends the newest rows that it sees to /run/read.
The clients write at full speed while /run/rush exists, and not at all while /run/pause exists.
"""

import itertools, os, socket, struct, sys, threading, time

numbers, seen = itertools.count(1), set()
acknowledged = open("/run/acknowledged", "ab", buffering=0)
read = open("/run/read", "ab", buffering=0)
PROTOCOL_41, SECURE_CONNECTION, QUERY = 0x200, 0x8000, b"\x03"


def receive(reader):
    header = reader.read(4)
    packet = reader.read(int.from_bytes(header[:3], "little"))
    if not packet or packet[0] == 0xFF:
        raise OSError(packet)
    return packet


def send(server, sequence, packet):
    server.sendall(struct.pack("<I", len(packet) | sequence << 24) + packet)


def ask(server, reader, sequence, packet):
    send(server, sequence, packet)
    if receive(reader)[0] != 0:
        raise OSError("expected OK")


def write_row(server, reader):
    number = next(numbers)
    ask(server, reader, 0, QUERY + b"INSERT INTO shop.orders VALUES (%d)" % number)
    acknowledged.write(b"%d\n" % number)


def read_rows(server, reader):
    send(server, 0, QUERY + b"SELECT id FROM shop.orders ORDER BY id DESC LIMIT 8")
    # The number of columns, the column, and the end of the columns.
    for _ in range(3):
        receive(reader)
    while (row := receive(reader))[0] != 0xFE:
        if row not in seen:
            seen.add(row)
            read.write(row[1:] + b"\n")


def session(server, reader, step):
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
            step(server, reader)
        if not os.path.exists("/run/rush"):
            time.sleep(0.3)


def client(step):
    while True:
        try:
            with socket.socket() as server, server.makefile("rb") as reader:
                session(server, reader, step)
        except OSError:
            time.sleep(0.3)


for step in [write_row] * int(sys.argv[2]) + [read_rows]:
    threading.Thread(target=client, args=[step]).start()
