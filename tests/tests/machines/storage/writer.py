"""Writes numbered records to a file or a URL, and prints each one that was acknowledged, with the time."""

import fcntl
import os
import sys
import time
import urllib.request
from http.client import HTTPException

RECORDS_MAX = 20_000


def post(url: str, number: int) -> bool:
    try:
        return urllib.request.urlopen(f"{url}?{number}", timeout=10).read() == b"kept\n"
    except (OSError, HTTPException):
        return False


def main(target: str) -> None:
    # A file is opened and locked only once, and any error ends the program.
    file = os.open(target, os.O_CREAT | os.O_WRONLY) if target.startswith("/") else None
    if file is not None:
        fcntl.lockf(file, fcntl.LOCK_EX)
    for number in range(RECORDS_MAX):
        if file is not None:
            os.write(file, b"%d\n" % number)
            os.fsync(file)
        if file is not None or post(target, number):
            print(number, time.monotonic(), flush=True)
        time.sleep(0.5)


main(sys.argv[1])
