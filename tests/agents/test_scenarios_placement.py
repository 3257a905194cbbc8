"""What an operator does to a cluster that serves: nobody loses an acknowledged write."""

from __future__ import annotations

import time

import pytest

from tests.support.clients.writers import Writers, undisturbed
from tests.support.clusters.agreement import agree
from tests.support.clusters.ha_lab import SERVICES, HaLab

pytestmark = [pytest.mark.only_on("3"), pytest.mark.timeout(300)]


def test_a_frozen_service_goes_on(serving: HaLab) -> None:
    """Frozen by an operator, its instances are left alone, and its clients notice nothing."""
    with Writers(serving.machines, "n1") as writers:
        for path in SERVICES:
            serving.order("n1", "freeze", path=path)
        serving.wait("both frozen", lambda: _frozen(serving, serving.names))
        agree(serving)
        for path in SERVICES:
            serving.order("n1", "unfreeze", path=path)
        serving.wait("both thawed", lambda: _frozen(serving, ()))
        agree(serving)
    undisturbed(writers)


def test_a_daemon_restarts_under_load(serving: HaLab) -> None:
    """The one beside the master, then another: what they started goes on, and no client notices."""
    first = serving.master()
    with Writers(serving.machines, *serving.names) as writers:
        for name in (first, serving.others(first)[0]):
            serving.order(name, "daemon_restart", seconds=60)
            serving.wait(f"an agent on {name}", lambda name=name: serving.serves(name))
            serving.wait_complete()
        agree(serving)
        writers.flowing(time.time())
    undisturbed(writers)


def _frozen(lab: HaLab, where: tuple[str, ...]) -> bool:
    objects = [lab.cluster("n2").object(path) for path in SERVICES]
    return all(tuple(sorted(one.node for one in found.instances.values() if one.frozen)) == where for found in objects)
