"""Orders that agent 3 reports as rejected. The lab's test_switchover.py shows a queued order on the real agent."""

import queue
from dataclasses import replace
from types import SimpleNamespace

import pytest

from osvc_ha.admin.operations.switchover import carry_out, switch
from osvc_ha.agents import orders
from osvc_ha.agents.jobs.hosting import Ended, Hosting
from osvc_ha.agents.om_calls import is_taken
from osvc_ha.cli import retry
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Completed
from osvc_ha.lab.testing import FakeHost
from osvc_ha.planner.errors import ApplyError, NotConverged, UnsafePlan
from osvc_ha.planner.types import Step
from osvc_ha.plugins.target import Target
from osvc_ha.systems.application import SYSTEM
from osvc_ha.systems.application.client import watcher

SHOP = "prod/svc/shop"
QUEUED = "timeout publishing instance.MonitorUpdate"


def in_progress(goal):
    return f"orchestration 96a81f02-3839-48bc-afa5-de10ffbe2e10 (>{goal}) already in progress"


def rejecting(*reasons):
    """A node whose `om` gives these reasons in turn, and then repeats the last one."""
    left = iter(reasons)

    def om(argv, text):
        table = f"OBJECT  ORCHESTRATION_ID  STATUS\n{SHOP}  00000000-0000-0000-0000-000000000000  error: "
        if argv[2] in ("abort", "clear"):
            return Completed(0, "", "")
        return Completed(1, f"{table}{next(left, reasons[-1])}  \n", "Error: actions rejected: 1\n")

    return FakeHost(programs={"om": om, "docker": Completed(0, "", "")})


def running_on(home, state="idle", ordered=False):
    instances = {
        "n1": Instance("n1", "down"),
        "n2": Instance("n2", "down"),
        home: Instance(home, "up", state=state, order="placed@" if ordered else ""),
    }
    return Cluster("", "", "n1", {name: Node(name, True) for name in instances}, {SHOP: Object(SHOP, ("n1", "n2"), instances)})


def target(host, read=lambda: running_on("n1")):
    return Target(SHOP, None, None, read, False, None, None, host)


@pytest.mark.parametrize("to", ["", "n2"])
def test_a_queued_switch_is_given_once_and_ends_after_the_start(to):
    """A second order would move the service back."""
    host, states = rejecting(QUEUED), [running_on("n1"), running_on("n1"), running_on("n2", "starting"), running_on("n2")]
    switch(target(host, lambda: states.pop(0)), to, 60)
    assert len(host.ran) == 1 and not states


def test_a_queued_switch_that_moves_nothing_is_no_success():
    """The monitor may refuse the order later."""
    with pytest.raises(NotConverged, match="has not moved within 60 s; the agent was busy, and may still move it"):
        switch(target(rejecting(QUEUED)), "", 60)


def test_a_switchover_is_not_over_while_a_node_holds_its_order():
    """The agent would reject the user's next command."""
    moving = target(FakeHost(programs={"om": Completed(0, "", "")}), lambda: running_on("n2", ordered=True))
    with pytest.raises(NotConverged, match="the agents have not ended the move within 60 s"):
        carry_out(moving, (Step("switch", SHOP, "it moves"),), "n1", "n2", 60, print)


@pytest.mark.parametrize("step", ["await_up", "thaw"])
@pytest.mark.parametrize("held_seconds", [5, 1000])
def test_the_last_step_of_an_import_waits_some_seconds_for_the_end_of_its_order(monkeypatch, step, held_seconds):
    """The agent would reject the user's next command. A node that never ends the order does not undo the import."""
    host = FakeHost()
    ends_at = host.monotonic() + held_seconds

    def read():
        return replace(running_on("n1", ordered=host.monotonic() < ends_at), agent="3")

    monkeypatch.setattr(orders, "Source", lambda *_: SimpleNamespace(read=read, read_joined=read))
    getattr(orders.Orders(60, print, host), step)(SHOP)
    assert read().object(SHOP).is_ordered == (held_seconds > 60)


def test_a_rejected_switch_names_the_reason():
    """The agent's standard error has only a count."""
    with pytest.raises(ApplyError, match=r"\(>stopped\) already in progress$"):
        switch(target(rejecting(in_progress("stopped"))), "", 60)


def test_a_rejected_order_may_have_an_id():
    """As agent 3.0.3 has printed it."""
    header = "OBJECT  ORCHESTRATION_ID                      STATUS  \n"
    row = f"web     54790623-b296-4d74-8905-2ae6bf778d08  error: {in_progress('stopped')}  \n"
    done = Completed(1, header + row, "Error: actions rejected: 1\n")
    assert is_taken("stop", done) and not is_taken("start", done)


@pytest.mark.parametrize("command", ["create", "retry"])
def test_only_the_same_order_in_progress_counts_as_taken(monkeypatch, command):
    """The first try was queued."""
    cluster = running_on("n1", "provision failed")
    for module in (orders, retry.options):
        monkeypatch.setattr(module, "Source", lambda *_: SimpleNamespace(read=lambda: cluster, read_joined=lambda: cluster))

    def provision(host):
        monkeypatch.setattr(retry, "Host", lambda: host)
        if command == "retry":
            retry.command.callback(service=SHOP, form="text")
        else:
            orders.Orders(60, print, host).give([SHOP, "provision"])
        return host.ran.count(("om", SHOP, "provision"))

    assert provision(rejecting(QUEUED, in_progress("provisioned"))) == 2
    with pytest.raises(ApplyError, match=">purged"):
        provision(rejecting(QUEUED, in_progress("purged")))


@pytest.mark.parametrize(
    ("topology", "other", "refused"),
    [("failover", "up", True), ("failover", "warn", True), ("failover", "down", False), ("flex", "up", False)],
)
def test_retry_completes_no_instance_of_a_service_that_would_run_twice(monkeypatch, topology, other, refused):
    """The container of n1 is down, and the rest of its instance is up. other: the instance of n2."""
    service = Object(SHOP, ("n1", "n2"), {"n1": Instance("n1", "warn"), "n2": Instance("n2", other)}, topology)
    cluster = replace(running_on("n1"), agent="3", objects={SHOP: service})
    half = {"instance": {SHOP: {"status": {"resources": {"container#1": {"status": "down"}}}}}}
    source = SimpleNamespace(read=lambda: cluster, read_joined=lambda: cluster, status={"cluster": {"node": {"n1": half}}})
    host = FakeHost(programs=dict.fromkeys(("om", "sha256sum"), Completed(0, "", "")))
    for module in (orders, retry.options):
        monkeypatch.setattr(module, "Source", lambda *_: source)
    for module in (orders, retry):
        monkeypatch.setattr(module, "Host", lambda: host)
    if refused:
        with pytest.raises(UnsafePlan, match=f"up on n1, n2, and would run twice; run `om {SHOP} instance stop` on all but one"):
            retry.command.callback(service=SHOP, form="text")
        assert not host.ran
    else:
        retry.command.callback(service=SHOP, form="text")
        assert [argv for argv in host.ran if argv[0] == "om"] == [("om", SHOP, "instance", "start")]


@pytest.mark.parametrize(("reason", "restarted"), [(QUEUED, False), (in_progress("frozen"), True)])
def test_a_failing_container_is_restarted_only_if_its_service_stays(monkeypatch, reason, restarted):
    """A restart would delay the queued move."""
    host, config = rejecting(reason), SYSTEM.parse({"path": SHOP, "engine": "docker", "restarts": "0"})
    monkeypatch.setattr(watcher, "push", lambda *_: None)
    watcher.Watcher(config, {}, Hosting(None, host, Ended(), None))._handle_failure(
        watcher.Container("container#1", "shop", False), watcher.GONE, running_on("n1")
    )
    assert host.ran[0][2] == "switch"
    assert any("stop" in argv for argv in host.ran) == restarted


def fail_container(host, cluster):
    """A new watcher sees the end of its container, and has no restarts."""
    config = SYSTEM.parse({"path": SHOP, "engine": "docker", "restarts": "0"})
    container = watcher.Container("container#1", "shop", False)
    watcher.Watcher(config, {}, Hosting(None, host, Ended(), None))._handle_failure(container, watcher.GONE, cluster)


def on_three_nodes(**third):
    nodes = {name: Node(name, True) for name in ("n1", "n2", "n3")}
    instances = {"n1": Instance("n1", "up"), "n2": Instance("n2", "down"), "n3": Instance("n3", "down", **third)}
    return Cluster("1", "lab", "n1", nodes, {SHOP: Object(SHOP, tuple(nodes), instances)})


def test_a_service_that_comes_back_to_a_failing_node_moves_to_another_standby(monkeypatch):
    """After a failed start, the agents choose the first node again."""
    monkeypatch.setattr(watcher, "_last_heirs", {})
    host = FakeHost(programs={"om": Completed(0, "", "")})
    for _ in range(3):
        fail_container(host, on_three_nodes())
    assert [argv[-1] for argv in host.ran] == ["n2", "n3", "n2"]


def test_a_move_thaws_no_instance_that_a_person_has_frozen(monkeypatch):
    """A switch of agent 3 thaws all instances."""
    stopped = queue.Queue()
    monkeypatch.setattr(watcher, "give_way", lambda path, _: stopped.put(path))
    host = FakeHost()
    fail_container(host, on_three_nodes(frozen=True))
    assert stopped.get(timeout=10) == SHOP and not host.ran
