"""The two sides of a request for a copy that nobody may get.

    ask NODE             asks through this node's daemon with a key that nobody has, and prints the answer
                         and the datagrams that went to the other nodes meanwhile
    fetch ADDRESS [HEX]  sends these datagrams again, and prints what the TCP port then gives away
"""

import contextlib
import json
import os
import socket
import ssl
import sys
import time

PORT = 694


def ask(node):
    tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(3))
    order = json.dumps({"service": "db", "key": list(os.urandom(44))})
    question = {"node": node, "report": time.time_ns() // 1000, "order": order}
    with socket.socket(socket.AF_UNIX) as daemon:
        daemon.connect(os.environ["CRM_RUN"] + "/crm.sock")
        daemon.sendall(json.dumps({"v": 1, "request": {"copy-source": question}}).encode() + b"\n")
        print(daemon.makefile().readline().strip())

    tap.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        while True:
            packet, (_, _, direction, *_) = tap.recvfrom(2048)
            if direction == socket.PACKET_OUTGOING and packet[0] == 0x45 and packet[9] == 17:
                print(packet[28:].hex())


def is_open(address):
    for _ in range(20):
        with contextlib.suppress(ConnectionRefusedError), socket.create_connection(address):
            return True
        time.sleep(0.1)
    return False


def fetch(host, *datagrams):
    address = (host, PORT)
    for datagram in datagrams:
        socket.socket(type=socket.SOCK_DGRAM).sendto(bytes.fromhex(datagram), address)
    if not is_open(address):
        print("closed")
        return

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    received = b""
    with contextlib.suppress(ssl.SSLError, ConnectionResetError):
        received += context.wrap_socket(socket.create_connection(address, 20)).recv(4096)
    with contextlib.suppress(ConnectionResetError), socket.create_connection(address, 20) as plain:
        received += plain.recv(4096)
    print(f"{len(received)} bytes")


{"ask": ask, "fetch": fetch}[sys.argv[1]](*sys.argv[2:])
