"""Measures how far the nodes are that could be a mirror's partner."""

from __future__ import annotations

import secrets
import socket
import time
from collections.abc import Mapping
from contextlib import suppress

from osvc_ha.machine.parallel import of_each
from osvc_ha.systems.folder.plan.mirror import choose_partner
from osvc_ha.systems.folder.state import Half, Pairing

from .resource import FIRST_PORT

# Nothing listens there, so the node's kernel refuses at once, however busy its programs are.
CLOSED_PORT = FIRST_PORT - 1
SAMPLES = 2
SECONDS = 0.5


def measure_round_trip(address: str) -> float:
    """Return the seconds until a node's kernel answers."""
    times = []
    for _ in range(SAMPLES):
        began = time.monotonic()
        with suppress(OSError):
            socket.create_connection((address, CLOSED_PORT), SECONDS).close()
        times.append(time.monotonic() - began)
    return min(times)


def find_nearest(halves: Mapping[str, Half], taken: int, addresses: Mapping[str, str]) -> str | None:
    """Return the node that should become the partner; None if none can."""
    known = {node: half for node, half in halves.items() if node in addresses}
    return choose_partner(known, taken, of_each(lambda node: measure_round_trip(addresses[node]), known))


def make_pair(pairing: Pairing, local: str, partner: str) -> Pairing:
    """Return a Pairing with a new pair."""
    return pairing._replace(pair=(local, partner), bond=secrets.token_hex(16))
