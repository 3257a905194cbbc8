"""etcd.conf, postgres-patroni.conf and postgres-pooler.conf on the real agents."""

import pytest
from ha_lab import INGRESS, HaLab

pytestmark = [pytest.mark.agent, pytest.mark.timeout(600)]
PG = "prod/svc/pg"
SECRET = "/etc/osvc_ha/secrets/prod.pg/password"


def test_a_database_from_the_templates_outlives_the_stop_of_its_leader(agent, bench):
    """With the generated password, through the pooler and the listener."""
    lab = bench.take(f"patroni {agent.version}", lambda: HaLab(agent))

    def sql(statement):
        line = f'PGPASSWORD=$(cat {SECRET}) psql -XAt -h {lab.machines.addresses["n3"]} -p 6432 -U postgres -c "$0"'
        done = lab.machines.run("n3", ["sh", "-c", line, statement])
        assert done.code == 0, done.words
        return done.out.strip()

    lab.deploy("prod/svc/etcd", "etcd", "")
    lab.deploy(PG, "postgres-patroni", "--env pooler_port=6432")
    lab.deploy(INGRESS, "l4-ingress", "")
    lab.deploy("prod/svc/pooler", "postgres-pooler", "")
    sql("CREATE TABLE first AS SELECT inet_server_addr()")
    old = sql("TABLE first")
    lab.order(next(node for node in lab.names if lab.machines.addresses[node] == old), "stop", seconds=90.0, path=PG)
    assert sql("TABLE first") == old != sql("SELECT inet_server_addr()")
    bench.clear()
