"""A scene of the demo fails for what happened, never for how long it took."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from osvc_ha.admin.drill.ledger import Summary
from osvc_ha.lab import cli, drbd_scenes, mongo_scenes, patroni_scenes, scenes
from osvc_ha.lab.events import Logs
from osvc_ha.lab.scenes import UNNOTICED, Limits, judge, one_leader
from osvc_ha.planner.errors import ApplyError

CALM = Summary(1, None, 0.02, 0.01, 0, 100, 0, 0, 0, {"ok": 100})
FOLLOWER, MONGOD, SENTINEL = "7-n1-watch-mongo.log", "n2/mongo/mongod.log", "n2/redis/sentinel/sentinel.log"
# As followers, drivers and servers write them.
ASKED = "INFO mongo: process 4572 has ended; elect demo: demo has lost its primary: n2 is asked to stand for election, or else n3 (0.35 s)"
UNASKED = "INFO mongo: process 4572 has ended; nothing is asked; nobody is asked to replace the primary of demo: n2 is 12 s behind (0.05 s)"
STEP_UP = '{"c":"ELECTION","msg":"Starting an election due to step up request"}'
TIME_OUT = '{"c":"ELECTION","msg":"Starting an election, since we\'ve seen no PRIMARY in election timeout period"}'


def write(directory, lines):
    for name, line in lines.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        with open(directory / name, "a") as log:
            log.write(f"{line}\n")


def verdict(directory, way, lines, seen=CALM):
    logs = Logs(directory, way)
    write(directory, lines)
    return judge("scene", Limits(outage=2.0), seen, found=logs.findings(0.0))


def test_a_slow_takeover_passes_with_a_remark(tmp_path):
    """The follower asked, so the seconds are the machine's."""
    result = verdict(tmp_path, mongo_scenes.TAKEOVER, {FOLLOWER: ASKED, MONGOD: STEP_UP}, replace(CALM, outage_persistent=2.33, failed=2))
    assert result.passed and result.events == ("the follower asked for an election", "a member stood for election on request")
    assert result.remarks == ("a writer waited 2.33 s (usual: up to 2 s)", "errors of a writer: 2 (usual: up to 0)")


def test_a_follower_that_did_not_ask_fails_a_quick_scene(tmp_path):
    """The verdict quotes the follower's reason. What an earlier scene has logged does not count."""
    write(tmp_path, {FOLLOWER: ASKED, MONGOD: STEP_UP})
    result = verdict(tmp_path, mongo_scenes.TAKEOVER, {FOLLOWER: UNASKED, MONGOD: TIME_OUT})
    assert not result.passed and result.events == ()
    assert "no log shows that the follower asked for an election" in result.why and "n2 is 12 s behind" in result.why


@pytest.mark.parametrize("module", [scenes, mongo_scenes, patroni_scenes], ids=["redis", "mongo", "patroni"])
def test_a_failover_after_a_time_out_is_no_handover(tmp_path, module):
    """There is a new leader, but the old one has not handed over."""
    promoted = {"n2/pg/patroni.log": "INFO: promoted self to leader by acquiring session lock", SENTINEL: "+promoted-slave slave"}
    assert not verdict(tmp_path, module.HANDOVER, {**promoted, MONGOD: TIME_OUT}).passed


def test_a_failover_fails_a_scene_that_has_none(tmp_path):
    """Even if no client has noticed."""
    assert verdict(tmp_path, scenes.NO_FAILOVER, {SENTINEL: "+sdown slave"}).passed
    assert verdict(tmp_path, scenes.NO_FAILOVER, {SENTINEL: "+promoted-slave slave"}).why == "not intended: a Sentinel promoted a replica"


def test_a_lost_write_fails_any_scene():
    """However quick the scene was."""
    result = judge("scene", Limits(), replace(CALM, lost=3))
    assert (result.passed, result.why) == (False, "3 acknowledged writes are lost")


def test_a_failed_write_fails_a_calm_scene_unless_the_machine_stalled():
    """A stalled machine also fails HAProxy's checks."""
    refused = replace(CALM, failed=1, outcomes={"ok": 99, "reset": 1})
    assert not judge("calm", UNNOTICED, refused).passed
    for stalled in (replace(refused, stall=0.6), replace(refused, outcomes={"ok": 99, "timeout": 1})):
        assert judge("calm", UNNOTICED, stalled).passed and judge("calm", UNNOTICED, stalled).remarks


def test_two_leaders_fail_a_scene_when_both_stay():
    """A replaced leader may need a moment to hear of its successor."""
    assert one_leader(SimpleNamespace(leaders=iter([["n1", "n2"], ["n2"]]).__next__)).faults == ()
    assert one_leader(SimpleNamespace(leaders=lambda: ["n1", "n2"]), 0.0).faults == ("more than one leader: n1 and n2",)


@pytest.mark.parametrize(
    ("lost", "wrote_on", "roles", "why"),
    [
        (0, 0, "Primary/Secondary", ""),
        (2, 0, "Primary/Secondary", "2 acknowledged writes are lost"),
        (0, 1, "Primary/Secondary", "two writers"),
        (0, 0, "Primary/Primary", "are Primary/Primary"),
    ],
)
def test_a_drbd_scene_is_judged_by_its_writes_and_roles(lost, wrote_on, roles, why):
    """A long outage is a remark there, too."""
    result = drbd_scenes.judge(drbd_scenes.DRBD_SCENES[0], 99.0, 100, lost, wrote_on, roles)
    assert result.passed == (not why) and why in result.why and "waited 99.00 s" in result.remarks[0]


@pytest.mark.parametrize(("lost", "code"), [(0, 0), (1, 1)])
def test_the_exit_code_follows_the_verdicts(monkeypatch, lost, code):
    """A slow scene ends with 0, and an unsafe one with 1."""
    seen = replace(CALM, outage_persistent=9.0, lost=lost)
    monkeypatch.setattr(cli, "_play_processes", lambda show: show.run([(1, scenes.SCENES[0])], lambda *_: judge("calm", Limits(), seen)))
    done = CliRunner().invoke(cli.command)
    assert done.exit_code == code and "remark: a writer waited 9.00 s" in done.output


def test_an_error_does_not_take_the_table_with_it(monkeypatch):
    """The scenes before the error are shown, and nothing says that the demo passed."""

    def play(show):
        show.run([(1, scenes.SCENES[0])], lambda *_: judge("calm", Limits(), CALM))
        raise ApplyError("timed out")

    monkeypatch.setattr(cli, "_play_processes", play)
    done = CliRunner().invoke(cli.command)
    assert isinstance(done.exception, ApplyError) and " 1  calm " in done.output and "Passed" not in done.output
