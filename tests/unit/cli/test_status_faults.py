"""For every cluster and every set of faults, the status names each fault and does not end with 0."""

from __future__ import annotations

from dataclasses import replace

from hypothesis import given, settings
from hypothesis import strategies as st

from osvc_ha.agents import steps
from osvc_ha.agents.monitors import reports_in
from osvc_ha.agents.resource import LastStart
from osvc_ha.cli import serving
from osvc_ha.cli.examining import Survey, list_trigger_errors
from osvc_ha.cluster.risks import Examination
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Host

APP, STORE = "shop/svc/app", "shop/svc/db"
CONTAINER = {"container#1": {"type": "docker", "name": "shop.app"}, "app#1": {"type": "haapplication"}}


class World:
    """An application and a store without a fault, seen from one node. Each method is a fault, and returns the words that name it."""

    def __init__(self, names, local, home, leader):
        self.names, self.local, self.home, self.leader = names, local, home, leader
        self.standby = next(name for name in names if name != home)
        self.peer = next(name for name in reversed(names) if name != local)
        self.nodes = {name: Node(name, alive=True) for name in names}
        self.instances = {name: Instance(name, "up" if name == home else "down") for name in names}
        self.examined = {name: Examination(containers=["shop.app"] if name == home else []) for name in names}
        self.members = dict.fromkeys(names, Examination())
        self.row = {"service": STORE, "system": "patroni", "error": "", "leader": leader, "serving": True, "quorum": True}
        self.row.update(members=len(names), in_sync=len(names))
        self.errors, self.links, self.logs = {}, [], {}

    def read_status(self, *paths):
        """Return the exit code, and the lines below the tables."""
        alive = [name for name, node in self.nodes.items() if node.alive]
        app = Object(APP, self.names, {name: self.instances[name] for name in alive}, orchestrate="ha", config=CONTAINER)
        wanted = {"DEFAULT": {"flex_target": "{#nodes}"}}
        store = Object(STORE, self.names, {name: Instance(name, "up") for name in alive}, "flex", "ha", wanted)
        cluster = Cluster("1", "test", self.local, self.nodes, {APP: app, STORE: store}, agent="3")
        resources = {name: {"app#1": {"log": self.logs.get(name, [])}} for name in alive}
        entries = {name: {"instance": {APP: {"status": {"resources": resources[name]}}}} for name in alive}
        reports = reports_in("3", {"cluster": {"node": entries}}, self.local)
        survey = Survey({APP: self.examined, STORE: self.members}, self.errors)
        states, reasons = serving.judge(cluster, paths, reports, [self.row], {}, (), survey, self.links)
        lines = list(serving.reason_lines([reason._asdict() for reason in reasons]))
        lines += serving.list_other_warnings(APP, cluster, reports, survey, lines)
        return serving.exit_code(states), "\n".join(lines)

    def lose_node(self):
        self.nodes[self.peer] = Node(self.peer, alive=False)
        return f"{self.peer}: the node is down"

    def freeze_node(self):
        self.nodes[self.standby] = replace(self.nodes[self.standby], frozen=True)
        return f"{self.standby}: frozen"

    def freeze_standby(self):
        self.instances[self.standby] = replace(self.instances[self.standby], frozen=True)
        return f"{self.standby}: frozen"

    def unprovision_standby(self):
        self.instances[self.standby] = replace(self.instances[self.standby], provisioned=False)
        return f"{self.standby}: not provisioned"

    def fail_start(self):
        self.instances[self.standby] = replace(self.instances[self.standby], state="start failed")
        return f"{self.standby}: start failed"

    def start_twice(self):
        self.instances[self.standby] = replace(self.instances[self.standby], avail="up")
        return "runs twice"

    def begin_second_start(self):
        self.instances[self.standby] = replace(self.instances[self.standby], state="starting")
        return "its agent is starting it, although it runs on"

    def start_by_hand(self):
        self.examined[self.standby] = self.examined[self.standby]._replace(containers=["shop.app"])
        return "shop.app runs twice"

    def break_link(self):
        self.links.append((self.home, self.standby))
        return "do not reach each other"

    def find_risk(self):
        self.examined[self.standby] = self.examined[self.standby]._replace(risks=[("the disk / is full", "")])
        return f"{self.standby}: the disk / is full"

    def block_ssh(self):
        self.errors[self.peer] = "connection timed out"
        return f"{self.peer}: the node was not examined"

    def refuse_writes(self):
        self.row["serving"] = False
        return "takes no writes"

    def fill_leader(self):
        self.members[self.leader] = Examination(full_directory="/data")
        return "/data has no room"

    def lose_replica(self):
        self.row["in_sync"] -= 1
        return "members are in sync"

    def pause_elections(self):
        self.row["quorum"] = False
        return "no new leader"


OF_THE_APP = [World.lose_node, World.freeze_node, World.freeze_standby, World.unprovision_standby, World.fail_start, World.start_twice]
OF_THE_APP += [World.begin_second_start, World.start_by_hand, World.break_link, World.find_risk, World.block_ssh]
FAULTS = [*OF_THE_APP, World.refuse_writes, World.fill_leader, World.lose_replica, World.pause_elections]
quickly = settings(max_examples=200, deadline=None)


@st.composite
def worlds(draw):
    names = tuple(f"n{number + 1}" for number in range(draw(st.integers(3, 5))))
    return World(names, *(draw(st.sampled_from(names)) for _ in range(3)))


@quickly
@given(worlds(), st.lists(st.sampled_from(FAULTS), unique=True))
def test_the_status_ends_with_0_exactly_when_there_is_no_fault(world, faults):
    """No fault hides the others from the exit code."""
    for fault in faults:
        fault(world)
    code, text = world.read_status(APP, STORE)
    assert (code != 0, text != "") == (bool(faults), bool(faults))


@settings(max_examples=30, deadline=None)
@given(st.data())
def test_each_fault_is_named_on_every_node(data):
    """Also when only the service that suffers is asked for."""
    for fault in FAULTS:
        world = data.draw(worlds())
        words = fault(world)
        code, text = world.read_status(APP if fault in OF_THE_APP else STORE)
        assert code != 0 and words in text


def test_a_warning_is_shown_although_its_service_serves():
    """Until the node itself finds that it is over: the agent would show it for ten more minutes."""
    world = World(("n1", "n2", "n3"), "n3", "n1", "n1")
    world.logs["n1"] = [{"level": "warn", "message": "the old logins still work"}, {"level": "info", "message": "health: healthy"}]
    assert world.read_status(APP) == (0, f"{APP} on n1: the old logins still work")
    world.logs["n1"].append({"level": "warn", "message": "application: the old logins still work"})
    assert world.read_status(APP) == (0, f"{APP} on n1: the old logins still work")
    world.examined["n1"] = world.examined["n1"]._replace(warnings={"app#1": []})
    assert world.read_status(APP) == (0, "")


def test_a_node_tells_why_its_folder_has_refused_the_start(tmp_path, monkeypatch):
    """On agent 3 that is a trigger, whose error no status of the agent has."""
    monkeypatch.setattr(steps, "DIRECTORY", tmp_path)
    service = Object(APP, ("n1",), {}, config={"fs#0folder": {"type": "directory"}, **CONTAINER})
    LastStart(APP, "fs#0folder", Host()).note("the newest copy was 54 s behind")
    assert list_trigger_errors(service, Host()) == ["the newest copy was 54 s behind"]
    LastStart(APP, "fs#0folder", Host()).note("")
    assert list_trigger_errors(service, Host()) == []
