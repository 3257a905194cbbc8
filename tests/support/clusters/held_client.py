"""The program `lab` of `make lab`: ``held_client.py SOCKET ORDER...`` has held.py carry out an order, and waits for its end."""

import sys
from multiprocessing.connection import Client

if __name__ == "__main__":
    address, *words = sys.argv[1:]
    with Client(address, "AF_UNIX") as connection:
        connection.send(words)
        code, text = connection.recv()
    if text:
        print(text, file=sys.stderr if code else sys.stdout)
    sys.exit(code)
