"""What the journeys share: Gitea under Compose on nodes that boot, with its import prepared by the manual's commands."""

import json
import os
import time
from contextlib import contextmanager
from pathlib import Path

from osvc_ha.lab.mongo_program import find_mongod, why_no_mongod
from tests.support.calls.pasted import NODES, blocks, lines
from tests.support.clusters.bare_lab import BareLab, name_logins
from tests.support.nodes import boot_image
from tests.support.sites import gitea_site
from tests.support.sites.gitea_site import HOME, NAME

*PREPARE, TRIAL, MOVE = lines("compose", "Step by step")
STARTS = "docker inspect --format {{.State.StartedAt}} $(docker ps --quiet)"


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
    prepare_import(lab)


def make_bare_lab(agent):
    return BareLab(agent, "13", {"/opt/mongodb": str(Path(find_mongod()).resolve().parents[1])})


def begin_with_init(lab):
    """n1 serves Gitea already, and has its name. `init` must not disturb it."""
    lab.start()
    lab.install_own("n1", "docker.io docker-cli docker-compose apparmor iptables git curl postgresql-17 redis-server busybox-static")
    lab.install_own("n2", "busybox-static")
    lab.user = gitea_site.set_up(lab, "n1")
    label, _, zone = NAME.partition(".")
    domain = lab.serve_domain(zone, f"{label} A {lab.machines.addresses['n1']}\n")
    before = lab.shell("n1", STARTS)
    with lab.user.watching("n1") as gaps:
        lab.run_on_laptop(f"osvc-ha init {name_logins(*NODES)} {domain} --yes")
    tell(f"during init Gitea was away for {sum(end - start for start, end in gaps):.1f} s")
    assert lab.shell("n1", STARTS) == before
    prepare_import(lab)


def prepare_import(lab):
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
