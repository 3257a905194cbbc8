"""TLS, and the next major version."""

import psycopg
import pytest

from osvc_ha.lab.postgres_programs import find_programs
from osvc_ha.lab.processes import wait_until
from tests.support.clusters.operated import NO_COLUMN_OPTIONS, other_version

pytestmark = pytest.mark.timeout(600)


def test_with_tls_nothing_is_plain_and_a_renewal_is_taken(lab):
    """Listener, pooler and handover work. Neither etcd's certificate is taken, nor one with a wrong name."""
    lab.nodes = ("n1", "n2")
    lab.start_etcd("n1")
    lab.give("patroni", tls=True, tls_ca=lab.directory("n1") / "etcd/ca.pem", tls_cert=lab.directory("n1") / "etcd/member.pem")
    assert "signed with Ed25519" in lab.cli("n1", "apply patroni start").err
    for node in lab.nodes:
        lab.give("patroni", node, **dict(zip(("tls_ca", "tls_cert"), lab.certify(node))))
    lab.set_env({"osvc.l4.check_tls": "true"})
    lab.start(*lab.nodes)
    for system in ("haproxy", "pgbouncer"):
        lab.must("n1", f"apply {system} start")
    lab.await_sql("n1", "SELECT ssl FROM pg_stat_ssl JOIN pg_stat_replication USING (pid)", "t", lab.ports["pooler"])
    with pytest.raises(psycopg.OperationalError, match="no encryption"):
        psycopg.connect(host=lab.addresses["n2"], port=lab.ports["postgres"], sslmode="disable")

    def shown():
        return [lab.shows_its_file("n2", lab.ports["postgres"], "-starttls", "postgres"), lab.shows_its_file("n2", lab.ports["rest"])]

    lab.certify("n2", "DNS:other.example.com")
    assert "mismatch" in lab.must("n2", "apply patroni follow") and not any(shown())
    lab.certify("n2")
    lab.must("n2", "apply patroni follow")
    wait_until("the new certificate", lambda: all(shown()), 60, 0.5)
    leader, replica = sorted(lab.nodes, key=lab.role)
    lab.stop(leader)
    lab.await_sql("n1", "SELECT inet_server_addr()", lab.addresses[replica], lab.write_port)


@pytest.mark.long
def test_postgresql_15_becomes_17_from_the_last_leaders_data(lab):
    """The leader before it is refused. Settings stay, those of a person in etcd too, and so does the old data."""
    newer = other_version("postgresql-17")
    command = f"upgrade {lab.path} --here --from {find_programs()}"
    first, last = lab.begin("n1", "n2")
    lab.patronictl(first, "edit-config", "--force", "--pg", "work_mem=7MB")
    lab.stop(first)
    lab.sql(lab.await_master(), f"CREATE TABLE orders AS SELECT 7; {NO_COLUMN_OPTIONS}")
    assert "set it to the new version first" in lab.cli(last, command).err
    lab.give("patroni", programs=newer)
    assert "on all nodes first" in lab.cli(last, command).err
    lab.stop(last)
    assert f"run this on {last} first" in lab.cli(first, command, "--yes").err
    assert "nothing was changed" in lab.must(last, command)
    assert f"{last}: pg_upgrade" in lab.must(first, command.replace(" --here", ""), "--yes", lab.via())
    assert "has version 17" in lab.cli(last, command, "--yes").err
    lab.start(*lab.nodes)
    lab.stop(last)
    assert lab.sql(lab.await_master(), "TABLE orders; SHOW work_mem; SHOW server_version").startswith("7\n7MB\n17.")
    assert all((lab.data(node).with_suffix(".15") / "PG_VERSION").exists() for node in lab.nodes)


@pytest.mark.long
def test_a_failed_upgrade_names_its_cause_and_the_old_version_serves_again(lab):
    """A column has an option that the new version does not know."""
    newer, lab.nodes = other_version("postgresql-17"), ("n1",)
    lab.give("patroni", synchronous="off")
    lab.start_etcd("n1")
    lab.start("n1")
    unknown = "UPDATE pg_attribute SET attoptions = '{later=1}' WHERE attrelid = 'orders'::regclass AND attnum = 1"
    lab.sql(lab.await_master(), f"CREATE TABLE orders AS SELECT 7; {unknown}")
    lab.stop("n1")
    lab.give("patroni", programs=newer)
    said = lab.cli("n1", f"upgrade {lab.path} --here --from {find_programs()} --yes").err
    assert 'unrecognized parameter "later"' in said and "newest minor release" in said
    lab.give("patroni", programs=find_programs())
    lab.start("n1")
    assert lab.sql(lab.await_master(), "TABLE orders") == "7"
