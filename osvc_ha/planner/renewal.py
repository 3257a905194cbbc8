"""A server that shows another certificate than its file holds now. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from .types import Follows, Plan, Step


class Renewal(NamedTuple):
    """Describes a certificate that a server has to load again.

    server: its name in messages. unfit: why it must not take the file, as the end of a sentence; "" when it may.
    """

    server: str
    file: str
    unfit: str = ""


def renewal_steps(renewals: Iterable[Renewal], context: object) -> Plan:
    """Each takes its new certificate."""
    fit = (renewal for renewal in renewals if not renewal.unfit)
    return tuple(Step("renew", renewal.server, f"{renewal.file} was renewed", needs=Follows.MEMBERSHIP, context=context) for renewal in fit)


def renewal_notes(renewals: Iterable[Renewal]) -> tuple[str, ...]:
    """Return why each has not."""
    return tuple(
        f"{renewal.server} shows an older certificate: {renewal.file} {renewal.unfit or 'waits for the follower'}" for renewal in renewals
    )
