"""Finds a mirror's partner."""

from __future__ import annotations

import secrets
from collections.abc import Mapping

from osvc_ha.machine.distance import probe_round_trip
from osvc_ha.machine.parallel import of_each
from osvc_ha.systems.folder.plan.mirror import choose_partner
from osvc_ha.systems.folder.state import Half, Pairing


def find_nearest(halves: Mapping[str, Half], taken: int, addresses: Mapping[str, str]) -> str | None:
    """Return the node that should become the partner; None if none can."""
    known = {node: half for node, half in halves.items() if node in addresses}
    return choose_partner(known, taken, of_each(lambda node: probe_round_trip(addresses[node]), known))


def make_pair(pairing: Pairing, local: str, partner: str) -> Pairing:
    """Return a Pairing with a new pair."""
    return pairing._replace(pair=(local, partner), bond=secrets.token_hex(16))
