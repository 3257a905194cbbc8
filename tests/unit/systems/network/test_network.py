"""The labels of a network, its detours, and the waits for a container of another service."""

import json

import pytest

from osvc_ha.admin.operations.dependencies import Dependency, await_container
from osvc_ha.cluster.networks import read_table
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Completed, Host
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.planner.types import Verb
from osvc_ha.systems.network import SYSTEM
from osvc_ha.systems.network.client import devices
from osvc_ha.systems.network.node import choose_detours
from osvc_ha.systems.network.state import Actual

PATH, SUBNET = "shop/svc/network", {"osvc.net.subnet": "172.16.32.0/20"}


def service_with(labels):
    return Object(PATH, ("n1",), {}, config={"env": {**SUBNET, **labels}})


@pytest.mark.parametrize(
    ("labels", "words"),
    [
        ({"osvc.net.subnet": "172.16.32.0/24"}, "is no IPv4 subnet of 20 bits"),
        ({"osvc.net.membr.web": "number=2"}, "no such label"),
        ({"osvc.net.member.web": "number=2 names=web;flush"}, "cannot be read"),
        ({"osvc.net.member.web": "number=2 udp=70000,53"}, "cannot be read"),
        ({"osvc.net.member.web": "kind=store number=2"}, "write number=128 to number=191"),
        ({"osvc.net.member.web": "number=2", "osvc.net.member.api": "number=2"}, "has the number of"),
    ],
)
def test_a_wrong_label_is_named_and_changes_nothing_that_works(labels, words):
    """A node without rules refuses to start."""
    with pytest.raises(ConfigError, match=words):
        read_table(service_with(labels))
    cluster = Cluster("id", "lab", "n1", {"n1": Node("n1", True)}, {PATH: service_with(labels)})
    desired, running = SYSTEM.desired(SYSTEM.parse({"path": PATH}), cluster, Verb.START), Actual({"started": ""}, rules="in force")
    assert SYSTEM.plan(running, desired) == () and words in SYSTEM.reporting.notes(running, desired)[0]
    with pytest.raises(UnsafePlan, match=words):
        SYSTEM.guard(Actual(), desired, SYSTEM.plan(Actual(), desired))


@pytest.mark.parametrize(
    ("silences", "last", "detours"),
    [
        ({"n2": 1, "n3": 3}, {}, {}),
        ({"n2": 9, "n3": 1}, {}, {"n2": "n3"}),
        ({"n2": 9, "n3": 3}, {"n2": "n3"}, {"n2": "n3"}),
        ({"n2": 9, "n3": 9}, {"n2": "n3"}, {}),
        ({"n2": 0, "n3": 1}, {"n2": "n3"}, {}),
    ],
)
def test_a_silent_node_is_reached_through_one_that_answers(silences, last, detours):
    """A few lost probes change nothing, in either direction."""
    assert choose_detours(silences, last) == detours


class Answering(Host):
    """Has a clock that only its sleep moves. answer: a command -> its result."""

    def __init__(self, answer):
        super().__init__()
        self.answer, self.clock = answer, 0.0

    def run(self, argv, *more):
        return self.answer(" ".join(argv))

    def monotonic(self):
        return self.clock

    def sleep(self, seconds):
        self.clock += seconds


def wait_for(condition, state_at, avail="up", alive=True):
    """Returns what is lacking, and the time of the wait. state_at: the time -> the container's state on n2."""
    api = Object("shop/svc/api", ("n2",), {"n2": Instance("n2", avail)})
    cluster = Cluster("id", "lab", "n1", {"n1": Node("n1", True), "n2": Node("n2", alive)}, {api.path: api})
    host = Answering(lambda line: Completed(1, json.dumps([{"Id": "1", "Name": "/shop.api", "State": state_at(host.clock)}]), ""))
    return await_container(Dependency(api.path, "shop.api", condition), 60, lambda: cluster, host), host.clock


def test_a_container_on_another_node_is_waited_for_but_not_for_good():
    """A slow health check gets more time than a container that stays away, and one on a lost node gets none."""

    def warming(clock):
        return {"Running": True, "Health": {"Status": "healthy" if clock >= 200 else "starting"}}

    assert wait_for("healthy", warming) == ("", 200) and wait_for("started", warming) == ("", 0)
    assert wait_for("completed", lambda clock: {"Running": clock < 90, "Status": "exited", "ExitCode": 0}) == ("", 90)
    assert wait_for("healthy", lambda clock: warming(0)) == ("shop.api of shop/svc/api is not ready yet", 600)
    assert wait_for("started", lambda clock: {}) == wait_for("started", warming, "down") == ("shop.api of shop/svc/api does not run", 60)
    assert wait_for("started", warming, alive=False) == ("shop.api of shop/svc/api cannot run now", 0)


@pytest.mark.parametrize(("info", "is_unprotected"), [({}, False), ({"FirewallBackend": {"Driver": "nftables+firewalld"}}, True)])
def test_dockers_backend_nftables_leaves_the_ports_of_a_new_network_to_us(info, is_unprotected):
    """An older Docker refuses that option. A network that lacks it is named if it has a UDP port."""
    cluster = Cluster("id", "lab", "n1", {"n1": Node("n1", True)}, {PATH: service_with({"osvc.net.member.game": "number=2 udp=7007,7"})})
    desired = SYSTEM.desired(SYSTEM.parse({"path": PATH}), cluster, Verb.START)
    lines = []

    def answer(line):
        lines.append(line)
        return Completed(0, json.dumps(info if line.startswith("docker info") else []), "")

    devices.create_network(desired.config, desired, Answering(answer))
    assert lines[-1].startswith("docker network create") and ("gateway_mode_ipv4=nat-unprotected" in lines[-1]) == is_unprotected
    assert ("port 7007/udp" in "".join(SYSTEM.reporting.notes(Actual(drops_unpublished=is_unprotected), desired))) == is_unprotected
