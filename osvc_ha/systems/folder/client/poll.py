"""The questions of a start, which go to all nodes at once."""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from typing import Any

from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.folder.plan import StillWriting, refuse_start
from osvc_ha.systems.folder.state import Desired, Record, Term

from .answers import make_receiver
from .link import Link
from .methods import load_method

# How long a start waits for the last writer to end. After a failed start, the agent would wait for its ready period again.
PATIENCE = 30.0


@contextmanager
def open_poll(desired: Desired, host: Host) -> Iterator[Poll]:
    """Connect to the living nodes, and let the folder be inactive here."""
    config = desired.config
    with ExitStack() as stack:
        links = {node: stack.enter_context(closing(Link(node, config, host))) for node in desired.alive}
        load_method(config).deactivate(config, host)
        yield Poll(links, desired, host)


class Poll:
    """Asks this node and the others. errors: of the nodes that have failed, which are not asked again."""

    def __init__(self, links: Mapping[str, Link], desired: Desired, host: Host) -> None:
        self.links = links
        self._desired = desired
        self._host = host
        self.own = make_receiver(desired.config, host)
        self.errors: dict[str, str] = {}

    def ask(self, word: str, **arguments: Any) -> dict[str, Record]:
        """Return the record of each node that has answered."""
        getattr(self.own, word)(**arguments)
        records = {self._desired.local: self.own.disk.read()}

        def ask_one(node: str) -> None:
            try:
                records[node] = self.links[node].ask(word, **arguments)
            except ApplyError as error:
                self.errors[node] = str(error)

        of_each(ask_one, self.links.keys() - self.errors.keys())
        return records

    def await_quiet(self) -> dict[str, Record]:
        """Return the records, once nothing speaks against a start. UnsafePlan if something does."""
        began = self._host.monotonic()
        while True:
            records = self.ask("show")
            try:
                refuse_start(records, self.errors, self._desired)
                return records
            except StillWriting:
                if self._host.monotonic() - began >= PATIENCE:
                    raise
            self._host.sleep(0.2)

    def begin_term(self, records: Mapping[str, Record]) -> tuple[Term, dict[str, Record]]:
        """Return a new term, and the records of the nodes that have promised to take nothing from an earlier one."""
        for node in (node for node, record in records.items() if record.active):
            self.links[node].ask("release")
        last = max(record.promised for record in records.values())
        term = Term(last.number + 1, self._desired.local, secrets.token_hex(4))
        return term, self.ask("promise", term=term)
