"""The orders that have failed on this node. A CA limits failures, so the pause before the next order grows."""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from osvc_ha.host import Host
from osvc_ha.planner.records import DamagedRecord, Format, parse_document
from osvc_ha.systems.traefikd.config import Config

FILE = "acme-refusals.json"
# Let's Encrypt allows five failures an hour for a name. The last pause is repeated.
PAUSES = (60.0, 240.0, 960.0, 3840.0, 6 * 3600.0, 24 * 3600.0)
# An order that nobody has repeated for so long after its pause is no longer wanted.
FORGOTTEN_SECONDS = 600.0


class Refusal(NamedTuple):
    """Describes the last failure. failures: in a row. until: the end of the pause, in seconds since the epoch."""

    failures: int
    until: float
    why: str


REFUSAL_FORMAT = Format(Refusal, 1, in_status=True)


def read_refusals(config: Config, host: Host) -> dict[str, Refusal]:
    """Map the names of each order that is still wanted to its last failure. A damaged file costs one order more."""
    with suppress(DamagedRecord):
        file = config.file(FILE)
        orders = REFUSAL_FORMAT.convert_named(parse_document(host.read(file, lossy=True) or "{}", file), file)
        return {names: one for names, one in orders.items() if host.now() < one.until + FORGOTTEN_SECONDS}
    return {}


def note_refusal(names: Sequence[str], why: str | None, config: Config, host: Host) -> float:
    """Note how an order has ended, and return the seconds until the next one may be made. why: None after a success."""
    orders = read_refusals(config, host)
    last = orders.pop(" ".join(names), Refusal(0, 0.0, ""))
    pause = 0.0
    if why is not None:
        pause = PAUSES[min(last.failures, len(PAUSES) - 1)]
        orders[" ".join(names)] = Refusal(last.failures + 1, host.now() + pause, why)
    host.replace(config.file(FILE), json.dumps({key: REFUSAL_FORMAT.describe(one) for key, one in orders.items()}), 0o600)
    return pause
