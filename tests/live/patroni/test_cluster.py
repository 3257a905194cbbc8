"""Real etcd, Patroni and PgBouncer."""

import json
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from osvc_ha.lab.patroni_lab import ETCD
from osvc_ha.lab.processes import wait_until
from osvc_ha.lab.scenes import run_under
from osvc_ha.machine.http_api import Api
from osvc_ha.machine.psql import Login
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.values import Tls

pytestmark = pytest.mark.timeout(600)


def test_etcd_keeps_its_keys_when_members_lose_their_data(lab, agent_keys):
    """An empty member is replaced. Alone it begins no second cluster. One survivor is enough for a restore. Strangers get nothing."""
    lab.start_etcd(*lab.nodes)
    lab.etcdctl("n1", "put", "key", "kept")
    with pytest.raises(ObserveError):
        Api(f"https://{lab.addresses['n1']}:{lab.ports['etcd']}", Tls(f"{lab.directory('n1')}/etcd/ca.pem")).call("GET", "/version")
    before = set(lab.etcdctl("n1", "member", "list").splitlines())
    lab.must("n1", "apply etcd stop")
    shutil.rmtree(lab.directory("n1") / "etcd/data")
    lab.must("n1", "apply etcd start")
    assert "kept" in lab.etcdctl("n1", "get", "key")
    after = set(lab.etcdctl("n1", "member", "list").splitlines())
    assert len(after) == 3 and not any("@n1" in line for line in before & after)
    assert lab.cli("n2", f"restore {ETCD} --yes").code == 4
    for node in lab.nodes:
        lab.must(node, f"backup {ETCD} --here --to", lab.run.directory)
    verified = json.loads(lab.must("n1", f"backup {ETCD} --verify --format=json --to", lab.run.directory, lab.via()))
    assert verified["holds"] == "1 keys"

    lab.finish([lab.driver(node, "etcd", "stop") for node in lab.nodes])
    lab.others[ETCD]["instances"] = {}
    lab.publish()
    shutil.rmtree(lab.directory("n1") / "etcd/data")
    assert "no member leads" in lab.cli("n1", "apply etcd start --set ready_timeout=1").err
    assert "nothing was changed" in lab.must("n2", f"restore {ETCD}", verified["backup"])
    lab.must("n2", f"restore {ETCD} --yes")
    lab.must("n2", "apply etcd start")
    assert "kept" in lab.etcdctl("n2", "get", "key")
    assert "different clusters" in lab.cli("n3", "apply etcd start").err
    assert "daily" in lab.must("n2", "apply etcd follow")


def test_e1_old_data_does_not_lead(lab, agent_keys):
    """The replica that missed a commit is not promoted. etcd is not restored beside it, and afterwards it waits for the newer data."""
    new, old = lab.begin("n1", "n2")
    taken = json.loads(lab.must("n1", f"backup {ETCD} --here --format=json --to", lab.run.directory))
    lab.stop(old)
    lab.sql(new, "CREATE TABLE late AS SELECT 7")
    lab.stop(new)
    lab.must(old, "apply patroni start --set ready_timeout=15")
    lab.await_said(old, f"the last commits may be only on {new}")
    assert lab.role(old) != "master"
    lab.must("n1", "apply etcd stop")
    lab.others[ETCD]["instances"] = {}
    lab.publish()
    restore = f"restore {ETCD} --yes", taken["backup"]
    assert f"runs on {old}, and a replica that is behind could become its leader; stop {lab.path}" in lab.cli("n1", *restore).err
    lab.stop(old)
    assert "/service/demo.pg/ are left out" in lab.must("n1", *restore)
    lab.start_etcd("n1")
    refused = lab.cli(old, "apply patroni start")
    assert refused.code == 4 and "older data must not lead" in refused.err
    assert f"{old} has database" in lab.must(old, f"patroni choose {old}")
    lab.start(*lab.nodes)
    assert lab.sql(lab.await_master(), "TABLE late") == "7"


@pytest.mark.long
def test_a_planned_move_fails_no_client_of_a_pooler(lab):
    """Not even on the node whose instance stops."""
    lab.give("patroni", pooler_port=lab.ports["pooler"])
    lab.bring_up("n1")
    lab.finish([lab.driver(node, "pgbouncer", "start") for node in lab.nodes])
    old = lab.await_master()
    clients = [lab.client(node, node, 25, lab.ports["pooler"]) for node in lab.nodes]
    for client, ledger in zip(clients, run_under(clients, lambda: lab.stop(old))):
        assert not ledger.failed and ledger.acked <= lab.kept(client)
    assert lab.await_master() != old
    lab.sql(lab.await_master(), "CREATE USER shop PASSWORD 'own'")
    assert Login("psql", "shop", "own").ask(lab.addresses[old], lab.ports["pooler"], "SELECT user", lab.host, 30) == "shop"


def test_e11_etcd_gets_its_space_back_and_lets_a_member_leave(lab):
    """A full database is a warning, and the follower ends the alarm once keys are deleted."""
    lab.give("etcd", quota_mb=1)
    lab.start_etcd("n1", "n2")
    with pytest.raises(AssertionError, match="space exceeded"):
        for number in range(200):
            lab.etcdctl("n1", "put", f"big{number}", "x" * 100_000)
    wait_until("the alarm", lambda: "alarm NOSPACE" in lab.cli("n1", "plan etcd start").out, 60)
    lab.etcdctl("n1", "del", "--prefix", "big")

    def tended():
        for node in ("n1", "n2"):
            lab.cli(node, "apply etcd follow")
        return not lab.etcdctl("n1", "alarm", "list")

    wait_until("no alarm", tended, 60)
    lab.must("n2", "apply etcd unprovision")
    lab.etcdctl("n1", "put", "key", "again")
    assert "@n2" not in lab.etcdctl("n1", "member", "list") and not (lab.directory("n2") / "etcd").exists()


def test_the_files_of_another_etcd_stay(lab):
    """They are neither served nor removed."""
    theirs = [lab.directory("n1") / "etcd" / name for name in ("data/member/wal/0.wal", "snapshots/monday.db", "ca.pem")]
    for file in theirs:
        lab.host.replace(file, "theirs")
    with pytest.raises(ApplyError, match="was not made by osvc_ha"):
        lab.start_etcd("n1")
    lab.must("n1", "apply etcd unprovision")
    assert all(file.read_text() == "theirs" for file in theirs)
    shutil.rmtree(lab.directory("n1") / "etcd/data")
    assert "ca.pem was not written by osvc_ha" in lab.cli("n1", "apply etcd start").err


def test_etcd_with_certificates_of_its_own_drops_a_node_that_has_left(lab):
    """A node is taken out of `nodes` after it died."""
    home, names = lab.home("tls"), ",".join(f"IP:{one}" for one in ("127.0.0.1", *lab.addresses.values()))
    made = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=own -addext subjectAltName={names} -keyout {home}/key -out {home}/cert"
    lab.as_postgres(*made.split())
    lab.give("etcd", tls_cert=home / "cert", tls_key=home / "key", tls_ca=home / "cert")
    lab.start_etcd(*lab.nodes)
    lab.must("n3", "apply etcd stop")
    lab.await_said("n1", "the member n3 does not answer", "etcd")
    lab.start_etcd("n1", "n2")

    def removed():
        for node in ("n1", "n2"):
            lab.cli(node, "apply etcd follow")
        return "n3" not in lab.must("n1", "plan etcd start")

    wait_until("n3 is no member", removed, 60)


def test_patroni_reaches_an_etcd_whose_ca_has_no_key_usage(lab):
    """`openssl req -x509` makes such a CA. etcd accepts it, and Python by default does not."""
    lab.nodes = ("n1",)
    ca, own = lab.certify("n1", f"IP:127.0.0.1,IP:{lab.addresses['n1']}")
    ca = lab.write("public.pem", ca.read_text().partition("END PRIVATE KEY-----\n")[2])
    for file in (ca, own):
        shutil.chown(file, "postgres")
    lab.give("etcd", tls_cert=own, tls_key=own, tls_ca=ca)
    lab.give("patroni", etcd_ca=ca, etcd_cert=own)
    lab.start_etcd("n1")
    lab.start("n1")
    assert lab.sql("n1", "SELECT pg_is_in_recovery()") == "f"


@pytest.mark.long
def test_a_drill_kills_the_leader_and_leaves_no_table(lab):
    """Its follower starts it again."""
    leader, replica = lab.begin("n1", "n2")
    lab.must(replica, "apply haproxy start")
    lab.await_sql(replica, "SELECT 1", "1", lab.write_port)
    lab.start_member_watch(leader)
    lab.await_followed()
    said = lab.must(replica, f"drill {lab.path} --fault kill --yes", lab.via())
    assert "passed" in said and "promoted" in said
    assert lab.sql(lab.await_master(), "SELECT count(*) FROM pg_stat_user_tables") == "0"


@pytest.mark.long
def test_a_new_password_fails_no_commit_and_outlives_a_move(lab):
    """The rotation is interrupted twice. An application gets through the pooler, although no follower runs."""
    lab.own_passwords(lab.password_file.read_text())
    leader, replica = lab.begin("n1", "n2")
    lab.sql(leader, "CREATE TABLE drill (client text, number int)")
    lab.sql(leader, "CREATE ROLE shop LOGIN PASSWORD 'own'")
    lab.give("pgbouncer", leader, password_file=lab.directory(leader) / "password", server_port=lab.ports["postgres"])
    lab.must(leader, "apply pgbouncer start")
    client = lab.client("writer", leader, 10, lab.ports["postgres"])
    assert not run_under([client], lambda: lab.rotate_interrupted("n3w$ecret", "accept", "store"))[0].failed
    assert not lab.role(leader) and "n3w$ecret" not in (lab.directory(leader) / "pg/patroni.log").read_text()
    assert Login("psql", "shop", "own").ask(lab.addresses[leader], lab.ports["pooler"], "SELECT user", lab.host, 30) == "shop"
    lab.password_file.write_text("n3w$ecret")
    lab.stop(leader)
    lab.start(leader)
    assert lab.await_master() == replica


def test_the_leader_of_three_commits_nothing_alone(lab):
    """Its status says why. The commit that has waited is confirmed when one replica is back."""
    leader, *replicas = lab.begin(*lab.nodes)
    lab.await_complete()
    lab.must(leader, "apply patroni follow")
    for replica in replicas:
        lab.stop(replica)
    wait_until("the replicas' keys are gone", lambda: not any(node in lab.patronictl(leader, "list") for node in replicas), 60)
    with ThreadPoolExecutor(1) as client:
        commit = client.submit(lab.sql, leader, "CREATE TABLE waited AS SELECT 7")
        lab.await_sql(leader, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'", "1")
        lab.await_said(leader, "commits wait, because no replica confirms them")
        assert not commit.done()
        lab.start(replicas[0])
        commit.result()
    lab.await_sql(replicas[0], "TABLE waited", "7")
