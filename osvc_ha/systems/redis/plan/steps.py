"""The arguments of steps, and steps that look at the whole group again. Pure."""

from __future__ import annotations

from osvc_ha.planner.types import Follows, Step
from osvc_ha.systems.redis.state import Desired

Args = tuple[tuple[str, str], ...]
# Values of replica-priority (priority.py): never promoted, preferred to all others during a switch, and that of every member in sync.
BARRED = 0
URGENT = 1
USUAL = 10


def at_server(desired: Desired, node: str) -> Args:
    """Return the address of the node's redis-server."""
    return (("at", desired.server_at(node)),)


def at_sentinel(desired: Desired, node: str) -> Args:
    """Return the address of the node's Sentinel."""
    return (("at", desired.sentinel_at(node)),)


def group_step(do: str, on: str, why: str, desired: Desired, more: Args = (), always: bool = False) -> Step:
    """Return a step that looks at the whole group again when it is done: ``desired`` is its context."""
    return Step(do, on, why, (*_group_words(desired), *more), always=always, context=desired)


def _group_words(desired: Desired) -> Args:
    """Return the group for scripts that read ``osvc-ha plan --format json``. osvc_ha itself does not read them."""
    return (
        ("local", desired.local),
        ("nodes", " ".join(f"{node}={desired.addresses[node]}" for node in desired.scope)),
        ("members", " ".join(desired.members)),
        ("staying", " ".join(desired.staying)),
        ("majority", str(desired.majority).lower()),
        ("related", str(desired.related).lower()),
    )


def resolve(desired: Desired, why: str, override: str = "") -> Step:
    """Return a step that guard refuses, because only a person can decide. Its sentence is the error and the status line."""
    return Step("resolve", desired.config.group, why + (f"; set {override} to do it anyway" if override else ""), needs=Follows.MEMBERSHIP)
