"""A mongod that runs and does not listen yet, and one that hangs: nobody may take it for gone, nor wait for it for long."""

import contextlib
import itertools
import signal
import threading
import time
from dataclasses import replace
from urllib.parse import quote

import pytest
from pymongo import MongoClient

from osvc_ha.host import Host
from osvc_ha.lab.mongo_program import find_mongod
from osvc_ha.lab.processes import Run, listening
from osvc_ha.planner.errors import HaError, NotConverged, ObserveError
from osvc_ha.planner.types import Status, Verb
from osvc_ha.systems.mongo.client import process, reading
from osvc_ha.systems.mongo.client.folder import configuration
from osvc_ha.systems.mongo.client.link import Trouble, session
from osvc_ha.systems.mongo.client.peers import peer_at
from osvc_ha.systems.mongo.client.process import find_process
from osvc_ha.systems.mongo.plan import desired
from osvc_ha.systems.mongo.plan.problems import stale

# As one that reads its journal: the process is there, and its port is not.
WAITS = """#!/bin/sh
while ! test -e {go}; do sleep 0.05; done
exec {program} "$@"
"""


class Start(threading.Thread):
    """START as the agent of a node does it, all the while that its mongod does not listen."""

    def __init__(self, group, node="n3"):
        super().__init__(daemon=True)
        self.group, self.node, self.error = group, node, None

    def run(self):
        """Keep the error."""
        try:
            self.group.reconcile(self.node, Verb.START)
        except HaError as error:
            self.error = error


@pytest.fixture
def go(shared):
    """n3 is stopped, and its mongod will not listen before this file is there; its START is under way."""
    shared.stop("n3")
    script, file = shared.directory / "mongod-that-waits", shared.directory / "go"
    script.write_text(WAITS.format(go=file, program=shared.program))
    script.chmod(0o755)
    shared.own["n3"] = {"mongod": str(script)}
    shared.placed.add("n3")
    shared.starting = Start(shared)
    shared.starting.start()
    shared.eventually(lambda: find_process(shared.config("n3"), shared.host) > 0)
    yield file
    file.touch()
    shared.starting.join(60)
    file.unlink()


def test_stop_ends_one_that_does_not_listen_yet(shared, go):
    """Its status is a warning, and STOP ends the process; only then is it down."""
    health = shared.status("n3")
    assert health.status is Status.WARN
    assert "mongod runs on n3, but does not accept connections" in health.lines
    shared.reconcile("n3", Verb.STOP)
    assert find_process(shared.config("n3"), shared.host) == 0
    shared.starting.join(30)
    assert "ended during its start" in str(shared.starting.error)
    assert shared.status("n3").status is Status.DOWN
    assert (shared.directory / "n3" / "data").exists()


@pytest.fixture
def written(shared):
    """n3 has a document."""
    shared.ask(shared.await_primary(), "insert", "kept", documents=[{"_id": 7}], writeConcern={"w": 1})
    shared.eventually(lambda: shared.ask("n3", "count", "kept")["n"] == 1, 60)


def test_unprovision_takes_no_data_away_under_a_process(shared, written, go):
    """The data is set aside when the process has ended, and not before. A plain mongod opens it."""
    shared.leaving = {"n3"}
    seen = []

    def report(step):
        seen.append((step.do, find_process(shared.config("n3"), shared.host) > 0))

    shared.reconcile("n3", Verb.UNPROVISION, report)
    assert seen == [("remove", True), ("stop", True), ("remove-directory", False)]
    assert [path.name for path in (shared.directory / "n3").iterdir()] == ["purged"]
    (aside,) = (shared.directory / "n3/purged").iterdir()
    with Run() as run:
        socket = run.directory / "plain.sock"
        alone = "--nounixsocket", f"--bind_ip={socket}", "--setParameter=recoverFromOplogAsStandalone=true"
        run.start("plain", [find_mongod(), f"--dbpath={aside}", *alone])
        with MongoClient(f"mongodb://{quote(str(socket), safe='')}", serverSelectionTimeoutMS=90_000) as client:
            assert client.admin.kept.find_one() == {"_id": 7}


def test_a_second_start_waits_for_the_first_ones_mongod(shared, go):
    """The run that launched it may be dead: another one launches nothing beside it, and takes it in when it listens."""
    log = shared.directory / "n3" / "mongod.log"
    before = log.read_text().count('"msg":"MongoDB starting"')
    again = Start(shared)
    again.start()
    go.touch()
    for one in (again, shared.starting):
        one.join(60)
        assert one.error is None
    assert log.read_text().count('"msg":"MongoDB starting"') == before + 1
    assert listening(shared.addresses["n3"], shared.port)
    assert shared.status("n3").status is Status.UP


def test_a_conversation_with_one_that_hangs_half_way_is_over_in_time(make_group):
    """All commands together have the three seconds; mongod is stopped after two of them."""
    group = make_group(1)
    group.start()
    peer = peer_at(group.config("n1"), f"{group.addresses['n1']}:{group.port}", group.host)
    began = time.monotonic()
    try:
        with session(peer, 3.0) as talk:
            first = talk.hello()
            # It answers when something changes, and that is never here.
            talk.ask("hello", topologyVersion=first["topologyVersion"], maxAwaitTimeMS=2000)
            group.signal("n1", signal.SIGSTOP)
            with pytest.raises(Trouble, match="ping: no answer within 3 s"):
                talk.ask("ping")
        assert time.monotonic() - began >= 3.0
    finally:
        group.signal("n1", signal.SIGCONT)


class Unsteady(Host):
    """Somebody sets its clock, an hour ahead each time that it is asked."""

    def __init__(self):
        self.hours = itertools.count()

    def now(self):
        """Each time another."""
        return super().now() + 3600 * next(self.hours)


def test_a_clock_that_is_set_ends_no_wait(group):
    """START has its ready_timeout by a clock that nobody can set."""
    group.host = Unsteady()
    group.start()
    assert group.settled()


def leads(group, head, other):
    """Does head, with a configuration that is committed, and does the other read from it? As long as that asks the one that hangs, head
    may hear too little of it, and stand down once more."""
    from pymongo.errors import NotPrimaryError

    if group.ask(other, "replSetGetStatus").get("syncSourceHost") != f"{group.addresses[head]}:{group.port}":
        return False
    try:
        return group.ask(head, "replSetGetConfig", commitmentStatus=True)["commitmentStatus"]
    except NotPrimaryError:
        return False


@pytest.mark.long
def test_a_mongod_that_hangs_on_the_first_node_keeps_nobody_from_following(make_group):
    """n1's is stopped (SIGSTOP) and another is primary: n1's follower stays the one writer and goes on, and its status says what hangs."""
    # The keyword's default. With the 2 s of the other tests, which are MongoDB's own time between heartbeats, n2 stands down now and then.
    group = make_group(election_timeout="5200")
    group.start()
    group.eventually(lambda: group.primary() == "n1")
    group.signal("n1", signal.SIGSTOP)
    try:
        group.eventually(lambda: leads(group, "n2", "n3"), 60)
        config = group.ask("n2", "replSetGetConfig")["config"]
        config["version"] += 1
        last = next(member for member in config["members"] if member["host"] == f"{group.addresses['n3']}:{group.port}")
        last["priority"] = 7
        group.ask("n2", "replSetReconfig", config, seconds=30)
        assert "priority" not in [step.do for step in group.plan("n2", Verb.FOLLOW)]

        def put_right() -> bool:
            # As the follower does: again and again. The first may meet a change that is not committed yet, or see no primary.
            with contextlib.suppress(ObserveError, NotConverged):
                group.reconcile("n1", Verb.FOLLOW)
            members = group.ask("n2", "replSetGetConfig")["config"]["members"]
            return sorted(member["priority"] for member in members) == [98, 99, 100]

        group.eventually(put_right, 30)
        health = group.status("n1")
        assert health.status is Status.WARN
        assert any("mongod on n1 does not answer" in line and "check whether the process hangs" in line for line in health.lines)
    finally:
        group.signal("n1", signal.SIGCONT)


def test_a_mongod_that_hangs_while_nobody_leads_is_no_news_of_the_set(make_group):
    """Nothing is known then, and that is what its status says."""
    group = make_group(1)
    group.start()
    group.signal("n1", signal.SIGSTOP)
    try:
        health = group.status("n1")
        assert health.status is Status.UNDEF and "check whether the process hangs" in health.lines[0]
    finally:
        group.signal("n1", signal.SIGCONT)


def test_a_slow_mongod_is_not_taken_for_one_that_hangs(make_group):
    """Every check takes longer than its usual time-out, as on an overloaded node. A failed START would make agent 2.1 stop the mongod."""
    group = make_group(1)
    script = group.directory / "mongod-with-fail-points"
    script.write_text(f'#!/bin/sh\nexec {group.program} "$@" --setParameter enableTestCommands=1\n')
    script.chmod(0o755)
    group.own["n1"] = {"mongod": str(script)}
    group.start()
    delay = {"failCommands": ["replSetGetStatus"], "blockConnection": True, "blockTimeMS": 2500}
    group.ask("n1", "configureFailPoint", "failCommand", mode="alwaysOn", data=delay)
    assert group.reconcile("n1", Verb.START).steps == ()
    assert group.status("n1").status is Status.UP


def test_a_container_is_waited_for_as_long_as_a_member(make_group):
    """With launch=false, ready_timeout says how long START waits for the mongod that another starts."""
    group = make_group(1, launch="false", ready_timeout="3")
    began = time.monotonic()
    with pytest.raises(HaError, match="nothing listens on .* after 3 s; with launch=false its container or app has to run"):
        group.reconcile("n1", Verb.START)
    assert time.monotonic() - began >= 3.0


def test_a_container_that_has_ended_is_not_waited_for(make_group, monkeypatch):
    """Its mongod was seen, and is gone before it listened: START fails long before its time is over, so that OpenSVC starts it again."""
    seen = threading.Event()

    def find(config, host):
        found = find_process(config, host)
        if found:
            seen.set()
        return found

    monkeypatch.setattr(process, "ENDED_SECONDS", 1.0)
    for module in (reading, process):
        monkeypatch.setattr(module, "find_process", find)
    group = make_group(1, launch="false", ready_timeout="600")
    group.reconcile("n1", Verb.PROVISION)
    script = group.directory / "mongod-that-waits"
    script.write_text(WAITS.format(go=group.directory / "never", program=group.program))
    script.chmod(0o755)
    container = group.run.start("container", [str(script), "--config", str(configuration(group.config("n1")))])
    group.eventually(lambda: find_process(group.config("n1"), group.host) > 0)
    starting = Start(group, "n1")
    starting.start()
    # Once by the look, and once by the step that waits.
    for _ in range(2):
        seen.clear()
        assert seen.wait(20)
    container.kill()
    starting.join(60)
    assert "mongod ended" in str(starting.error)


def test_the_advice_for_a_stale_member_brings_it_back(shared):
    """Word for word. A data folder that somebody has removed altogether is made again."""
    actual = shared.look("n3")
    behind = replace(actual, views={**actual.views, "n3": replace(actual.here, too_stale=True)})
    advice = stale("n3", behind, desired(shared.config("n3"), shared.cluster("n3"), Verb.START)).split("`")[1]
    shared.stop("n3")
    assert shared.host.run(["sh", "-c", advice]).code == 0
    (shared.directory / "n3" / "data").rmdir()
    shared.restore()
    assert shared.status("n3").status is Status.UP
