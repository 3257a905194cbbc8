"""The bench measures what is promised, says so when it cannot, and its tooling works; the figures themselves are `make bench`'s."""

from __future__ import annotations

import importlib
import io
import json
import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from osvc_ha.admin.drill.ledger import Ledger, Op, Outcome
from osvc_ha.host import Host
from osvc_ha.lab.report import Case, write_bench
from osvc_ha.planner.errors import ApplyError

HERE = Path(__file__).parent
# (bench, part of the figure's name, limit, limit of the worst run) for each row of what it must reach.
PROMISED = (
    ("observing", "known gap", 1.0, None),
    ("observing", "share of a reconcile", 3.0, None),
    ("mirror_cuts", "confirmed commits lost", 0, 0),
    ("mirror_cuts", "oldest closed file", None, 0.2),
    ("snapshot_cuts", "beyond what the status had shown", 0, 0),
    ("snapshot_costs", "lag at 0 ms", 3.0, None),
    ("snapshot_costs", "lag at 100 ms", 5.0, None),
    ("snapshot_costs", "pause", 30.0, None),
    ("snapshot_costs", "share of a core", 0.5, None),
    ("snapshot_costs", "written to the disks", 0, None),
    ("snapshot_costs", "until a standby has it", None, 3.0),
    ("snapshot_costs", "planned move", 3.0, None),
    ("snapshot_costs", "memory", 3.0, None),
    ("second_day", "3, update without a folder: failed", 0, 0),
    ("second_day", "3, update to an image that never serves: failed", 0, 0),
    ("second_day", "3, update with a folder", 5.0, None),
    ("second_day", "3, rollback", 5.0, None),
    ("second_day", "3, first backup", 1.5, None),
    ("second_day", "3, next backup", 1.5, None),
    ("second_day", "3, pause", None, 1.0),
    ("second_day", "3, power cut: until", None, 30.0),
    ("restores", "Redis", 1.3, None),
    ("restores", "MongoDB", 1.3, None),
    ("planned_handover", "acknowledged writes lost", 0, 0),
    ("planned_handover", "failed operations", 1, 1),
    ("planned_handover", "stall, reconnecting", 0.35, 0.6),
    ("planned_handover", "stall, persistent", 0.35, 0.6),
    ("asked_failover", "failover by hand: acknowledged writes lost", 0, 0),
    ("asked_failover", "failover by hand: outage", 0.5, 0.5),
    ("killed_master", "killed: replicated writes lost", 0, 0),
    ("killed_master", "killed: outages", 1, 1),
    ("killed_master", "killed: outage, reconnecting", 0.4, 0.8),
    ("killed_master", "killed: outage, persistent", 0.4, 0.8),
    ("killed_master", "alone: replicated writes lost", 0, 0),
    ("killed_master", "alone: outages", 1, 1),
    ("killed_master", "alone: first write", 0.4, 0.8),
    ("killed_master", "alone: outage,", 1.1, None),
    ("paused_master", "paused: acknowledged writes lost", 0, 0),
    ("paused_master", "paused: outages", 1, 1),
    ("paused_master", "paused: outage of", 3.0, 3.0),
    ("paused_master", "after the promotion: acknowledged writes lost", 0, 0),
    ("paused_master", "after the promotion: outages", 1, 1),
    ("paused_master", "after the promotion: outage of", 3.0, 3.0),
    ("cut_off_master", "acknowledged writes lost", 0, 0),
    ("cut_off_master", "outages", 1, 1),
    ("cut_off_master", "outage of", 3.0, 3.0),
    ("silent_node", "Redis master: outage", 2.5, None),
    ("silent_node", "Redis master: acknowledged writes lost", 0, 0),
    ("silent_node", "MongoDB primary: outage", 2.5, None),
    ("silent_node", "MongoDB primary: acknowledged writes lost", 0, 0),
    ("reloads", "refused", 0, 0),
    ("reloads", "reset", 0, 0),
    ("reloads", "answered by a replica", 0, 0),
    ("thousand_listeners", "observe, plan and render, against haproxy -c", 0.5, None),
    ("thousand_listeners", "placement change, without reload", 1.0, 1.0),
    ("thousand_listeners", "nothing to do", 0.15, 0.15),
    ("thousand_listeners", "peak memory", 120.0, 120.0),
    ("thousand_listeners", "1,000 x 100", 1.3, None),
    ("http_door", "client at its node: requests lost", 2, None),
    ("http_door", "from the first loss to the last", 0.1, None),
    ("http_door", "client at a third node", 4, None),
    ("http_door", "instances stopped", 0, 0),
    ("http_door", "beyond its own absence", 0.2, None),
    ("http_door", "without power: requests lost", 3, None),
    ("http_door", "longest wait", 2, None),
    ("http_door", "time to 503", 20, None),
    ("thousand_routes", "plan and render", 0.3, None),
    ("thousand_routes", "in force", 0.6, None),
    ("thousand_routes", "nothing has changed", 0, 0),
    ("shared_port", "connection and TLS handshake, against a port of its own", 1.15, None),
    ("dns_cloudflare", "observe and plan, against listing", 1.5, None),
    ("dns_cloudflare", "peak memory", 150.0, 150.0),
    ("dns_cloudflare", "calls of a check for each 5,000 records", 1, 1),
    ("dns_cloudflare", "nothing changed: writes", 0, 0),
    ("dns_cloudflare", "one placement change: calls", 2, 2),
    ("dns_cloudflare", "1,000 changed records on the free plan: write calls", 6, 6),
    ("dns_cloudflare", "calls within 5 minutes, budget 3 x 100", 300, 300),
    ("dns_cloudflare", "wrong records in the end", 0, 0),
    ("dns_knot", "Knot: placement change to the record answering", 0.5, None),
    ("dns_knot", "observe and plan, against listing", 1.5, None),
    ("dns_knot", "peak memory", 150.0, 150.0),
    ("drbd_partitions", "partition: runs with two writers", 0, 0),
    ("drbd_partitions", "partition: acknowledged writes lost", 0, 0),
    ("drbd_partitions", "partition: split brains", 0, 0),
    ("drbd_guard", "what the guard adds, against drbdadm primary", 2.0, None),
    ("agent_drbd", "agent 2.1, DRBD: acknowledged writes lost", 0, 0),
    ("agent_drbd", "agent 3, DRBD: acknowledged writes lost", 0, 0),
    ("drbd_promotion", "promoted, recovered and mounted", 1.3, None),
    ("drbd_promotion", "acknowledged writes lost", 0, 0),
    ("postgres_kills", "acknowledged commits lost, torn or invented", 0, 0),
    ("postgres_kills", "against pg_ctl start -w", 1.5, None),
    ("postgres_drbd", "acknowledged commits lost, torn or invented", 0, 0),
    ("patroni_faults", "planned move: outage", 1.5, None),
    ("patroni_faults", "acknowledged commits lost", 0, 0),
    ("patroni_cut", "against Patroni alone", 1.0, None),
    ("patroni_etcd", "its majority", 0.3, None),
    ("patroni_start", "from nothing", 1.5, None),
    ("start_up", "--help", 6.0, None),
    ("start_up", "hook", 6.0, None),
    ("mongo_start", "until PRIMARY and all vote", 1.5, None),
    ("mongo_moved", "outage, against replSetStepDown", 1.2, None),
    ("mongo_moved", "acknowledged w:majority writes lost", 0, 0),
    ("mongo_killed", "primary killed, outage of a driver", 1.3, None),
    ("mongo_killed", "primary killed, outage through the L4 port", 0.5, None),
    ("mongo_killed", "outage beyond the election time-out", 1.0, None),
    ("mongo_killed", "acknowledged w:majority writes lost", 0, 0),
    ("mongo_l4", "outage through the L4 port", 0.5, None),
    ("mongo_l4", "acknowledged w:majority writes lost", 0, 0),
    ("mongo_replaced", "fewer healthy voters", 0, 0),
    ("stalls", "switches", 0, 0),
    ("stalls", "acknowledged writes lost", 0, 0),
    ("agent_placement", "agent 2.1: an instance's change to every HAProxy", 0.45, 0.9),
    ("agent_placement", "agent 3: an instance's change to every HAProxy", None, 0.4),
    ("agent_power", "agent 2.1, defaults: power cut of the master's node, outage", 2.5, 4.0),
    ("agent_power", "agent 2.1, tuned: power cut of the master's node, outage", 2.5, 4.0),
    ("agent_power", "agent 3, defaults: power cut of the master's node, outage", 2.5, 4.0),
    ("agent_power", "agent 3, tuned: power cut of the master's node, outage", 2.5, 4.0),
    ("agent_power", "agent 2.1, defaults: power cut: replicated writes lost", 0, 0),
    ("agent_power", "agent 3, defaults: power cut: replicated writes lost", 0, 0),
    ("agent_cost", "agent 2.1: our CPU in one status evaluation", 0.3, None),
    ("agent_cost", "agent 2.1: idle node process, share of a core", 1.0, None),
    ("agent_cost", "agent 2.1: idle node process, memory", 60.0, None),
    ("agent_cost", "agent 3: idle node process, share of a core", 1.0, None),
    ("agent_cost", "agent 3: idle node process, memory", 60.0, None),
    ("agent_services", "50 services: follower's CPU for an event", 1.3, None),
    ("agent_services", "200 services: follower's CPU for an event", 1.3, None),
    ("agent_services", "200 services: idle follower", 0.5, None),
)


def bench(*arguments: str, seconds: float = 110.0, **environment: str) -> subprocess.CompletedProcess[str]:
    """Run the bench as `make bench` does."""
    argv = [sys.executable, str(HERE / "run.py"), *arguments]
    env = {**os.environ, "PYTHONPATH": str(HERE.parents[1]), **environment}
    return subprocess.run(argv, capture_output=True, text=True, timeout=seconds, env=env, check=False)


@pytest.fixture
def run(monkeypatch):
    """run.py as a module, with the parts that it imports."""
    monkeypatch.syspath_prepend(str(HERE))
    yield importlib.import_module("run")
    # Other folders of tests may have modules of the same names.
    for name in (file.stem for file in HERE.glob("*.py")):
        sys.modules.pop(name, None)


@pytest.fixture
def copied(run, tmp_path, monkeypatch):
    """run.py in a fresh clone: it writes copies of the committed files, and has no build/bench.json."""
    for owner, name in ((run.page, "CURRENT"), (run.page, "PAGE"), (run.headline, "README")):
        original = getattr(owner, name)
        (tmp_path / original.name).write_bytes(original.read_bytes())
        monkeypatch.setattr(owner, name, tmp_path / original.name)
    monkeypatch.setattr(run, "REPORT", tmp_path / "bench.json")
    return run


def call(run, monkeypatch, *arguments: str) -> int:
    """The exit code of run.py with these arguments."""
    monkeypatch.setattr(sys, "argv", ["run.py", *arguments])
    return run.main()


def pages(run) -> tuple[str, str]:
    """README.md and docs/bench.md."""
    return run.headline.README.read_text(encoding="utf-8"), run.page.PAGE.read_text(encoding="utf-8")


@pytest.fixture(scope="module")
def figures():
    """Every figure by bench, with its limits."""
    return json.loads(bench("--list").stdout)


@pytest.mark.parametrize("promise", PROMISED, ids=lambda promise: f"{promise[0]}: {promise[1]}")
def test_every_promised_figure_is_measured_against_its_limit(figures, promise):
    """A limit that is promised cannot be dropped or loosened in silence."""
    name, part, limit, worst = promise
    (found,) = [figure for figure in figures[name] if part in figure["name"]]
    assert (found["limit"], found["worst_limit"]) == (limit, worst)


def test_the_readme_and_the_page_show_the_recorded_figures(copied, monkeypatch):
    """Both come from current.json, so they agree. After a change of a limit or of a bench's words, run `make generated`."""
    committed = pages(copied)
    assert call(copied, monkeypatch, "--page") == 0
    assert pages(copied) == committed


def test_each_figure_of_the_readme_belongs_to_one_part_of_the_short_measurement(run):
    """Else HEADLINE=1 would leave a figure of the README as it was."""
    names = [case.name for part in run.headline.RUNS for case in run.BENCHES[part].FIGURES]
    assert {name: names.count(name) for name in run.headline.NAMES} == dict.fromkeys(run.headline.NAMES, 1)


def test_a_short_measurement_replaces_only_its_own_figures(copied, monkeypatch):
    """The README gets the median. The page has each figure once, and the other figures of the part stay."""
    part = copied.http_door
    found = [replace(part.CUT_WAIT, runs=(1.2, 1.9, 1.4)), replace(part.FIGURES[0], runs=(77.7,))]
    monkeypatch.setattr(part, "headline", lambda runs, say: found)
    assert call(copied, monkeypatch, "--headline", "--only", "http_door") == 0
    readme, page = pages(copied)
    assert "The slowest answer takes 1.4 s." in readme
    assert f"| {part.CUT_WAIT.name} | 1.4 s | 1.9 s | median 2 s | - |" in page
    assert [page.count(f"| {case.name} |") for case in part.FIGURES] == [1] * len(part.FIGURES)
    assert "77.7" not in page


def test_a_figure_over_its_limit_has_a_remark_on_both_pages(copied, monkeypatch):
    """The measurement also ends with 1."""
    monkeypatch.setattr(copied.http_door, "headline", lambda runs, say: [replace(copied.http_door.CUT_WAIT, runs=(2.6,))])
    assert call(copied, monkeypatch, "--headline", "--only", "http_door") == 1
    readme, page = pages(copied)
    assert "2.6 s (the median is over its limit)" in readme
    assert "| 2.6 s | - | median 2 s; **the median is over its limit** |" in page


@pytest.mark.parametrize(
    ("case", "remark"),
    [
        (Case("c", "s", (1.0, 1.0, 9.0), 2.0, 3.0), "the worst run is over its limit"),
        (Case("c", "s", (0.5,), 2.0, baseline=(0.2,)), "the median is over its limit"),
        (Case("c", "s", (5.0,), 2.0, baseline=(4.0,)), ""),
    ],
)
def test_a_limit_bounds_the_worst_run_or_the_ratio_to_the_baseline(run, tmp_path, case, remark):
    """With a baseline, the seconds alone decide nothing."""
    write_bench(tmp_path / "bench.json", [case], io.StringIO(), Host())
    assert run.page.remark(case, json.loads((tmp_path / "bench.json").read_text())) == remark


def test_the_readme_says_when_one_run_has_lost_a_write(copied, monkeypatch):
    """The median would hide it."""
    monkeypatch.setattr(copied.mongo_l4, "measure", lambda runs, say: [replace(copied.mongo_l4.LOST, runs=(0, 0, 1))])
    assert call(copied, monkeypatch, "--headline", "--only", "mongo_l4") == 1
    readme, _ = pages(copied)
    assert "Acknowledged writes were lost" in readme and "No acknowledged write was lost" not in readme


def test_without_an_agent_its_figures_are_named_and_stay(copied, monkeypatch, capsys):
    """A missing agent is no failure, and no old figure passes for a new one."""
    monkeypatch.delenv("OSVC2_AGENT", raising=False)
    monkeypatch.setattr(copied.agent_drbd, "missing", tuple)
    committed = pages(copied)
    assert call(copied, monkeypatch, "--headline", "--only", "agent_drbd") == 0
    said = capsys.readouterr().err
    assert "OSVC2_AGENT not set" in said and "NOT MEASURED: agent_drbd: agent 2.1, DRBD: from the power cut" in said
    assert pages(copied) == committed and json.loads(copied.REPORT.read_text()) == {}


def test_what_cannot_be_measured_is_a_failure(tmp_path):
    """Without the servers the bench says which is missing and fails; it does not pass for want of figures."""
    done = bench("--only", "planned_handover", "--runs", "1", "--output", str(tmp_path / "bench.json"), PATH=str(tmp_path))
    assert done.returncode == 1
    assert "NOT MEASURED" in done.stderr and "haproxy: not found" in done.stderr
    assert json.loads((tmp_path / "bench.json").read_text()) == {}


def test_two_outages_are_not_one_long_one(run):
    """A client that could write in between was cut off twice; short waits do not count."""
    assert importlib.import_module("stage").outages_over(writes_at(0.0, 0.4, 1.0, 1.1, 2.0), 0.5) == 2


def test_a_planned_move_lasts_from_its_command_to_the_end_of_the_wait(run):
    """Neither the old server's last writes end it, nor does a longer wait before or after the command."""
    until_moved = importlib.import_module("stage").until_moved
    ledger = writes_at(0.0, 5.0, 5.1, 5.2, 5.3, 6.0, 6.1, 6.2, 9.0)
    assert until_moved(ledger, 5.05, 6.05) == pytest.approx(0.96)
    with pytest.raises(ApplyError, match="no write was acknowledged after the move"):
        until_moved(writes_at(5.0, 5.1, 5.2), 5.05, 6.05)


def writes_at(*moments: float) -> Ledger:
    """A client whose writes began at these moments, and were acknowledged after 0.01 s."""
    return Ledger.of("c", [Op(number, at, 0.01, Outcome.OK) for number, at in enumerate(moments)])
