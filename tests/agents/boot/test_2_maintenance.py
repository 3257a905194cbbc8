"""docs/upgrade.md and docs/operations-postgres.md, pasted."""

import pytest

from tests.support.clusters.boot_lab import POSTGRES_17
from tests.support.clusters.operated import NO_COLUMN_OPTIONS

pytestmark = [pytest.mark.only_on("3"), pytest.mark.timeout(1800)]
SERVERS = "-x 'redis-server|mongod|etcd|patroni'"
NODE_PROCESS = "-f '[o]svc_ha.cli node'"


def sql(cluster, statement, database="postgres"):
    url = f"$(osvc-ha url prod/svc/pg --password | sed 's|/postgres$|/{database}|')"
    return cluster.shell("n1", f'psql "{url}" -Atc "{statement}"').strip()


def processes(cluster, pattern):
    return {(node, pid) for node in cluster.names for pid in cluster.shell(node, f"pgrep {pattern}").split()}


@pytest.mark.parametrize(
    ("program", "section"),
    [("haproxy", "HAProxy"), ("etcd", "etcd, one minor version at a time"), ("mongod", "MongoDB, one major version at a time")],
    ids=("haproxy", "etcd", "mongo"),
)
def test_an_upgrade_replaces_every_process_of_the_server(cluster, program, section):
    """The version stays. tests/live/operations changes that of MongoDB."""
    before = processes(cluster, f"-x {program}")
    cluster.do_task("upgrade", section)
    assert not before & processes(cluster, f"-x {program}")


def test_an_upgrade_of_osvc_ha_replaces_the_node_process_and_no_server(cluster):
    """No follower keeps the old code."""
    servers, earlier = processes(cluster, SERVERS), processes(cluster, NODE_PROCESS)
    for node in cluster.names:
        cluster.do_task("upgrade", "osvc_ha", node)
    assert processes(cluster, SERVERS) == servers
    assert not earlier & processes(cluster, NODE_PROCESS)


def test_a_replica_copies_the_leaders_data_anew(cluster):
    """It can lead afterwards."""
    sql(cluster, "CREATE TABLE copied AS SELECT 1")
    replica = cluster.others(cluster.leaders()["patroni"])[-1]
    cluster.do_task("operations-postgres", "A replica cannot follow", replica)
    cluster.shell("n1", f"osvc-ha switchover prod/svc/pg --to {replica} --yes")
    assert sql(cluster, "TABLE copied") == "1"
    cluster.await_serving()


def test_postgresql_keeps_its_rows_when_etcd_begins_anew(cluster):
    """Patroni's keys are gone, so its nodes compare their data."""
    sql(cluster, "CREATE TABLE kept AS SELECT 2")
    cluster.follow("operations-postgres", "etcd has lost its majority")
    assert sql(cluster, "TABLE kept") == "2"


def test_postgresql_15_becomes_17(cluster, debian):
    """With its rows."""
    if debian != "12" or not POSTGRES_17.exists():
        pytest.skip("needs the PostgreSQL 15 of Debian 12, and the 17 of `make servers`")
    sql(cluster, "CREATE TABLE upgraded AS SELECT 3")
    # An earlier test may have left an application's database.
    for database in sql(cluster, "SELECT datname FROM pg_database WHERE datallowconn").split():
        assert sql(cluster, f"{NO_COLUMN_OPTIONS}; SELECT current_database()", database).endswith(database)
    for node in cluster.names:
        cluster.shell(node, f"ln -s {POSTGRES_17} /usr/lib/postgresql/17")
    cluster.follow("upgrade", "PostgreSQL under Patroni")
    assert sql(cluster, "TABLE upgraded; SHOW server_version").startswith("3\n17.")
