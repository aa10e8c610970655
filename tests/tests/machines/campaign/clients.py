"""Clients that insert numbered rows: clients.py ADDRESS PORT USER FIRST COUNT KIND

Each number from FIRST on is tried once. As soon as the server has answered OK, /run/rows gets the
line `KIND NUMBER HOST UPTIME`. With several clients, a further one notes the newest rows that it
sees, with the kind `other`. /run/errors gets the code of each error from the server.
The clients work at full speed while /run/rush exists.
"""

import itertools
import os
import socket
import struct
import sys
import threading
import time
from collections.abc import Callable
from typing import BinaryIO

ADDRESS, PORT, USER, FIRST, COUNT, KIND = sys.argv[1:]
PROTOCOL_41, SECURE_CONNECTION, QUERY = 0x200, 0x8000, b"\x03"

numbers = itertools.count(int(FIRST))
seen: set[int] = set()


def append(file: str, line: str) -> None:
    with open(file, "a") as lines:
        lines.write(line + "\n")


class Session:
    def __init__(self, server: socket.socket, reader: BinaryIO) -> None:
        self.server, self.reader = server, reader
        # A commit may wait long for the replica, and its late answer counts. So only a silent
        # machine is given up.
        server.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        server.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 1)
        server.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1)
        server.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 4000)
        server.settimeout(1)
        server.connect((ADDRESS, int(PORT)))
        server.settimeout(None)
        self.receive()
        login = struct.pack("<IIB23x", PROTOCOL_41 | SECURE_CONNECTION, 1 << 24, 8)
        self.ask(1, login + USER.encode() + b"\0\0")
        self.host = self.select(b"SELECT @@hostname")[0].decode()

    def receive(self) -> bytes:
        header = self.reader.read(4)
        packet = self.reader.read(int.from_bytes(header[:3], "little"))
        if packet[:1] == b"\xff":
            append("/run/errors", str(int.from_bytes(packet[1:3], "little")))
        if packet[:1] in (b"", b"\xff"):
            raise OSError(packet)
        return packet

    def send(self, sequence: int, packet: bytes) -> None:
        self.server.sendall(struct.pack("<I", len(packet) | sequence << 24) + packet)

    def ask(self, sequence: int, packet: bytes) -> None:
        self.send(sequence, packet)
        if self.receive()[0] != 0:
            raise OSError("expected OK")

    def select(self, query: bytes) -> list[bytes]:
        self.send(0, QUERY + query)
        # The number of columns, the column, and the end of the columns.
        for _ in range(3):
            self.receive()
        rows = itertools.takewhile(lambda row: row[0] != 0xFE, iter(self.receive, None))
        return [row[1:] for row in rows]

    def note(self, kind: str, number: int) -> None:
        append("/run/rows", f"{kind} {number} {self.host} {time.monotonic()}")

    def write_row(self) -> None:
        number = next(numbers)
        self.ask(0, QUERY + b"INSERT INTO shop.orders VALUES (%d)" % number)
        self.note(KIND, number)

    def read_rows(self) -> None:
        newest = self.select(b"SELECT id FROM shop.orders ORDER BY id DESC LIMIT 8")
        for number in set(map(int, newest)) - seen:
            seen.add(number)
            self.note("other", number)


def client(step: Callable[[Session], None]) -> None:
    while True:
        try:
            with socket.socket() as server, server.makefile("rb") as reader:
                session = Session(server, reader)
                while True:
                    step(session)
                    if not os.path.exists("/run/rush"):
                        time.sleep(0.3)
        except OSError:
            time.sleep(0.3)


for step in [Session.write_row] * int(COUNT) + [Session.read_rows] * (int(COUNT) > 1):
    threading.Thread(target=client, args=[step]).start()
