"""Updates, backups and messages.

Two small web servers are imported on nodes that boot. One has a folder by snapshots. During an update, 100 requests a second go through
all nodes. An outage lasts from the first failed request to the last. Its baseline is `docker compose up -d` of the same change, before
the import. For the backups the folder gets 2 GB of random files, and later one more megabyte. The bare tools do the same work: restic
saves to one node by SFTP, copies to a second one, and prunes both. The first backup and the power cut run once. The nodes' disks
take 16 GB of memory.
"""

from __future__ import annotations

import json
import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import replace

from agent_stage import Agent, agents

# isort: split
from stage import Say

from osvc_ha.lab.report import Case
from osvc_ha.planner.errors import ApplyError
from tests.support.calls.pasted import NODES, blocks
from tests.support.clusters.boot_lab import BootLab
from tests.support.nodes import boot_image
from tests.support.sites import small_site
from tests.support.sites.journey import MOVE, PREPARE
from tests.support.sites.small_site import FILES, FRONT, HOME, choose_version, list_failures, measure_gap, read_page, receiving, requesting

LEAST_RUNS = 3
KINDS = {
    "twin": ("update without a folder: failed requests", "requests", 0, 0),
    "sick": ("update to an image that never serves: failed requests", "requests", 0, 0),
    "update": ("update with a folder: outage beyond that of Compose", "s", 5.0, None),
    "rollback": ("rollback with a folder: outage beyond that of Compose", "s", 5.0, None),
    "undone": ("with a folder, an image that never serves: outage until the old one is back", "s", None, None),
    "first": ("first backup of 2 GB, against the bare tools", "s", 1.5, None),
    "next": ("next backup, against the bare tools", "s", 1.5, None),
    "pause": ("pause of the application for a backup", "s", None, 1.0),
    "told": ("power cut: until the message", "s", None, 30.0),
    "messages": ("power cut and return: messages beyond one for each", "messages", 0, 0),
}
CASES = {
    (version, key): Case(f"agent {version}, {name}", unit, (), *limits)
    for version in ("2.1", "3")
    for key, (name, unit, *limits) in KINDS.items()
}
FIGURES = tuple(CASES.values())
BARE = "/var/backups/bare"
RESTIC = "export RESTIC_PASSWORD=bench RESTIC_FROM_PASSWORD=bench; "
Runs = dict[str, list[float]]


def measure(runs: int, say: Say) -> list[Case]:
    """One cluster for each agent."""
    if why := boot_image.why_not():
        say(f"{why}: not measured")
        return []
    found = {agent.version: _measure_agent(agent, runs, say) for agent in agents(say)}
    return [
        replace(CASES[version, key], runs=tuple(own[key]), baseline=tuple(own[f"bare {key}"]))
        for version, own in found.items()
        for key in KINDS
    ]


def _measure_agent(agent: Agent, runs: int, say: Say) -> Runs:
    lab, found = BootLab(agent, "13"), defaultdict(list)
    try:
        lab.start()
        lab.paste(blocks(agent.version), "4. For a Compose project")
        for part in (measure_updates, measure_backups, measure_messages):
            part(lab, runs, found)
            say(f"agent {agent.version}: {dict(found)}")
        return found
    except AssertionError as error:
        raise ApplyError(str(error)) from error
    finally:
        lab.close()


def _run(lab: BootLab, line: str, code: int = 0, node: str = "n1") -> str:
    done = lab.machines.run(node, ["sh", "-c", f"cd {HOME} 2>/dev/null; {line}"], 900)
    assert done.code == code, f"{line}: {done}"
    return done.out


def _watch(lab: BootLab, line: str, port: int, version: str, code: int = 0, nodes: Sequence[str] = NODES) -> list[tuple[float, str]]:
    """Return the answers from before a command until that version serves."""
    with requesting(lab, nodes, (port,)) as answers:
        _run(lab, line, code)
        lab.wait(f"version {version}", lambda: {read_page(lab, node, port) for node in nodes} == {version})
    return answers


def measure_updates(lab: BootLab, runs: int, found: Runs) -> None:
    """Begin under Compose, and import the project."""
    small_site.set_up(lab)
    _watch(lab, "docker compose up -d", FILES, "1", nodes=["n1"])
    own = []
    for version in "21" * runs:
        choose_version(lab, "files", version)
        own.append(measure_gap(_watch(lab, "docker compose up -d", FILES, version, nodes=["n1"])))
    compose = sorted(own)[len(own) // 2]
    _run(lab, f"{PREPARE[0]} && {PREPARE[1]} && {MOVE}")
    lab.await_serving()
    update, rollback = "osvc-ha update site --yes", "osvc-ha rollback site --yes"
    for _ in range(runs):
        choose_version(lab, "front", "2")
        found["twin"] += (len(list_failures(_watch(lab, line, FRONT, version))) for line, version in ((update, "2"), (rollback, "1")))
        choose_version(lab, "front", "sick")
        found["sick"].append(len(list_failures(_watch(lab, update, FRONT, "1", 5))))
        choose_version(lab, "front", "1")
        choose_version(lab, "files", "2")
        found["update"].append(measure_gap(_watch(lab, update, FILES, "2")) - compose)
        found["rollback"].append(measure_gap(_watch(lab, rollback, FILES, "1")) - compose)
        choose_version(lab, "files", "sick")
        found["undone"].append(measure_gap(_watch(lab, update, FILES, "1", 5)))
        choose_version(lab, "files", "1")


def _time(work: Callable[[], object]) -> float:
    began = time.monotonic()
    work()
    return time.monotonic() - began


def measure_backups(lab: BootLab, runs: int, found: Runs) -> None:
    """The bare tools come first, and their repositories are deleted, because the disks are in memory."""
    (node,) = lab.cluster("n1").object("site/svc/files").placed()
    folder = lab.shell(node, "readlink -f $(docker inspect -f '{{range .Mounts}}{{.Source}} {{end}}' site.files) | grep /live/").strip()
    first, second = (f"-r sftp:{name}:{BARE} -o sftp.args=-i/root/.ssh/opensvc" for name in ("n2", "n3"))
    lab.shell(node, f"cd {folder} && for n in $(seq 200); do head -c 10M /dev/urandom >$n; done")
    lab.wait("the standbys", lambda: all(_has_all_files(lab, name) for name in lab.others(node)))

    def change() -> None:
        lab.shell(node, f"head -c 1M /dev/urandom >{folder}/changed")

    def run_bare_tools() -> None:
        _run(lab, f"{RESTIC}restic -q {first} backup {folder}", node=node)
        _run(lab, f"{RESTIC}restic -q {second} copy --from-repo {BARE}", node="n2")
        _run(lab, f"{RESTIC}restic -q {first} forget --keep-last 1 --prune && restic -q {second} forget --keep-last 1 --prune")

    def back_up() -> None:
        found["pause"].append(json.loads(_run(lab, "osvc-ha backup site --format=json"))["paused"])

    _run(lab, f"{RESTIC}restic -r {BARE} init && restic {second} init --from-repo {BARE} --copy-chunker-params", node="n2")
    _run(lab, "osvc-ha backup site --keep 1")
    for kind, work in (("bare ", run_bare_tools), ("", back_up)):
        found[f"{kind}first"].append(_time(work))
        for _ in range(runs):
            change()
            found[f"{kind}next"].append(_time(work))
        for name in NODES:
            lab.shell(name, f"rm -rf {BARE}")


def _has_all_files(lab: BootLab, node: str) -> bool:
    return bool(lab.shell(node, "find /var/lib/osvc_ha/folders -name 200 -size 10M -print -quit 2>/dev/null; true").strip())


def measure_messages(lab: BootLab, runs: int, found: Runs) -> None:
    """n1 is the first in the line of senders. A second sender would repeat a message within 45 s."""
    with receiving(lab) as (url, messages):
        _run(lab, f"echo {url} | osvc-ha alerts --to - --yes")
        # A node process sends nothing in its first 20 s with a URL.
        time.sleep(35)
        began = time.time()
        lab.cut_power("n1")
        lab.wait("the message", lambda: bool(messages))
        found["told"].append(messages[0][0] - began)
        lab.boot("n1")
        lab.wait("the second message", lambda: any("is back" in text for _, text in messages))
        time.sleep(100)
        found["messages"].append(len(messages) - 2)
