"""The checks of boots and lost nodes, and the changes that `doctor --fix` takes from them."""

import subprocess
from dataclasses import replace

import pytest

from osvc_ha.admin.doctor import examine, fixing, parsing
from osvc_ha.admin.doctor.facts import Boot
from osvc_ha.admin.doctor.fixing import fixes_in
from osvc_ha.admin.doctor.unused import find_unused_values
from osvc_ha.admin.install.state import rejoin_section
from osvc_ha.cli import doctor
from osvc_ha.cluster.listeners import Discovery
from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.host import Completed, Host
from osvc_ha.lab.testing import FakeHost
from osvc_ha.plugins.findings import Change, Verdict, change_by_om

ALL = frozenset({"n1", "n2", "n3"})
BOOT = Boot(after=(), stored_names=ALL, served_names=ALL, first="find /var/lib/opensvc/osvcd.pid")


def commands(facts, shared=True):
    return {one.check: [change.command for change in one.changes] for one in fixes_in(examine(facts), shared)}


def test_an_older_cluster_is_told_of_the_hook_and_the_wait(spoilt, well):
    """The other nodes change only what is their own."""
    nodes = {name: replace(one, grace=90.0) for name, one in well.agent.nodes.items()}
    facts = spoilt({"rejoin": {}, "nodes": nodes})
    hook, grace = commands(facts)["blackout"]
    assert "hook#osvc_ha_rejoin.command=/usr/share/osvc-ha/hooks/rejoin" in hook
    assert commands(facts, shared=False) == {"blackout": [grace]} and grace.endswith("node.rejoin_grace_period=15s")
    assert commands(spoilt({"nodes": nodes, "quorum": False})) == {}


@pytest.mark.parametrize(("parallel", "services", "wanted"), [(0, 0, 10), (2, 5, 10), (10, 12, 12), (10, 10, None), (None, 12, None)])
def test_agent_2_must_start_all_services_at_once(spoilt, parallel, services, wanted):
    """Each node starts them in another order, and they wait for each other."""
    native = {f"prod/svc/pg{number}": {} for number in range(services)}
    facts = spoilt({"kind": "2.1", "rejoin": dict(rejoin_section("2.1")), "parallel": parallel, "native": native})
    assert commands(facts, shared=False).get("blackout") == (wanted and [f"om node set --kw node.max_parallel={wanted}"])


def test_the_agent_is_ordered_after_a_vpn_that_runs(spoilt, finding):
    """By a file of our own."""
    vpns = ("tailscaled.service",)
    [change] = finding("vpn", spoilt(boot=replace(BOOT, vpns=vpns))).changes
    assert (change.file, change.text) == (
        "/etc/systemd/system/opensvc-server.service.d/osvc-ha-order.conf",
        "[Unit]\nAfter=tailscaled.service\n",
    )
    assert finding("vpn", spoilt(boot=replace(BOOT, vpns=vpns, after=vpns))).verdict is Verdict.OK


@pytest.mark.parametrize(("text", "stays"), [("", False), ("45\n", True)])
def test_only_an_empty_pid_file_is_removed_before_the_agent_starts(spoilt, finding, tmp_path, text, stays):
    """Agent 3 fails on an empty one."""
    [change] = finding("pid file", spoilt(boot=replace(BOOT, first=""))).changes
    (tmp_path / "osvcd.pid").write_text(text)
    subprocess.run(change.text.partition("=-")[2].replace("/var/lib/opensvc", str(tmp_path)).split(), check=True)
    assert (tmp_path / "osvcd.pid").exists() is stays


def test_a_certificate_keeps_its_other_names(spoilt):
    """A node that only serves an older one makes none. It restarts its agent only if that one lacks its own name."""
    first = frozenset({"n2", "vip"})
    made = commands(spoilt(boot=replace(BOOT, stored_names=first, served_names=first)))["certificate"]
    assert made[0].endswith("'alt_names=n1 n2 n3 vip'") and made[-1] == "om daemon restart"
    assert commands(spoilt(boot=replace(BOOT, served_names=first))) == {"certificate": ["om daemon restart"]}
    assert commands(spoilt(boot=replace(BOOT, served_names=frozenset({"n1"})))) == {}


def test_a_change_as_it_is_shown_does_the_same(tmp_path):
    """People paste it."""
    change = Change("true", f"{tmp_path}/new/file.conf", "[Unit]\nAfter=a b\n")
    subprocess.run(str(change), shell=True, check=True)
    assert (tmp_path / "new/file.conf").read_text() == change.text


def service_on(count, default, env=None):
    names = tuple(f"n{number}" for number in range(1, count + 1))
    config = {"DEFAULT": default, "app#1": {"type": "haredis"}, "env": env or {}}
    return Cluster(
        "1", "lab", "n1", {name: Node(name, True) for name in names}, {"prod/svc/db": Object("prod/svc/db", names, {}, config=config)}
    )


@pytest.mark.parametrize(
    ("count", "default", "wanted"),
    [
        (3, {"flex_min": "{#nodes}"}, {"prod/svc/db": 2}),
        (3, {"flex_min": "2", "flex_target": "{#nodes}"}, {}),
        (5, {"flex_min": "2", "flex_target": "{#nodes}"}, {"prod/svc/db": 3}),
        (3, {"flex_min": "1"}, {}),
    ],
)
def test_flex_min_should_be_the_majority(count, default, wanted):
    """Only for a service that runs on all its nodes."""
    assert parsing.make_agent_facts(service_on(count, default), {}, Discovery(()), ()).majorities == wanted


def test_a_setting_of_the_server_is_no_unused_value():
    """That of another system is."""
    [said] = find_unused_values(service_on(3, {}, {"redis.maxmemory": "1gb", "mongod.quiet": "true"}))
    assert "mongod.quiet" in said


@pytest.mark.parametrize(("code", "made"), [(0, ["interval", "timeout"]), (1, ["interval"])])
def test_the_second_timer_is_set_only_after_the_first_has_spread(monkeypatch, code, made):
    """With the old interval and the new time-out, a healthy peer would look dead."""
    moments = {}

    def om(argv, text):
        moments[argv[-1]] = host.monotonic()
        return Completed(code, "", "")

    host = FakeHost(programs={"om": om})
    monkeypatch.setattr(fixing.Feed, "read", lambda _: Cluster("", "", "n1", {"n1": Node("n1", True)}, {}))
    change = change_by_om(("set", "interval"), ("set", "timeout"), pause=10)
    error = fixing.make(fixing.Fix("takeover", (change,)), host, print).error
    assert list(moments) == made
    assert error if code else moments["timeout"] - moments["interval"] >= 10


def test_a_restart_of_the_agent_counts_when_a_new_daemon_answers(monkeypatch, tmp_path):
    """Under systemd the old daemon still answers when `om daemon restart` has ended."""
    pid, pids = tmp_path / "pid", ["11", "11", "", "12"]
    pid.write_text("11")
    host = Host()
    monkeypatch.setattr(host, "run", lambda *_: Completed(0, "", ""))
    monkeypatch.setattr(host, "sleep", lambda _: pid.write_text(pids.pop(0)))
    monkeypatch.setattr(fixing, "daemon_pid", lambda _: int(pid.read_text() or 0))
    monkeypatch.setattr(fixing.Feed, "read", lambda _: Cluster("", "", "n1", {"n1": Node("n1", True)}, {}))
    assert fixing.make(fixing.Fix("certificate", (change_by_om(("daemon", "restart")),)), host, print).error == ""
    assert pid.read_text() == "12"


@pytest.mark.parametrize(("delay", "made", "error"), [(3, 1, ""), (1000, 2, "a majority waits 90 s")])
def test_a_fix_counts_when_the_daemon_has_read_it(monkeypatch, spoilt, well, delay, made, error):
    """The daemon reports the old value for some seconds. A change that never shows is made twice, and has failed."""
    host, tries = FakeHost(), []
    before = spoilt({"nodes": {name: replace(one, grace=90.0) for name, one in well.agent.nodes.items()}})
    shows_at = host.monotonic() + delay
    monkeypatch.setattr(doctor, "make", lambda fix, *_: tries.append(fix) or fix)
    monkeypatch.setattr(doctor.os, "sync", lambda: None)
    [row] = doctor.fix_all(lambda: well if host.monotonic() >= shows_at else before, True, True, (), host)
    assert (len(tries), row["error"].partition(" for ")[0]) == (made, error)
