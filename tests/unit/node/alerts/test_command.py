"""`osvc-ha alerts` and the task of the node process, with Apprise and a real server."""

from __future__ import annotations

import contextlib
import io
import threading
from dataclasses import replace
from types import SimpleNamespace

import pytest

from osvc_ha.agents.jobs.hosting import Ended, Hosting
from osvc_ha.cli import alerts
from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.host import Host
from osvc_ha.lab.testing import FakeHost
from osvc_ha.node.alerts import disks, findings, sending, stored, tasks
from osvc_ha.node.alerts.messages import Message
from tests.support.calls.command_line import bare_node, osvc_ha  # noqa: F401


@pytest.fixture
def agent(tmp_path, monkeypatch):
    """The cluster as n1 sees it, and sec objects in files. lost: the nodes without a heartbeat. asked: how often a key was read."""
    found = SimpleNamespace(lost=set(), asked=0, folder=tmp_path / "sec")
    found.folder.mkdir()
    found.read = lambda: Cluster("1", "prod", "n1", {name: Node(name, name not in found.lost) for name in ("n1", "n2", "n3")}, {})

    def locate(path):
        return found.folder / path.rpartition("/")[2]

    class Sec:
        def __init__(self, path, host):
            self.file = locate(path)

        def read_plain(self, key):
            found.asked += 1
            return Host().read(self.file) or ""

        def put(self, key, value):
            Host().replace(self.file, value)

    for module in (alerts, stored):
        monkeypatch.setattr(module, "Sec", Sec)
    monkeypatch.setattr(stored, "config_file", locate)
    monkeypatch.setattr(alerts, "Source", lambda *_: found)
    return found


@pytest.fixture
def run(osvc_ha, agent, monkeypatch):  # noqa: F811
    """Type `osvc-ha alerts`, with a text on standard input."""

    def type_words(*words, text=""):
        monkeypatch.setattr("sys.stdin", io.StringIO(text))
        return osvc_ha("alerts", *words)

    return type_words


def test_urls_are_set_tested_and_removed_and_never_shown(run, agent, inbox, tmp_path):
    """A change is only shown until --yes, and one option leaves the other's URL alone."""
    (tmp_path / "ping").write_text(inbox.url("ping-t0ken", "http"))
    assert "messages go to nobody" in run().out
    shown = run("--ping", tmp_path / "ping")
    assert "pings would go to http://..." in shown.out and "add --yes" in shown.out and not list(agent.folder.iterdir())
    made = run("--to", "-", "--yes", text=f"# chat\n{inbox.url()}\n")
    both = run("--ping", tmp_path / "ping", "--yes", "--format", "json")
    assert both.json == {"to": [{"url": "json://...", "unsent": 0}], "ping": "http://...", "done": True}
    assert run("--test", "--dry-run").code == 0 and inbox.messages == []
    tested = run("--test")
    assert (tested.code, [message["title"] for message in inbox.messages], inbox.pings) == (0, ["prod: test"], ["/ping-t0ken"])
    assert not any("t0ken" in done.out + done.err for done in (shown, made, both, tested))
    assert run("--off", "--yes").code == 0
    assert run("--format", "json").json == {"to": [], "ping": None, "done": False}


def test_a_test_that_fails_says_why(run, inbox):
    """A URL can be tried before it is stored."""
    done = run("--to", "-", "--test", "--format", "json", text=inbox.url("refuse-t0ken"))
    assert (done.code, done.json["test"]) == (5, [{"url": "json://...", "error": "the server has answered HTTP 403"}])
    assert "t0ken" not in done.out + done.err


@pytest.mark.parametrize(
    ("words", "text", "expected"),
    [
        (("--to", "-"), "\nnosuch://t0ken", "line 2 (nosuch://...): Apprise does not accept it"),
        (("--to", "-"), "# nothing\n", "has 0 URLs"),
        (("--to", "json://127.0.0.1/t0ken"), "", "takes a file"),
        (("--to", "/no/such/file"), "", "no such file"),
        (("--ping", "-"), "ftp://127.0.0.1/t0ken", "should have one URL"),
        (("--ping", "-"), "http://127.0.0.1:port/t0ken", "should have one URL"),
        (("--to", "-", "--ping", "-"), "", "only one standard input"),
        (("--test",), "", "no URL is set"),
    ],
)
def test_a_mistake_changes_nothing(run, agent, words, text, expected):
    """Its message has the remedy, and not the URL."""
    done = run(*words, "--yes", text=text)
    assert (done.code, list(agent.folder.iterdir())) == (2, [])
    assert expected in done.err and "t0ken" not in done.err


def test_a_node_that_is_cut_off_changes_nothing(run, agent):
    """The others would not hear of it."""
    agent.lost = {"n2", "n3"}
    assert (run("--off", "--yes").code, list(agent.folder.iterdir())) == (4, [])


def test_a_server_that_hangs_is_given_up(inbox, monkeypatch):
    """For a message and for a ping."""
    monkeypatch.setattr(sending, "SEND_SECONDS", 1.5)
    assert sending.send_message(inbox.url("hang?rto=600"), Message("a", "b", "info"), Host()) == "no answer within 1.5 s, killed"
    assert sending.send_ping(inbox.url("hang", "http"), Host()) == "no answer within 1.5 s, killed"


def test_the_task_tells_a_loss_and_a_return(run, agent, inbox, monkeypatch):
    """It begins when URLs are set, and ends with the node process."""
    for module, names in ((tasks, "PAUSE PENDING_SECONDS RESTING_SECONDS SETTLE_SECONDS"), (findings, "LOST_SECONDS BACK_SECONDS")):
        for name in names.split():
            monkeypatch.setattr(module, name, 0.02)
    host, feed = Host(), SimpleNamespace(waking=lambda wake: contextlib.nullcontext())
    hosting = Hosting(feed, host, Ended(), contextlib.nullcontext)
    thread = threading.Thread(
        target=tasks.Alerts(lambda: (agent.read(), {}), lambda *_: {}, lambda *_: {}, host).watch_events, args=(hosting,)
    )
    thread.start()
    try:
        assert run("--to", "-", "--yes", text=inbox.url()).code == 0
        agent.lost = {"n2"}
        assert host.wait(lambda: len(inbox.messages) == 1, 60)
        agent.lost = set()
        assert host.wait(lambda: len(inbox.messages) == 2, 60)
    finally:
        hosting.ended.set()
        thread.join(60)
    assert [(one["title"], one["type"]) for one in inbox.messages] == [("prod: n2 is lost", "failure"), ("prod: n2 is back", "success")]
    assert not thread.is_alive()


def test_an_object_at_rest_is_seldom_asked_for(agent):
    """Never while there is none, and at once after a change."""
    host = FakeHost()
    store = stored.SharedStore(stored.SETTINGS, host)
    assert (store.read_text(), agent.asked) == ("", 0)
    store.write_text("first")
    for _ in range(25):
        assert store.read_text() == "first"
        host.sleep(10)
    assert agent.asked == 2


def test_only_local_disks_are_measured(tmp_path):
    """Each once, whatever else mounts it."""
    rows = (
        f"/dev/sda1 {tmp_path} ext4 rw",
        "/dev/sda1 /proc ext4 rw",
        "nas:/x /sys nfs4 rw",
        "/dev/loop0 /dev btrfs rw",
        "/dev/sr0 / xfs ro",
    )
    shares = disks.measure_disks(FakeHost(files={str(disks.MOUNTS): "".join(f"{row} 0 0\n" for row in rows)}))
    assert list(shares) == [str(tmp_path)] and 0 <= shares[str(tmp_path)] <= 100


@pytest.mark.parametrize(("date", "expected"), [(2.0, True), (0.5, False)])
def test_agent_2_shows_a_newer_ledger(agent, date, expected):
    """Only the node with the older copy has to wait."""
    copies = {"n1": {"csum": "a", "updated": 1.0}, "n2": {"csum": "b", "updated": date}}
    status = {"monitor": {"nodes": {node: {"services": {"config": {stored.LEDGER: copy}}} for node, copy in copies.items()}}}
    assert stored.is_ledger_behind(replace(agent.read(), agent="2.1"), status) is expected
