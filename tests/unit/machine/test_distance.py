"""Round trips: how they are measured, what the configurations make of them, and that no deadline ignores them."""

import ast
import socket
from pathlib import Path
from types import SimpleNamespace

import pytest

import osvc_ha
from osvc_ha.cluster.freezes import Report
from osvc_ha.cluster.links import Link, broken
from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.machine import distance
from osvc_ha.node.follower.probes import probe
from osvc_ha.planner.round_trips import HOLD_SECONDS, far_ones, noted_in, remark
from osvc_ha.systems.haproxy.config import Config
from osvc_ha.systems.patroni import SYSTEM as PATRONI
from osvc_ha.systems.traefik.state import Settings, render

PACKAGE = Path(osvc_ha.__file__).parent
FAR = "192.0.2.1"
OPENS = {"create_connection", "connect", "connect_ex", "reach", "request", "HTTPConnection", "HTTPSConnection", "MongoClient"}
# Files that open connections and need no distance, with the reason.
NEAR = {
    "admin/setup/": "each wait has several seconds, and comes before any node has been measured",
    "agents/": "this node's agent",
    "admin/drill/": "clients, with the time-outs of an application",
    "agents/jobs/calls.py": "this node's node process",
    "machine/probes.py": "counts missing answers, however late the others come",
    "node/follower/log_lines.py": "this node's journal",
    "machine/wakeups.py": "this node's follower",
    "lab/": "clients, with the time-outs of an application",
    "host.py": "its callers give the deadline",
    "machine/certificate_dates.py": "this node's servers",
    "machine/certificates.py": "this node's servers",
    "machine/hang_up.py": "itself",
    "machine/http_client.py": "its callers give the deadline",
    "plugins/collection.py": "a client, with the time-outs of an application",
    "plugins/table.py": "a client, with the time-outs of an application",
    "machine/engine/reader.py": "this node's container engine",
    "systems/application/client/__init__.py": "connects a network namespace, and no socket",
    "systems/application/client/watcher.py": "this node's containers",
    "systems/folder/client/sqlite_backup.py": "SQLite files of this node",
    "systems/folder/client/mirror/disk.py": "DRBD, which connects by itself",
    "machine/distance.py": "it measures the distance",
    "systems/dns/": "the provider, with the keyword's time-out",
    "systems/mongo/drill.py": "a client, with the time-outs of an application",
    "systems/network/client/udp_proxy.py": "datagrams, for whose answers nothing waits",
    "systems/postgres/": "this node's server",
    "project/apply/adopting.py": "a container of this node",
    "project/apply/readiness.py": "a container of this node",
    "project/apply/scratch_servers.py": "a container of this node",
    "systems/redis/client/process.py": "this node's servers",
    "systems/traefikd/client/__init__.py": "this node's engine",
}


@pytest.fixture
def clock(monkeypatch):
    found = SimpleNamespace(now=0.0)
    monkeypatch.setattr(distance, "time", SimpleNamespace(monotonic=lambda: found.now))
    monkeypatch.setattr(distance, "_samples", {})
    monkeypatch.setattr(distance, "_needed", {})
    return found


def test_every_file_that_opens_a_connection_asks_for_the_distance():
    """A new way to another node fails here until its deadline uses `distance`."""

    def is_constant(file):
        nodes = list(ast.walk(ast.parse(file.read_text())))
        called = {getattr(node.func, "attr", getattr(node.func, "id", "")) for node in nodes if isinstance(node, ast.Call)}
        if "machine.connect import" not in file.read_text():
            # Another function of this name only returns a Peer.
            called.discard("reach")
        asks = any(isinstance(node, ast.Attribute) and getattr(node.value, "id", "") == "distance" for node in nodes)
        return bool(called & OPENS) and not asks

    constant = {str(file.relative_to(PACKAGE)) for file in PACKAGE.rglob("*.py") if is_constant(file)}
    assert sorted(name for name in constant if not name.startswith(tuple(NEAR))) == []


def test_an_unknown_node_gets_time_once(clock):
    """A dead one must not slow every step of a handover."""
    distance.note("192.0.2.2", 0.002)
    assert distance.allow(0.1, 2, FAR) == pytest.approx(0.6) and distance.allow(0.1, 2, "127.0.0.2", "/run/socket") == 0.1
    distance.note_silence(FAR)
    assert distance.allow(0.1, 2, FAR) == pytest.approx(0.104)


def steps(clock, trips, noted=0):
    """The values of a config, with a probe each second."""
    found = [noted]
    for trip in trips:
        clock.now += 1
        distance.note(FAR, trip)
        distance.surveyed([FAR])
        found += {distance.planned(found[-1])} - {found[-1]}
    return found


def test_a_changing_round_trip_causes_few_reloads(clock):
    """Two slow answers cause none. A lasting change causes one at once, and its end one after an hour."""
    hour = int(HOLD_SECONDS)
    assert distance.planned(120) == 120
    assert steps(clock, [0.001, 0.001, 0.001, 0.3, 0.3] * 10) == [0]
    assert steps(clock, [0.001, *[0.115] * 5, *([0.06] * 5 + [0.115] * 5) * hour]) == [0, 120]
    assert steps(clock, [0.001] * (hour - 5), 120) == [120]
    assert steps(clock, [0.001] * 10, 120) == [120, 0]


def test_a_keyword_that_was_set_wins():
    """The defaults grow."""
    usual, chosen = Config.parse({}).at_distance(120), Config.parse({"check_interval": "300", "check_timeout": "700"}).at_distance(120)
    assert (usual.slack, usual.check_timeout, chosen.slack, chosen.check_timeout) == (120, 1360, 0, 700)


def test_traefiks_file_remembers_its_round_trip():
    """So a status check, which measures nothing, renders the same file."""
    text = render("n1", Settings("hop", "web", round_trip=240), {"n2": FAR}, (), (3, 7, 6))
    assert noted_in(text) == 240 and '"dialTimeout": "1680ms"' in text and noted_in(remark(0)) == 0


def test_a_probe_is_answered_by_an_open_port_and_by_a_closed_one(clock):
    """The server never sees it."""
    with socket.create_server(("127.0.0.1", 0)) as server, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        found = probe({"open": server.getsockname(), "closed": closed.getsockname()}, 5)
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()
    assert {node: len(trips) for node, trips in found.items()} == {"open": 5, "closed": 5}


@pytest.mark.parametrize(("trips", "far"), [({"n2": 150, "n3": 2}, {"n2"}), ({"n2": 100, "n3": 70}, set()), ({"n2": 9, "n3": 0}, set())])
def test_only_a_clear_difference_makes_a_node_far(trips, far):
    """A handover to another node than the first costs a wait."""
    assert far_ones(("n2", "n3", "unmeasured"), trips) == far


def test_a_broken_link_is_named_on_every_node_and_a_dead_node_is_none():
    """Also on the third node, which reaches both."""

    def cluster(local, *alive):
        return Cluster("1", "lab", local, {name: Node(name, name in alive) for name in ("n1", "n2", "n3")}, {})

    def reports(**sees):
        return {name: Report(sees=frozenset(heard.split())) for name, heard in sees.items()}

    told, silent = reports(n1="n1 n3", n2="n2 n3", n3="n1 n2 n3"), [Link("n2", None, 20, 20)]
    assert broken(cluster("n3", "n1", "n2", "n3"), [], told) == broken(cluster("n1", "n1", "n3"), silent, told) == (("n1", "n2"),)
    assert broken(cluster("n1", "n1", "n3"), silent, reports(n1="n1 n3", n3="n1 n3")) == ()
    assert str(Link("n2", 99.6, 20, 1)) == "n2 100 ms, 1 of 20 probes lost"


@pytest.mark.parametrize(
    ("given", "seconds"), [({}, 0), ({"node_silence": "auto"}, 4), ({"node_silence": "auto", "synchronous": "false"}, 0)]
)
def test_patronis_template_has_node_silence_in_synchronous_mode_alone(given, seconds):
    """A service without the keyword stays as it was."""
    assert PATRONI.parse({"path": "prod/svc/pg", "password_file": "/secret", **given}).node_silence == seconds
