"""The last release sets up a cluster and imports Gitea. Its nodes are then upgraded one by one, while a user commits."""

import itertools
import json
import re
import threading
from contextlib import contextmanager, suppress

import pytest

from tests.support.calls.pasted import NODES, lines
from tests.support.clusters.boot_lab import BootLab
from tests.support.inputs.released import PREVIOUS_RELEASE
from tests.support.sites.gitea_site import USER, encode
from tests.support.sites.journey import MOVE, attempt, await_copies, begin, tell, why_not

pytestmark = [pytest.mark.timeout(1800), pytest.mark.only_on("3")]
GITEA = "gitea/svc/server"
SCHEDULE, BACKUP, LIST, *_ = lines("second-day", "Backups")
CONTAINERS = "docker ps --quiet | xargs -r docker inspect --format '{{.Name}} {{.State.StartedAt}}' | sort"


def run(lab, line, node="n1"):
    done = attempt(lab, line, node)
    assert done.code == 0
    return done.out


def import_gitea(lab):
    begin(lab)
    for line in (MOVE, SCHEDULE):
        run(lab, line)
    lab.wait("a backup, which the scheduled one may keep out", lambda: attempt(lab, BACKUP, "n1").code == 0)
    lab.backup = max(re.findall(r"\d+T\d+Z", run(lab, LIST)))
    lab.committed = []


@pytest.fixture
def lab(agent, bench):
    if why := why_not():
        pytest.skip(why)
    return bench.take("upgrade", lambda: BootLab(agent, "13", release=PREVIOUS_RELEASE), import_gitea)


@contextmanager
def committing(lab):
    """Add a file through each node in turn. lab.committed gets those that Gitea confirms."""
    over = threading.Event()

    def commit():
        for number, node in enumerate(itertools.cycle(NODES)):
            if over.wait(1.0):
                return
            name = f"during-{number}"
            with suppress(AssertionError):
                lab.user.call(node, f"/repos/{USER}/notes/contents/{name}", content=encode(name))
                lab.committed.append(name)

    thread = threading.Thread(target=commit)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


def await_commits(lab):
    due = len(lab.committed) + len(NODES)
    lab.wait("further commits", lambda: len(lab.committed) >= due)


def list_files(lab, node):
    status, body = lab.user.ask(node, "GET", f"/{USER}/notes/tree-list/branch/main")
    assert status == 200, body
    return set(json.loads(body))


def read_revision(lab):
    return lab.status("n2", "gitea")[1].get("revisions", {}).get("gitea", {}).get("revision")


def list_store_containers(lab):
    return [line for node in NODES for line in lab.shell(node, CONTAINERS).splitlines() if re.match(r"/osvc_ha.gitea.(db|redis)", line)]


def assert_nothing_is_lost(lab, *nodes):
    lab.user.assert_reads_all(*nodes)
    for node in nodes:
        assert set(lab.committed) - list_files(lab, node) == set()


def test_the_nodes_are_upgraded_one_by_one_while_a_user_commits(lab):
    """No container restarts. Meanwhile the folder reaches both standbys, whichever release they have."""
    before = {node: lab.shell(node, CONTAINERS) for node in NODES}
    (home,) = lab.cluster("n1").object(GITEA).placed()
    first, last = lab.others(home)
    with committing(lab), lab.user.watching(last) as gaps:
        for node in (first, home, last):
            await_commits(lab)
            lab.update_clone(node)
            tell(lab.follow("upgrade", "osvc_ha", node))
            await_commits(lab)
            await_copies(lab, home)
            for asked in NODES:
                assert "Traceback" not in attempt(lab, "osvc-ha status", asked).out
    tell(f"{len(lab.committed)} commits; Gitea was away for {sum(end - start for start, end in gaps):.1f} s")
    lab.wait("the first revision", lambda: read_revision(lab) == 2)
    assert {node: lab.shell(node, CONTAINERS) for node in NODES} == before
    assert_nothing_is_lost(lab, *NODES)


def test_the_first_update_leaves_the_stores_running(lab):
    """It is typed on a node without the project's directory. The next one finds nothing to do."""
    before = list_store_containers(lab)
    assert len(before) >= 2 * len(NODES)
    run(lab, "osvc-ha update gitea --yes", "n2")
    lab.wait("Gitea", lambda: all(map(lab.user.is_served, NODES)))
    assert_nothing_is_lost(lab, *NODES)
    assert list_store_containers(lab) == before
    assert "no container of gitea has changed" in run(lab, "osvc-ha update gitea --yes")
    assert attempt(lab, "docker compose up --detach").code != 0


def test_the_backup_of_the_last_release_restores(lab):
    """It is from before the first of the commits."""
    run(lab, f"osvc-ha restore gitea --backup {lab.backup} --yes")
    lab.wait("Gitea", lambda: all(map(lab.user.is_served, NODES)))
    lab.user.assert_reads_all(*NODES)
    assert not list_files(lab, "n2") & set(lab.committed)
    lab.await_serving()
