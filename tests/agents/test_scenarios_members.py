"""A cluster that serves grows by a node, and shrinks again, or loses its majority for good."""

from __future__ import annotations

import time

import pytest

from tests.support.clients.writers import Writers, undisturbed, unhurt
from tests.support.clusters.agreement import agree
from tests.support.clusters.ha_lab import REDIS, SERVICES, HaLab

pytestmark = pytest.mark.timeout(400)


def test_a_fourth_node_joins_and_leaves_under_load(serving: HaLab) -> None:
    """It becomes a replica, a Sentinel and a proxy. After it has left, no group knows it. No client is refused."""
    three = serving.names
    with Writers(serving.machines, *three) as writers:
        serving.join("n4")
        agree(serving, *three, "n4", seconds=120)
        serving.leave("n4")
        agree(serving, *three)
        agree(serving, *three, forgotten=("n4",), seconds=150)
        writers.flowing(time.time())
    # Joining and leaving each reload HAProxy, whose old worker ends the one lasting connection of its node after hard_stop_after.
    undisturbed(writers, resets=2 * len(three))


@pytest.mark.destructive
@pytest.mark.only_on("3")
def test_a_new_node_replaces_a_dead_one_and_nothing_stays_frozen(serving: HaLab, bench, request) -> None:
    """Each change of the nodes restarts the heartbeats of the two that are the majority."""
    request.addfinalizer(bench.clear)
    serving.cut_power("n3")
    serving.missed("n3")
    serving.names = left = serving.others("n3")
    with Writers(serving.machines, *left) as writers:
        serving.order("n1", "forget_node", nodes=" ".join(left))
        serving.wait("n2 has forgotten n3", lambda: "n3" not in serving.cluster("n2").nodes)
        serving.join("n4")
        agree(serving, seconds=120)
        serving.wait("nothing is frozen", lambda: not _is_anything_frozen(serving))
        writers.flowing(time.time())
    unhurt(writers)
    assert serving.alive() == ("n1", "n2", "n4")


def _is_anything_frozen(lab: HaLab) -> bool:
    cluster = lab.cluster("n1")
    instances = [instance for path in SERVICES for instance in cluster.object(path).instances.values()]
    return any(one.frozen for one in (*cluster.nodes.values(), *instances))


@pytest.mark.destructive
@pytest.mark.only_on("2.1")
def test_the_survivor_of_a_lost_majority_goes_on_with_its_data(serving: HaLab, bench, request) -> None:
    """The survivor was a replica. boot/test_3_runbooks.py has agent 3, and the other databases."""
    request.addfinalizer(bench.clear)
    survivor = serving.others(serving.master())[0]
    client = f"redis-cli -h {serving.machines.addresses[survivor]} -p 16379"
    assert serving.shell(survivor, f"printf 'set kept 7\\nwait 2 0\\n' | {client}").split() == ["OK", "2"]
    for node in serving.others(survivor):
        serving.cut_power(node)
    serving.missed(*serving.others(survivor))
    serving.shell(survivor, f"osvc-ha recover {REDIS} --yes")
    assert list(serving.cluster(survivor).nodes) == [survivor]
    serving.wait("a write through the listener", lambda: serving.shell(survivor, f"{client} set new 8; true") == "OK\n")
    assert serving.shell(survivor, f"{client} get kept") == "7\n"
