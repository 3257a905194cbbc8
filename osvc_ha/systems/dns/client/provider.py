"""What the dns system needs from a provider: list a zone, and change it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Protocol

from osvc_ha.systems.dns.state import Change, Listing
from osvc_ha.systems.dns.state.registry import Key

# (name, type) of all wanted records, for a server that refuses a zone transfer and is asked for each record.
Wanted = Callable[[], Iterable[Key]]


def nothing() -> Iterable[Key]:
    """No wanted records are known."""
    return ()


class Provider(Protocol):
    """One zone at one provider, for one cluster. Every call has a deadline.

    A ``listing`` right after a ``write`` may use the answer to that write, where the provider returns the written records. A placement
    change then costs one list and one batch.
    """

    def listing(self, wanted: Wanted = nothing) -> Listing:
        """Return the whole zone. ObserveError contains the question, the answer, and what to do."""

    def write(self, changes: Sequence[Change]) -> None:
        """Write all changes: in one transaction if the provider has them, else creations before deletions of the same name.

        ApplyError names each refused record with the reason; the others are written. After a time-out the zone is read again
        before anything is repeated.
        """
