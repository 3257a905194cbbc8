"""Agent 3 since its release: a stop and a creation flag an instance as stopped, and no order freezes or thaws."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from osvc_ha.agents import orders
from osvc_ha.cluster.freezes import Flag, Report, list_missed_stops
from osvc_ha.cluster.reasons import of_instances, state_of
from osvc_ha.cluster.retries import Local, choose_retry, is_retried
from osvc_ha.cluster.types import HELD_AT, Cluster, Instance, Node, Object
from osvc_ha.host import Completed
from osvc_ha.lab.testing import FakeHost
from osvc_ha.project.plan.steps import is_active

NODES = ("n1", "n2", "n3")
PATH = "prod/svc/db"
UP = {"avail": "up"}
STOPPED = {"stopped": True}
FROZEN = {"frozen": True}


def make_cluster(*instances, topology="failover"):
    """instances: how each node's differs from one that is down."""
    told = {node: Instance(node, **{"avail": "down", **fields}) for node, fields in zip(NODES, instances, strict=True)}
    service = Object(PATH, NODES, told, topology, "ha", {"DEFAULT": {"flex_target": "3"}})
    return Cluster("1", "lab", "n1", {node: Node(node, True) for node in NODES}, {PATH: service}, "3", True)


def test_a_stopped_service_is_no_outage():
    """A project's change does not take it for active either."""
    cluster = make_cluster(STOPPED, STOPPED, STOPPED)
    service = cluster.object(PATH)
    assert state_of(service, cluster, {}) == "stopped"
    assert {reason.command for reason in of_instances(service, cluster, {})} == {f"om {PATH} start"}
    assert not is_active(service)


def test_a_stopped_member_is_no_standby_and_has_its_own_remedy():
    """`unfreeze` would change nothing."""
    cluster = make_cluster(UP, STOPPED, {}, topology="flex")
    assert cluster.standbys(PATH) == ("n3",)
    assert next(of_instances(cluster.object(PATH), cluster, {}))[1:] == ("n2", "stopped", f"om {PATH} instance unstop  # on n2")


@pytest.mark.parametrize("stopped", [False, True])
def test_no_node_starts_again_what_a_person_has_failed_to_stop(stopped):
    """The flag is made before the stop begins."""
    cluster = make_cluster({"avail": "warn", "state": "stop failed", "stopped": stopped}, {}, {})
    service = cluster.object(PATH)
    assert is_retried(service, "n1", cluster) != stopped
    assert (choose_retry(service, cluster, Local(), 0) is None) == stopped


@pytest.mark.parametrize(
    ("own", "third", "missed"),
    [
        ({}, Report(stops={PATH: 20.0}), (PATH,)),
        (STOPPED, Report(stops={PATH: 20.0}), ()),
        ({}, Report(), ()),
        ({}, Report(stops={PATH: 5.0}), ()),
        ({}, Report(flags={PATH: Flag(HELD_AT)}, stops={PATH: 20.0}), ()),
    ],
    ids=["all others", "here too", "one other", "before it left", "by the guard"],
)
def test_a_returning_node_takes_over_only_a_stop_of_the_whole_service(own, third, missed):
    """It would be the only candidate, and start the service."""
    reports = {"n2": Report(stops={PATH: 20.0}), "n3": third}
    assert list_missed_stops(make_cluster(own, STOPPED, STOPPED), reports, 10.0) == missed


def give_orders(monkeypatch, cluster, effects, step):
    """Return the commands of a step of ``Orders``. effects: a command's last word -> the cluster after it."""
    now = SimpleNamespace(cluster=cluster)

    def run_om(argv, text):
        now.cluster = effects[argv[-1]]
        return Completed(0, "", "")

    def read():
        return now.cluster

    host = FakeHost(programs={"om": run_om})
    monkeypatch.setattr(orders, "Source", lambda *_: SimpleNamespace(read=read, read_joined=read))
    monkeypatch.setattr(orders, "Host", lambda: host)
    monkeypatch.setattr(orders.Orders, "await_copied", lambda *_: None)
    getattr(orders.Orders(60, print, host), step)(PATH)
    return [" ".join(argv[2:]) for argv in host.ran]


@pytest.mark.parametrize(("left", "commands"), [({}, ["start"]), (FROZEN, ["start", "unfreeze"])])
def test_a_started_service_is_not_left_frozen(monkeypatch, left, commands):
    """It would not fail over. left: what the agent's start leaves of the freeze."""
    effects = {"start": make_cluster(UP | left, left, left), "unfreeze": make_cluster(UP, {}, {})}
    assert give_orders(monkeypatch, make_cluster(FROZEN, FROZEN, FROZEN), effects, "start") == commands


def test_a_thaw_also_frees_a_stopped_member(monkeypatch):
    """As it does where the stop has frozen that member."""
    cluster = make_cluster(STOPPED, UP, UP, topology="flex")
    effects = {"unstop": replace(cluster, objects=make_cluster(UP, UP, UP).objects)}
    assert give_orders(monkeypatch, cluster, effects, "thaw") == ["instance unstop"]
