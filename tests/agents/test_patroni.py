"""etcd.conf, postgres-patroni.conf and postgres-pooler.conf on the real agents."""

import pytest

from osvc_ha.cluster.agent_words import spelled
from tests.support.clusters.agent_lab import OSVC_HA
from tests.support.clusters.ha_lab import INGRESS, TEMPLATES, HaLab

pytestmark = pytest.mark.timeout(600)
PG = "prod/svc/pg"
OLD = f"""
pg_createcluster 15 old -d /run/old -l /run/old.log -p 5432 --start
su postgres -c "psql -c 'CREATE TABLE old AS SELECT 7'"
pg_ctlcluster 15 old stop
{OSVC_HA} password prod/svc/pg --write
{OSVC_HA} patroni import /run/old --config-file /etc/postgresql/15/old/postgresql.conf --yes
"""
SECRET = "/etc/osvc_ha/secrets/prod.pg/password"


@pytest.mark.only_on("3")
def test_a_database_from_the_templates_outlives_the_stop_of_its_leader(agent, bench):
    """Imported from Debian's cluster; with the generated password, through the pooler and the listener. A purge ends all."""
    lab = bench.take(f"patroni {agent.version}", lambda: HaLab(agent))

    def sql(statement):
        line = f'PGPASSWORD=$(cat {SECRET}) psql -XAt -h {lab.machines.addresses["n3"]} -p 6432 -U postgres -c "$0"'
        done = lab.machines.run("n3", ["sh", "-c", line, statement])
        assert done.code == 0, done.words
        return done.out.strip()

    lab.deploy("prod/svc/etcd", "etcd", "")
    lab.order("n1", "create", path=PG, file=f"{TEMPLATES}/{agent.version}/postgres-patroni.conf", values="--env pooler_port=6432")
    lab.wait(
        f"{PG} on all nodes", lambda: all(PG in one.objects and len(one.object(PG).instances) == 3 for one in map(lab.cluster, lab.names))
    )
    imported = lab.machines.run("n1", ["sh", "-ec", OLD], seconds=120.0)
    assert imported.code == 0, imported.words
    lab.order("n1", "provision", seconds=150.0, path=PG)
    lab.wait(f"{PG} up", lambda: len(lab.placed(PG)) == 3)
    lab.deploy(INGRESS, "l4-ingress", "")
    lab.deploy("prod/svc/pooler", "postgres-pooler", "")
    sql("CREATE TABLE first AS SELECT inet_server_addr() FROM old")
    old = sql("TABLE first")
    lab.order(next(node for node in lab.names if lab.machines.addresses[node] == old), "stop", seconds=90.0, path=PG)
    assert sql("TABLE first") == old != sql("SELECT inet_server_addr()")
    done = lab.machines.run("n3", ["sh", "-c", f"om {PG} instance run --rid task#backup 2>&1"], seconds=60.0)
    assert "takes the backups" in done.out or "is complete" in done.out, done.out
    for path in ("prod/svc/pooler", PG, "prod/svc/etcd"):
        lab.order("n1", "purge", seconds=90.0, path=path)
    lab.wait("no server", lambda: not any(lab.machines.run(node, ["pgrep", "postgres|patroni|etcd|pgbouncer"]).out for node in lab.names))
    bench.clear()


def with_data(lab, name):
    return [node for node in lab.alive() if lab.shell(node, f"find /var/lib -path '*{name}*' -name '*.wal'; true")]


def test_a_purge_of_etcd_waits_for_a_node_that_stops_slowly(agent, bench):
    """Meanwhile the first node finds no majority that it could leave."""
    lab, path = bench.take(f"patroni {agent.version}", lambda: HaLab(agent)), "prod/svc/slow"
    # Agent 2.1 goes on when all instances are down, even if a stop has not ended.
    lab.file("n3", "/run/slow").write_text(f"{spelled(agent.version, 'instance_status', path=path)} & sleep 15")
    lab.shell("n1", rf"sed '/^\[app#1member\]/a post_stop@n3 = /bin/sh /run/slow' {TEMPLATES}/{agent.version}/etcd.conf >/run/slow.conf")
    lab.make(path, "/run/slow.conf")
    lab.wait(f"{path} up", lambda: len(lab.placed(path)) == 3)
    assert with_data(lab, "slow") == ["n1", "n2", "n3"]
    lab.order("n1", "purge", seconds=90.0, path=path)
    lab.wait("no node has data", lambda: not with_data(lab, "slow"))


def test_the_survivor_of_etcd_keeps_data_and_password_until_the_whole_service_is_purged(agent, bench):
    """The survivor may have the last copy."""
    lab, path = bench.take(f"patroni {agent.version}", lambda: HaLab(agent)), "prod/svc/lone"
    lab.deploy(path, "etcd", "")
    password = lab.shell("n1", f"{OSVC_HA} password {path}")
    for node in lab.others("n1"):
        lab.cut_power(node)
    lab.wait("n1 is alone", lambda: list(lab.cluster("n1").object(path).instances) == ["n1"])
    lab.shell("n1", spelled(agent.version, "freeze_instance", path=path))
    words = ["unprovision", "--local"] if agent.version == "2.1" else ["instance", "unprovision"]
    refused = lab.machines.run("n1", ["om", path, *words], seconds=180.0)
    assert "data may be needed; start them, or purge the whole service" in refused.err
    assert refused.code == {"2.1": 1, "3": 0}[agent.version], "as docs/drivers.md says"
    assert with_data(lab, "lone") == ["n1"]
    assert lab.shell("n1", f"{OSVC_HA} password {path}") == password
    lab.order("n1", "purge", seconds=90.0, path=path)
    lab.wait("n1 has no data", lambda: not with_data(lab, "lone"))
    bench.clear()
