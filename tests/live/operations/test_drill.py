"""`osvc-ha drill` and `osvc-ha timeline` on real groups. Faults of a node need an agent: tests/agents/test_drills.py."""

import html
import json
import re
import shutil
import sys

import pytest

from osvc_ha.admin.drill.ledger import Ledger, Op, Outcome
from osvc_ha.admin.drill.timeline import Event
from osvc_ha.admin.drill.verdict import Verdict, count_rates
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from osvc_ha.plugins.drills import SCRATCH

pytestmark = pytest.mark.timeout(400)
# Chromium's window has a least width, and a frame has none.
FRAME = """<iframe width="%d" height="2000" srcdoc="%s" onload="
const page = this.contentDocument, width = page.documentElement.clientWidth;
const boxes = name => [...page.querySelectorAll(name)].map(one => one.getBoundingClientRect());
document.title = JSON.stringify({
  overflow: page.documentElement.scrollWidth > width, foreign: page.querySelectorAll('[src], [href], script').length,
  curves: boxes('polyline').filter(box => box.width > width / 2 && box.height > 100).length,
  unreadable: boxes('text').filter(box => box.height < 11 || box.left < 0 || box.right > width).length})"></iframe>"""


def begin(lab, fault, *more):
    argv = [*lab.program("n3"), "drill", lab.path, "--yes", "--fault", fault, "--format=json", lab.via(), *more, *lab.source("n3")]
    return lab.run.start(f"drill {fault}", argv)


def reach(drill, words):
    drill.await_ready(lambda: words in drill.log.read_text(), 120)


def verdict_of(drill):
    assert drill.wait(200), drill.words()
    return json.loads(re.search(r"^\{.*", drill.log.read_text(), re.M | re.S)[0])


def test_a_killed_redis_master_is_measured_and_told(redis):
    """Nothing happens without a yes, and no second drill begins while a member is missing."""
    redis.bring_up("n1")
    redis.start_member_watch("n1")
    redis.await_followed()
    assert "no failover" in redis.must("n2", f"timeline {redis.path}", redis.via())
    assert redis.cli("n2", f"drill {redis.path} --fault kill", redis.via()).code == 130
    assert "nothing was changed" in redis.must("n2", f"drill {redis.path} --fault kill --yes --dry-run", redis.via())
    redis.await_settled()
    drill = begin(redis, "kill", f"--html={redis.run.directory}/page.html")
    reach(drill, "may end now")
    assert "is degraded" in redis.cli("n2", f"drill {redis.path} --yes", redis.via()).err
    redis.start("n1")
    verdict = verdict_of(drill)
    # Redis acknowledges before it replicates.
    assert verdict["lost"] <= 1 and not verdict["lacks"] and verdict["leaders"] == ["n1", redis.await_master("n1")]
    assert {"noticed", "asked", "promoted", "proxy moved"} == set(verdict["stages"]) and verdict["outage"]["writer"] > 0.05
    assert "proxy moved" in (redis.run.directory / "page.html").read_text() and not redis.at(verdict["leaders"][1]).keys()
    via = redis.via()
    (redis.directory("n3") / "osvc-ha").unlink()
    assert re.search(
        "n1 +noticed .* has ended.* asked .* proxy moved .*logs of n3 are missing", redis.must("n2", f"timeline {redis.path}", via), re.S
    )


def test_lost_writes_fail_a_drill_and_a_killed_drill_leaves_nothing(redis):
    """A second drill beside the first is refused."""
    redis.bring_up("n1")
    drill, master = begin(redis, "manual"), redis.at("n1")
    reach(drill, "you make the fault")
    assert "another drill runs" in redis.cli("n2", f"drill {redis.path} --yes --fault manual", redis.via()).err
    master.pipeline().lpop(SCRATCH, 5).rpush(SCRATCH, 0).client_pause(1500, all=False).execute()
    verdict = verdict_of(drill)
    assert (drill.returncode, verdict["lost"]) == (1, 5) and verdict["stale_reads"] and verdict["outage"]["writer"] > 1.4

    drill = begin(redis, "pause")
    reach(drill, "SIGSTOP")
    wait_until("n1 is paused", lambda: not redis.role("n1"), 30)
    drill.kill()
    wait_until("n1 answers, and has no key", lambda: redis.role("n1") and not master.keys(), 60)


@pytest.mark.long
def test_a_clock_jump_and_an_unwritable_page_spoil_no_verdict(redis):
    """An hour passes at the fault, and the page cannot be written. A fault of the whole machine is refused with a snapshot."""
    redis.bring_up("n1")
    redis.await_whole()
    assert "without --snapshot" in redis.cli("n2", f"drill {redis.path} --fault haproxy --yes").err
    assert "does not run there" in redis.cli("n2", f"drill {redis.path} --on n9 --yes").err
    via, full, jumped = redis.via(), "/proc/page.html", redis.run.directory / "jumped"
    clock = f"import os, runpy, time; real = time.time; time.time = lambda: real() + 3600 * os.path.exists('{jumped}')"
    argv = [sys.executable, "-c", f"{clock}; runpy.run_module('osvc_ha.cli', run_name='__main__')", "drill", redis.path, "--yes"]
    drill = redis.run.start("drill", [*argv, via, "--html", full, *redis.source("n2")])
    reach(drill, "stops the instance")
    jumped.touch()
    assert drill.wait(200) and not redis.at(redis.await_master()).keys()
    assert re.search(r"passed.*writer +\d\d?\.\d\d s.*jumped by \+3600 s.*page.html: cannot be written", drill.log.read_text(), re.S)


@pytest.mark.long
def test_a_paused_mongo_primary_loses_nothing(mongo):
    """The election is found in mongod's log."""
    mongo.start(*mongo.nodes)
    mongo.await_complete()
    mongo.finish([mongo.driver(node, "haproxy", "start") for node in mongo.nodes])
    verdict = verdict_of(begin(mongo, "pause"))
    assert verdict["lost"] == 0 and verdict["outage"]["writer"] > 1 and verdict["stages"]["noticed"] < verdict["stages"]["promoted"]


@pytest.mark.skipif(not shutil.which("chromium"), reason="apt-get install chromium")
@pytest.mark.parametrize("width", [340, 1280])
def test_the_page_fits_a_phone_and_a_desktop(width, tmp_path):
    """It loads nothing, whatever a log holds."""
    points = count_rates(
        Ledger.of("writer", (Op(number, number / 100, 0.001, Outcome.OK) for number in range(900) if number // 100 != 2)), 2
    )
    events = [Event(0.1, "n1", "noticed", "<script></script>" + "long" * 80), Event(6.9, "n2", "proxy moved", "")]
    page = Verdict(
        "prod/svc/a", "kill", ("n1", "n2"), {"writer": 1}, 800, 0, 0, "", events, {"writer": points, "reader": points}, []
    ).page()
    (tmp_path / "frame.html").write_text(FRAME % (width, html.escape(page)))
    options = (
        "--headless",
        "--no-sandbox",
        "--disable-dev-shm-usage",
        "--host-resolver-rules=MAP * ~NOTFOUND",
        f"--user-data-dir={tmp_path}",
    )
    shown = Host().run(["chromium", *options, "--dump-dom", f"file://{tmp_path}/frame.html"], 200).out
    assert json.loads(re.search("<title>(.*?)<", shown)[1]) == {"overflow": False, "foreign": 0, "curves": 2, "unreadable": 0}
