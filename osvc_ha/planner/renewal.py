"""A server that shows another certificate than its file holds now. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple, Tuple

from .types import Follows, Plan, Step


class Renewal(NamedTuple):
    """server: its name in messages. unfit: why it must not take the file, as the end of a sentence; "" when it may."""

    server: str
    file: str
    unfit: str = ""


def renewal_steps(renewals: Iterable[Renewal], context: object) -> Plan:
    """Each takes its new certificate."""
    fit = (one for one in renewals if not one.unfit)
    return tuple(Step("renew", one.server, f"{one.file} was renewed", needs=Follows.MEMBERSHIP, context=context) for one in fit)


def renewal_notes(renewals: Iterable[Renewal]) -> Tuple[str, ...]:
    """Why each has not."""
    return tuple(f"{one.server} shows an older certificate: {one.file} {one.unfit or 'waits for the follower'}" for one in renewals)
