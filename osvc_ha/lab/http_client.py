"""Visitors of a web service, as a program: ``python -m osvc_ha.lab.http_client RECORDS ADDRESS PORT NAME CA RATE METHOD PATH``.

Requests begin at a steady rate, also while earlier ones wait: visitors do not queue behind each other. It stops when its standard input
ends.
"""

from __future__ import annotations

import socket
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException

from osvc_ha.admin.drill.ledger import Op, Outcome
from osvc_ha.machine.tls import client_context

from .worker import outcome_of, ticks

TIMEOUT = 3.0
MOST_AT_ONCE = 1000


class Visitor:
    """Asks one node for one name by HTTPS, and keeps the connections that are free. For several threads."""

    def __init__(self, address: str, port: int, name: str, ca: str, method: str = "POST", path: str = "/") -> None:
        self._where = (address, port)
        self._name = name
        self._method = method
        self._path = path
        self._context = client_context(ca)
        self._free: list[HTTPConnection] = []

    def operate(self, number: int) -> Op:
        """Return one request, with the number as its query. The time includes connecting."""
        at = time.time()
        began = time.perf_counter()
        try:
            status = self._ask(number)
            refused = Outcome.UNAVAILABLE if status == HTTPStatus.SERVICE_UNAVAILABLE else Outcome.ERROR
            outcome = Outcome.OK if status < HTTPStatus.MULTIPLE_CHOICES else refused
        except (OSError, HTTPException) as error:
            outcome = outcome_of(error)
        return Op(number, at, time.perf_counter() - began, outcome, outcome not in (Outcome.OK, Outcome.UNAVAILABLE, Outcome.REFUSED))

    def _ask(self, number: int) -> int:
        try:
            connection = self._free.pop()
        except IndexError:
            connection = HTTPConnection(self._name)
            connection.sock = self._context.wrap_socket(socket.create_connection(self._where, TIMEOUT), server_hostname=self._name)
        try:
            connection.request(self._method, f"{self._path}?{number}")
            answer = connection.getresponse()
            answer.read()
        except OSError, HTTPException:
            connection.close()
            raise
        # A closed one would connect to the name by itself, and not to the node.
        if connection.sock is not None:
            self._free.append(connection)
        return answer.status


def main(argv: Sequence[str]) -> int:
    """Run a client with the arguments records address port name ca rate method path."""
    records, address, port, name, ca, rate, method, path = argv
    visitor = Visitor(address, int(port), name, ca, method, path)
    with open(records, "ab", buffering=0) as sink, ThreadPoolExecutor(MOST_AT_ONCE) as pool:
        for number in ticks(float(rate), sys.stdin.fileno()):
            pool.submit(lambda due: sink.write(visitor.operate(due).line().encode()), number)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
