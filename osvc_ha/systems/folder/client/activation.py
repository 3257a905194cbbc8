"""Makes this node the active one: it asks the others, begins a term, and fetches the newest copy."""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from contextlib import ExitStack, closing
from typing import Any

from osvc_ha.host import Host
from osvc_ha.machine.mount_sources import refuse_leaving_mounts
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.systems.folder.config import ORDERS
from osvc_ha.systems.folder.plan import StillWriting, newest, refuse_start, refuse_unheard
from osvc_ha.systems.folder.state import Copy, Desired, Record, Term

from .answers import make_receiver
from .link import LONGEST, Link
from .methods import load_method
from .slices import keep_slices

# How long a start waits for the last writer to end. After a failed start, the agent would wait for its ready period again.
PATIENCE = 30.0


def activate(desired: Desired, host: Host) -> None:
    """Raise UnsafePlan, or leave the folder active with its senders."""
    config = desired.config
    method = load_method(desired.config)
    with ExitStack() as stack:
        links = {node: stack.enter_context(closing(Link(node, config, host))) for node in desired.alive}
        method.deactivate(config, host)
        poll = _Poll(links, desired, host)
        poll.own.disk.verify()
        records = poll.until_quiet()
        for node in (node for node, record in records.items() if record.active):
            links[node].ask("release")
        last = max(record.promised for record in records.values())
        term = Term(last.number + 1, desired.local, secrets.token_hex(4))
        source = newest(records, desired.local)
        records = poll.ask("promise", term=term)
        refuse_unheard(records, poll.errors, desired, source)
        if (source := newest(records, desired.local)) != desired.local:
            links[source].ask("give", LONGEST, term=term)
    with poll.own.disk.opened() as own:
        if own.promised != term:
            raise UnsafePlan(f"{own.promised.writer} is starting {config.path} at the same time; leave it there")
        poll.own.disk.open_data(own)
        if desired.service:
            refuse_leaving_mounts(desired.service, str(config.data))
            keep_slices(desired.service, host)
        poll.own.disk.admit_users(True)
        poll.own.disk.write(Record(own.copy.continued(term) if own.copy else Copy(term), term))
        host.replace(config.runtime(ORDERS), desired.orders, 0o600)
    method.send(desired, host)


class _Poll:
    def __init__(self, links: Mapping[str, Link], desired: Desired, host: Host) -> None:
        self._links = links
        self._desired = desired
        self._host = host
        self.own = make_receiver(desired.config, host)
        self.errors: dict[str, str] = {}

    def ask(self, word: str, **arguments: Any) -> dict[str, Record]:
        """Ask this node, and each other one that has not failed yet."""
        getattr(self.own, word)(**arguments)
        records = {self._desired.local: self.own.disk.read()}

        def ask_one(node: str) -> None:
            try:
                records[node] = self._links[node].ask(word, **arguments)
            except ApplyError as error:
                self.errors[node] = str(error)

        of_each(ask_one, self._links.keys() - self.errors.keys())
        return records

    def until_quiet(self) -> dict[str, Record]:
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
