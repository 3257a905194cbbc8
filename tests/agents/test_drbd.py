"""Real DRBD under a real agent: the templates volume-drbd.conf and postgres-drbd.conf, from create to the loss of a node."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from osvc_ha.lab.uml.drbd import stand_down
from tests.support.clusters.agent_lab import Agent
from tests.support.clusters.uml_agents import AgentLab
from tests.support.clusters.uml_service import PASSIVE, Service
from tests.support.nodes.uml_contract import assert_kept
from tests.support.runner.levels import why_not

pytestmark = pytest.mark.timeout(1800)

SQL = "runuser -u postgres -- psql -qAtX -h /var/run/postgresql -c"
# A node of this lab takes seconds for each call of om. tests/drbd/long/test_conformance.py has more cases, without an agent.
CONTRACT = ("start_twice",)
INSERT = f'i=1; while {SQL} "insert into t values ($i)" >/dev/null; do echo $i >>/ctl/committed; i=$((i+1)); done'


@pytest.fixture(scope="module")
def cluster(agent: Agent, bench) -> Iterator[AgentLab]:
    """n1, n2 and n3 under each agent that is here, with quorum; osvc_ha is installed and nothing made of it."""
    if why_not("drbd"):
        pytest.skip(why_not("drbd"))
    bench.clear()
    with AgentLab(agent) as lab:
        lab.make()
        yield lab


@pytest.fixture(scope="module")
def files(cluster: AgentLab) -> Iterator[Service]:
    """volume-drbd.conf, made and provisioned."""
    service = Service(cluster, "prod/svc/files", "volume-drbd")
    service.create()
    service.provision()
    yield service


@pytest.mark.only_on("3")
def test_provisioned_it_is_mounted_on_one_node_and_stands_by_on_the_other(files: Service) -> None:
    """create and provision alone: Primary with a file system here, connected Secondary there, and all nodes are told the same."""
    files.await_good()
    assert (files.drbd("n1", "role"), files.drbd("n2", "role")) == ("Primary/Secondary", "Secondary/Primary")
    assert [files.mounted(name) for name in files.lab.names] == [True, False, False]
    for name in files.lab.names:
        told = {node: one.avail for node, one in files.lab.instances(name, files.path).items()}
        assert told == {"n1": "up", "n2": PASSIVE}, name
    assert files.lab.nodes["n3"].run("ls /etc/drbd.d/*.res").code != 0


@pytest.mark.only_on("3")
def test_a_writer_that_is_cut_off_stands_still_until_it_is_healed(files: Service) -> None:
    """The cut-off Primary acknowledges nothing, the majority goes on; healed as docs/operations-drbd.md says, nothing is lost."""
    lab, first = files.lab, files.lab.nodes["n1"]
    files.await_good()
    # A frozen node does not crash itself when it has lost its quorum: that would end the stand-still at once.
    lab.order("n1", "freeze_node")
    lab.until("frozen", lambda: (told := lab.told("n3")) is not None and told.nodes["n1"].frozen, bool, 60)
    files.write("n1", first=1_000_000)
    lab.cut("n1")
    files.await_placed("n2", other="")
    stuck = files.acknowledged("n1")
    assert stuck - files.held("n2") == frozenset()
    assert "suspended:fencing" in first.must(f"drbdsetup status {files.res}")
    evidence = f"tail -1 /run/osvc_ha/drbd/{files.res}.fence.log"
    lab.until("the handler gave up on n1", lambda: first.run(evidence).out, lambda found: '"code": 1' in str(found), 60)
    assert '"code": 7' in lab.nodes["n2"].must(evidence)
    assert files.acknowledged("n1") == stuck
    files.write("n2", first=2_000_000)
    files.stop_writing("n2")
    lab.heal()
    res = files.res
    stand_down(first, res, files.mount)
    first.must(f"drbdadm up {res}")
    lab.nodes["n2"].must(f"[ $(drbdadm cstate {res}) != StandAlone ] || drbdadm connect {res}")
    files.await_good()
    lab.await_whole()
    # The agent looks every ten minutes by itself, and holds its instance for up until then.
    lab.order("n1", "look", path=files.path)
    lab.order("n1", "thaw_node")
    files.await_placed("n2")
    assert (stuck | files.acknowledged("n2")) - files.held("n2") == frozenset()


@pytest.mark.only_on("3")
def test_the_contract_of_the_driver_is_kept_inside_the_agent(cluster: AgentLab) -> None:
    """`osvc-ha conformance drbd --agent` on a node: a throwaway service of the agent's, and nothing of it is left."""
    assert_kept(cluster.nodes["n1"], CONTRACT, 1200, "--agent")


def test_postgres_keeps_what_was_committed(cluster: AgentLab) -> None:
    """Provisioning makes the database; a row is there after a switch, and each committed one after the node's death."""
    before = Service(cluster, "prod/svc/files", "volume-drbd")
    if before.told():
        before.purge()
    service = Service(cluster, "prod/svc/pg", "postgres-drbd")
    service.create()
    service.provision()
    service.await_good()
    first, second = cluster.nodes["n1"], cluster.nodes["n2"]
    first.must(f"{SQL} 'create table t (i int primary key)' && {SQL} 'insert into t values (0)'")
    service.order("switch")
    service.await_placed("n2")
    assert second.must(f"{SQL} 'select i from t'") == "0"
    committed = second.shared / "committed"
    (second.shared / "insert.sh").write_text(INSERT)
    second.must("setsid sh /ctl/insert.sh >/ctl/insert.log 2>&1 &")
    cluster.until("commits", lambda: committed.exists() and len(committed.read_text().split()) > 20, bool, 120)
    second.kill()
    service.await_placed("n1", other="")
    told = set(committed.read_text().split())
    assert told - set(first.must(f"{SQL} 'select i from t'").split()) == set()
    cluster.boot("n2")
    service.await_placed("n1")
    service.await_good()
