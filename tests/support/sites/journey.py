"""What the journeys share: Gitea under Compose on nodes that boot, with its import prepared by the manual's commands."""

import json
import os
import time
from contextlib import contextmanager

from osvc_ha.lab.mongo_program import why_no_mongod
from tests.support.calls.pasted import NODES, blocks, lines
from tests.support.nodes import boot_image
from tests.support.sites import gitea_site
from tests.support.sites.gitea_site import HOME

*PREPARE, TRIAL, MOVE = lines("compose", "Step by step")


def why_not():
    return boot_image.why_not() or why_no_mongod() or gitea_site.why_not()


def tell(text):
    print(f"\n{time.strftime('%X')}, load {os.getloadavg()[0]:.0f}: {text}", flush=True)


def measure_own_times(lab):
    """What Gitea's stop and start cost a client under Compose."""
    with lab.user.watching("n1") as gaps:
        lab.shell("n1", "docker stop gitea")
        stopped = time.time()
        lab.shell("n1", "docker start gitea")
        lab.wait("Gitea", lambda: lab.user.is_served("n1"))
    lab.own_restart, lab.own_start = gaps[-1][1] - gaps[0][0], gaps[-1][1] - stopped
    tell(f"under Compose a restart takes {lab.own_restart:.1f} s, and {lab.own_start:.1f} s of them are the start")


def begin(lab):
    lab.start()
    lab.paste(blocks(lab.agent.version), "4. For a Compose project")
    lab.user = gitea_site.set_up(lab, "n1")
    for node in NODES:
        lab.shell(node, "dpkg --purge $(dpkg-query -Wf '${Package} ' 'postgresql*' 'redis*') && ! command -v psql redis-server")
    measure_own_times(lab)
    for line in PREPARE:
        # WordPress shows the snapshots that `auto` would choose here.
        done = attempt(lab, line.replace("--replicate auto", "--replicate copies"))
        assert done.code == 0, done.out
        lab.user.assert_reads_all("n1")


def attempt(lab, line, node="n1"):
    done = lab.machines.run(node, ["sh", "-c", f"cd {HOME} 2>/dev/null; exec 2>&1; {line}"], 900)
    tell(f"{line}: exit code {done.code}\n{done.out}")
    return done


def await_copies(lab, node, folder="gitea.server"):
    """Wait until both standbys have what the folder has now."""
    now = time.monotonic()
    reports = list(lab.file(node, f"/run/osvc_ha/folders/{folder}").glob("*.report"))
    assert reports, f"{node} sends no {folder}"
    lab.wait("current copies", lambda: all((json.loads(report.read_text())["current"] or 0) > now for report in reports))


@contextmanager
def damaged(lab, node, damage, repair):
    lab.shell(node, damage)
    try:
        yield
    finally:
        lab.shell(node, repair)
