"""A user of the project, outside of the nodes: writes numbers through any node, and remembers those that were acknowledged."""

from __future__ import annotations

import itertools
import threading
import time
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from tests.support.clusters.held_lab import NODES
from tests.support.nodes.namespaces import address_of
from tests.support.sites.tally_site import PORT

STORES = ("postgres", "redis", "folder")
WRITE_INTERVAL = 0.2
CONNECT_SECONDS = 0.5
ANSWER_SECONDS = 2.0
# A shorter wait between two acknowledgements is no gap.
GAP = 1.5


def ask_project(node: str, path: str, seconds: float = ANSWER_SECONDS) -> bytes:
    """Return the answer through that node, or raise an OSError."""
    with closing(HTTPConnection(address_of(node), PORT, timeout=CONNECT_SECONDS)) as front:
        try:
            front.connect()
            front.sock.settimeout(seconds)
            front.request("GET", path)
            answer = front.getresponse()
            body = answer.read()
        except HTTPException as error:
            raise OSError(repr(error)) from error
    if answer.status != 200:
        raise OSError(" ".join(body.decode().split()))
    return body


class Client:
    """Make it in the network between the nodes. log: gets each answer. node: the one that it uses now."""

    def __init__(self, log: Path, nodes: tuple[str, ...] = NODES) -> None:
        self.node = nodes[0]
        self._nodes = nodes
        self._stopped = threading.Event()
        self.last_answer = "none yet"
        self._log = log
        self._acknowledged: list[tuple[int, float]] = []
        self._lost: dict[str, set[int]] = {store: set() for store in STORES}
        threading.Thread(target=self._write_numbers, daemon=True).start()

    def stop(self) -> None:
        """Write no more."""
        self._stopped.set()

    def list_gaps(self, since: float) -> list[tuple[float, float]]:
        """Return the beginning and the end of each gap. One that still lasts ends now."""
        moments = [since, *(at for _, at in self._acknowledged if at > since), time.monotonic()]
        return [(began, ended) for began, ended in zip(moments, moments[1:]) if ended - began > GAP]

    def is_served(self, seconds: float = 2 * GAP) -> bool:
        """Has there been no gap for so long?"""
        return not self.list_gaps(time.monotonic() - seconds)

    def count_new_losses(self) -> dict[str, int]:
        """Return how many acknowledged numbers each store lacks, however old, without those that an earlier call has counted."""
        acknowledged = {number for number, _ in list(self._acknowledged)}
        # A power cut may leave zeros in the file.
        kept = {store: ask_project(self.node, f"/read/{store}", 10).replace(b"\0", b" ").split() for store in STORES}
        lost = {store: acknowledged - set(map(int, kept[store])) for store in STORES}
        counts = {store: len(lost[store] - self._lost[store]) for store in STORES}
        self._lost = lost
        return counts

    def _write_numbers(self) -> None:
        nodes = itertools.cycle(self._nodes)
        with self._log.open("w", buffering=1) as log:
            # No earlier run has come as far.
            for number in itertools.count(int(time.time() * 1000)):
                began = time.monotonic()
                try:
                    self.last_answer = f"{self.node}: {ask_project(self.node, f'/write/{number}').decode()}"
                    self._acknowledged.append((number, time.monotonic()))
                except OSError as error:
                    self.last_answer = f"{self.node}: {error}"
                    self.node = next(nodes)
                print(time.strftime("%T"), f"{time.monotonic():.2f}", number, self.last_answer, file=log)
                if self._stopped.wait(began + WRITE_INTERVAL - time.monotonic()):
                    return
