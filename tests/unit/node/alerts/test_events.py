"""Three nodes on one simulated clock: which messages people get, and how many."""

from __future__ import annotations

import json
import sys
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import pytest

from osvc_ha.cluster.backup_verdict import Task, Verdict
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.cluster.v3 import cluster_from_v3
from osvc_ha.host import Completed
from osvc_ha.lab.testing import FakeHost
from osvc_ha.machine.output import note
from osvc_ha.node.alerts import stored, tasks
from osvc_ha.node.alerts.stored import Settings, format_settings
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.expiry import Certificate, warn_of_expiry
from osvc_ha.planner.types import Verb
from osvc_ha.systems.folder.config import parse
from osvc_ha.systems.folder.plan import notes
from osvc_ha.systems.folder.state import Actual, Desired, Device, Half, Pairing, Record, Standby

NODES = ("n1", "n2", "n3")
SHOP, CHAT, MAIL, PING = "prod/svc/shop", "json://chat.invalid/first", "json://mail.invalid/second", "http://ping.invalid/third"
SAMPLES = Path(__file__).parents[2] / "cluster" / "samples" / "opensvc3"
HOUR = 3600


class Copy:
    """One node's copy of a sec object."""

    def __init__(self, world):
        self.world, self.text, self.date = world, "", 0.0

    def read_text(self, fresh=False):
        """Return it."""
        return self.text

    def write_text(self, text):
        """Replace it."""
        if self.world.is_full:
            raise ApplyError("no space left on device")
        self.text, self.date = text, self.world.clock + len(self.world.messages) / 1000


class World:
    """The agents and the notification servers. cut: pairs that do not hear each other. slow: nodes that fetch no sec object."""

    def __init__(self, urls=(CHAT,), services=(SHOP,)):
        self.clock, self.is_full, self.recorded = 1_000_000.0, False, None
        self.down, self.cut, self.slow, self.refusing, self.offline = set(), set(), set(), set(), set()
        self.states, self.lines, self.projects = {}, {}, {}
        self.messages, self.pings, self.asked = [], [], 0
        self.unserved, self.outside, self.ask_at = {}, set(), {}
        self.objects = {}
        for path in services:
            self.place(path, "n1")
        self.copies = {node: {stored.SETTINGS: Copy(self), stored.LEDGER: Copy(self)} for node in NODES}
        self.hosts, self.processes = {}, {}
        for node in NODES:
            self.copies[node][stored.SETTINGS].text = format_settings(Settings(urls, PING if urls else ""))
            self.hosts[node] = FakeHost(programs={sys.executable: lambda _, text, node=node: self._take(node, json.loads(text))})
            self.start(node)
        self.run(60)

    def start(self, node):
        """Boot a node, or restart its node process."""
        self.down.discard(node)
        read, store = partial(self._read, node), self.copies[node].get
        self.processes[node] = tasks.Alerts(read, lambda *_: self.projects, self._ask_clients, self.hosts[node], store)
        self.ask_at[node] = self.clock

    def _ask_clients(self, cluster, _):
        paths = [path for path, service in cluster.objects.items() if service.placed() and cluster.local not in self.outside]
        return {path: self.unserved.get(path) for path in paths}

    def place(self, path, node, avail="up", **more):
        """Give a service one instance that is not simply down."""
        instances = {name: Instance(name, avail, **more) if name == node else Instance(name, "down") for name in NODES}
        self.objects[path] = Object(path, NODES, instances, orchestrate="ha")

    def run(self, seconds):
        """Let time pass, and return the new messages."""
        before, step = len(self.messages), 1 if seconds <= 120 else 5
        for _ in range(0, seconds, step):
            self.clock += step
            self._copy_ledger()
            for node in sorted(set(self.processes) - self.down):
                self.hosts[node].clock = self.clock
                if self.copies[node][stored.SETTINGS].text != format_settings(Settings()):
                    if self.clock >= self.ask_at[node]:
                        self.ask_at[node] = self.clock + self.processes[node].ask_services()
                    self.processes[node].check_events()
                if self.clock % 60 < step:
                    self.processes[node].do_chores()
        return self.messages[before:]

    def _hears(self, node):
        return [other for other in NODES if other not in self.down and frozenset((node, other)) not in self.cut]

    def _copy_ledger(self):
        for node in set(NODES) - self.down - self.slow:
            own = self.copies[node][stored.LEDGER]
            newest = max((self.copies[other][stored.LEDGER] for other in self._hears(node)), key=lambda copy: copy.date)
            own.text, own.date = newest.text, newest.date

    def _read(self, node):
        self.asked += 1
        if self.recorded:
            return cluster_from_v3(self.recorded, {}, node), self.recorded
        alive = self._hears(node)
        objects = {path: replace(one, instances={name: one.instances[name] for name in alive}) for path, one in self.objects.items()}
        cluster = Cluster("1", "prod", node, {name: Node(name, name in alive) for name in NODES}, objects, agent="3")
        return cluster, {"cluster": {"node": {name: self._report(name) for name in alive}}}

    def _report(self, node):
        log = [{"level": "warn", "message": line} for line in self.lines.get(node, ())]
        copy = self.copies[node][stored.LEDGER]
        ledger = {"config": {"csum": str(hash(copy.text)), "updated_at": datetime.fromtimestamp(copy.date, UTC).isoformat()}}
        instances = {SHOP: {"status": {"resources": {"app#1": {"log": log}}}}, stored.LEDGER: ledger}
        return {"monitor": {"state": self.states.get(node, "idle")}, "instance": instances}

    def _take(self, node, order):
        if node in self.offline or order.get("url") in self.refusing:
            return Completed(0, "the server was not reached", "")
        self.pings.append(node) if "ping" in order else self.messages.append({**order, "by": node})
        return Completed(0, "", "")


def titles(messages):
    """What a phone shows of them."""
    return [message["title"] for message in messages]


@pytest.mark.parametrize("lost", NODES)
def test_a_power_cut_gives_one_message_and_the_return_another(lost):
    """Also when the lost node is the sender, and has sixty services. The agents take 15 of the 30 s to notice."""
    paths, heir = [f"prod/svc/app{number}" for number in range(60)], "n2" if lost == "n1" else "n1"
    world = World(services=())
    for path in paths:
        world.place(path, lost)
    world.run(2)
    world.down.add(lost)
    [message] = world.run(5)
    assert (message["title"], message["kind"]) == (f"prod: {lost} is lost", "failure")
    assert all(words in message["body"] for words in ("2 of 3 nodes", "fail over: prod/svc/app0", "and 50 more", "`osvc-ha status`"))
    for path in paths:
        world.place(path, heir, "down", state="starting")
    for path in paths:
        assert world.run(2) == []
        world.place(path, heir)
    assert world.run(150) == []
    world.start(lost)
    assert titles(world.run(15)) == [f"prod: {lost} is back"]
    assert world.run(200) == []


def test_a_sender_that_returns_with_an_old_ledger_repeats_nothing():
    """Its agent takes two minutes to fetch what the others have told meanwhile."""
    world = World()
    world.down.add("n1")
    world.place(SHOP, "n2", "down", state="start failed")
    assert titles(world.run(300)) == ["prod: n1 is lost", f"prod: {SHOP} is down"]
    world.slow.add("n1")
    world.start("n1")
    assert titles(world.run(120)) == ["prod: n1 is back"]
    world.slow.clear()
    assert world.run(HOUR) == []


def test_a_member_that_is_tried_again_and_again_is_told_once():
    """The agent forgets its failure at each try."""
    world = World()

    def run_member(avail, state, seconds):
        instances = {"n1": Instance("n1", "up"), "n2": Instance("n2", "up"), "n3": Instance("n3", avail, state=state)}
        world.objects[SHOP] = Object(SHOP, NODES, instances, "flex", "ha", {"DEFAULT": {"flex_target": "3"}})
        return world.run(seconds)

    told = [message for _ in range(10) for state in ("start failed", "ready") for message in run_member("down", state, 10)]
    assert titles(told) == [f"prod: {SHOP} has a failed instance"]
    assert len(run_member("up", "idle", 120)) == 1


def test_restarts_of_the_node_processes_repeat_and_lose_nothing():
    """As after an upgrade. A return during the restart is still told."""
    world = World()
    world.down.add("n3")
    world.place(SHOP, "n1", "down", state="start failed")
    assert len(world.run(300)) == 2
    for node in ("n1", "n2"):
        world.start(node)
    assert world.run(900) == []
    for node in NODES:
        world.start(node)
    assert titles(world.run(900)) == ["prod: n3 is back"]


def test_a_node_that_is_cut_off_says_nothing():
    """It does not ping either, so that an outside service notices the loss of the majority."""
    world = World()
    world.cut = {frozenset(("n1", "n2")), frozenset(("n1", "n3"))}
    world.place(SHOP, "n2")
    world.pings.clear()
    assert titles(world.run(900)) == ["prod: n1 is lost"]
    assert set(world.pings) == {"n2", "n3"}
    world.cut.clear()
    assert titles(world.run(900)) == ["prod: n1 is back"]


def test_one_broken_link_starts_no_quarrel():
    """Both of its ends see a majority, and tell at the same moment. The third node hears both, and does not contradict them."""
    world = World(services=())
    world.cut = {frozenset(("n1", "n2"))}
    assert set(titles(world.run(300))) == {"prod: n2 is lost", "prod: n1 is lost"}
    assert world.run(1800) == []
    world.cut.clear()
    assert sorted(titles(world.run(900))) == ["prod: n1 is back", "prod: n2 is back"]


def test_another_node_steps_in_for_one_without_a_node_process():
    """The next message then comes without that wait."""
    world = World(services=())
    del world.processes["n1"]
    world.down.add("n3")
    assert [message["by"] for message in world.run(60)] == ["n2"]
    world.start("n3")
    assert titles(world.run(15)) == ["prod: n3 is back"]


def test_planned_stops_and_moves_are_no_faults():
    """A switch, a stop of the service, a stop of its instance, and a reboot."""
    world = World()
    for node, avail, more in (
        ("n1", "warn", {"state": "stopping", "order": "placed@"}),
        ("n2", "down", {"state": "starting", "order": "placed@"}),
        ("n2", "up", {}),
        ("n2", "up", {"state": "stopping"}),
        ("n2", "down", {}),
        ("n3", "up", {}),
    ):
        world.place(SHOP, node, avail, **more)
        assert world.run(200) == []
    world.states["n3"] = "shutting"
    world.run(1)
    world.down.add("n3")
    world.place(SHOP, "n1")
    assert world.run(300) == []
    world.states.clear()
    world.start("n3")
    world.objects[SHOP] = Object(SHOP, NODES, {node: Instance(node, "down", frozen=True) for node in NODES}, orchestrate="ha")
    assert world.run(900) == []


def test_a_reboot_that_does_not_end_is_told():
    """The cluster would otherwise run on two nodes until the next one fails."""
    world = World()
    world.states["n3"] = "maintenance"
    world.run(1)
    world.down.add("n3")
    [message] = world.run(900)
    assert "n3 was shut down or drained, and is not back after 10 minutes" in message["body"]


@pytest.mark.parametrize(("sample", "expected"), [("dead", 1), ("maintenance", 0)])
def test_the_documents_of_a_real_agent_tell_a_death_from_a_stop(sample, expected):
    """Both were recorded on n1 of agent 3."""
    world = World(services=())
    del world.processes["n2"], world.processes["n3"]
    world.recorded = json.loads((SAMPLES / "settled.json").read_text())
    assert world.run(5) == []
    world.recorded = json.loads((SAMPLES / f"{sample}.json").read_text())
    assert len(world.run(10)) == expected


def test_a_service_that_fails_and_moves_is_told_once():
    """Its watcher restarts it first, which is no event, and then moves it by the same order as a person."""
    world = World()
    for avail, more in (("warn", {}), ("up", {}), ("warn", {"state": "stopping", "order": "placed@"})):
        world.place(SHOP, "n1", avail, **more)
        assert world.run(5) == []
    world.place(SHOP, "n2")
    [message] = world.run(30)
    assert message["body"] == f"{SHOP} has failed on n1, and now runs on n2; see `osvc-ha status {SHOP}`"
    world.start("n1")
    assert world.run(HOUR) == []


def test_services_that_stop_together_share_a_message():
    """So does their return."""
    paths = [f"prod/svc/app{number}" for number in range(20)]
    world = World(services=paths)
    for path in paths:
        world.place(path, "n1", "down", state="start failed")
        world.run(1)
    assert titles(world.run(300)) == ["prod: prod/svc/app0 is down (and 19 more)"]
    for path in paths:
        world.place(path, "n2")
    assert titles(world.run(300)) == ["prod: prod/svc/app0 serves again, on n2 (and 19 more)"]


def test_a_failed_backup_is_told_once_although_its_text_changes():
    """It is told again when it fails after a good one."""
    world, failed = World(), Task(failed=1.0, error="no space left")
    for minutes in range(1, 5):
        world.lines["n2"] = Verdict(SHOP, failed, Task(), 0, 0, 60.0 * minutes).warnings()
        world.run(60)
    [message] = world.messages
    assert "no space left" in message["body"] and f"`osvc-ha backup {SHOP}`" in message["body"]
    world.lines.clear()
    assert world.run(900) == []
    world.lines["n2"] = Verdict(SHOP, Task(), Task(), HOUR, 1, 9 * HOUR).warnings()
    assert "no backup has run" in world.run(120)[0]["body"]


def test_the_backup_of_a_project_is_told():
    """It has no resource status."""
    world = World()
    world.projects = {"shop": ["its backup has failed; run `osvc-ha backup shop`"]}
    assert [message["body"] for message in world.run(900)] == ["shop: its backup has failed; run `osvc-ha backup shop`"]


def test_a_certificate_on_all_nodes_is_told_before_and_at_its_end():
    """Each time once."""
    world, certificate = World(), Certificate("shop.example", 0, 100, "2027-02-01", b"", b"", "/etc/shop.pem")
    for now, words in ((99, "expires on 2027-02-01"), (101, "expired on 2027-02-01")):
        world.lines = dict.fromkeys(NODES, tuple(warn_of_expiry([certificate], now)))
        [message] = world.run(900)
        assert words in message["body"]


def test_a_copy_that_lags_is_told_unless_its_node_is_lost():
    """Nor while that node catches up after its return."""
    actual = Actual(Record(), {}, "", False, {"n3": Standby(behind=900.0)})
    lagging = notes(actual, Desired(Verb.START, parse({"path": SHOP}), "n1"))
    world = World()
    world.lines["n1"] = lagging
    world.down.add("n3")
    assert titles(world.run(900)) == ["prod: n3 is lost"]
    world.start("n3")
    assert titles(world.run(200)) == ["prod: n3 is back"]
    [message] = world.run(900)
    assert message["body"].startswith(f"{SHOP} on n1: the copy on n3 is not current")


def warn_of_mirror(disk):
    """Return the status of a mirror on n1 that has no partner."""
    half = Half(device=Device("WFConnection", "Primary", "Unknown", disk, "DUnknown"))
    actual = Actual(Record(active=True, pairing=Pairing(holders=("n1",)), half=half), {}, "", False, {})
    return notes(actual, Desired(Verb.START, parse({"path": SHOP, "method": "mirror"}), "n1", ("n2", "n3")))


def test_a_mirror_that_stays_with_one_copy_is_told_once():
    """A new partner within minutes is worth no message."""
    world = World()
    world.lines["n1"] = warn_of_mirror("UpToDate")
    assert world.run(200) == []
    [message] = world.run(HOUR)
    assert message["body"].startswith(f"{SHOP} on n1: the folder has only one copy, on n1")


def test_a_mirror_without_a_disk_is_told_at_once():
    """Its container still takes connections."""
    world = World()
    world.lines["n1"] = warn_of_mirror("Diskless")
    [message] = world.run(60)
    assert "no disk with the folder's data answers; bring back n1" in message["body"]


def test_a_disk_that_fills_is_told_once(monkeypatch):
    """Also when it hovers at the limit, and after a restart."""
    world, shares = World(), {}
    monkeypatch.setattr(tasks, "measure_disks", lambda host: shares if host is world.hosts["n2"] else {})
    for share in (89, 91, 89, 93):
        shares["/var"] = share
        world.run(180)
        world.start("n2")
    shares["/var"] = 60
    world.run(180)
    assert titles(world.messages) == ["prod: the disk /var of n2 is 91 % full", "prod: the disk /var of n2 has room again"]


def test_only_the_server_that_has_failed_gets_the_message_later():
    """With what has happened since, and although the first sender is lost by then."""
    world = World(urls=(CHAT, MAIL), services=())
    world.refusing.add(MAIL)
    world.down.add("n3")
    world.run(300)
    world.start("n3")
    world.run(300)
    world.down.add("n1")
    world.run(300)
    assert [message["url"] for message in world.messages] == [CHAT] * 3
    world.refusing.clear()
    [late] = world.run(900)
    assert late["url"] == MAIL
    assert [line.partition(" ago: ")[2][:10] for line in late["body"].splitlines()] == ["n1 is lost", "n3 is back", "n3 is lost"]


def test_a_sender_without_a_way_out_leaves_the_message_to_another():
    """Its firewall may be the only one that blocks the server."""
    world = World()
    world.offline.add("n1")
    world.down.add("n3")
    assert [message["by"] for message in world.run(900)] == ["n2"]


def test_a_ledger_that_cannot_be_stored_causes_no_repetition():
    """The sender remembers it, and stores it as soon as it can."""
    world = World()
    world.is_full = True
    world.down.add("n3")
    with pytest.raises(ApplyError):
        world.run(5)
    world.run(5)
    world.is_full = False
    world.run(900)
    assert titles(world.messages) == ["prod: n3 is lost"]


def test_markup_and_secrets_from_a_container_do_not_reach_people():
    """The next command survives a long text."""
    world, name = World(), "<b>web</b> <!channel> @everyone [click](http://x.invalid) \x1b[31mred\n"
    note("the-st0res-own-secret")
    world.lines["n1"] = [f"{name} the-st0res-own-secret password=hunter2 redis://app:s3cret@db {'x' * 5000}"]
    world.place(SHOP, "n1", "down", state="start failed")
    [message] = world.run(120)
    text = message["title"] + message["body"]
    assert "web" in text and text.endswith(f"`osvc-ha status {SHOP}`") and len(text) < 1000
    assert [word for word in ("<", ">", "@everyone", "](", "\x1b", "[31m", "\n", "st0res", "hunter2", "s3cret") if word in text] == []


def test_without_urls_the_cluster_is_not_read():
    """Nor is a program run."""
    world = World(urls=())
    world.run(300)
    assert (world.asked, world.hosts["n1"].ran) == (0, [])


@pytest.mark.parametrize("outside", [set(), {"n1"}])
def test_a_service_that_is_up_and_serves_nobody_gives_one_message_and_its_return_another(outside):
    """An election gives none. A node that cannot ask the store does not call it well, and neither does a new node process."""
    world = World()
    world.outside = outside
    world.unserved[SHOP] = "no member leads"
    assert world.run(35) == []
    world.unserved.clear()
    assert world.run(300) == []
    world.unserved[SHOP] = "no member leads"
    (message,) = world.run(150)
    assert message["body"] == f"{SHOP} does not serve (no member leads); see `osvc-ha status {SHOP}`"
    world.start(message["by"])
    assert world.run(600) == []
    world.unserved.clear()
    assert [one["body"] for one in world.run(300)] == [f"{SHOP} serves again, on n1"]
