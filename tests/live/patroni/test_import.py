"""From one node to three: `osvc-ha patroni import`."""

import os
import shutil

import pytest

from osvc_ha.lab.postgres_programs import find_programs
from osvc_ha.machine.psql import Login
from tests.support.stores.postgres_server import Server

pytestmark = pytest.mark.timeout(600)
SHOP = "CREATE USER shop PASSWORD 'own'; CREATE TABLE orders AS SELECT 7; ALTER TABLE orders OWNER TO shop"


def serves_after_a_move(lab, node):
    """The data and its owner's password are on another node, which is returned."""
    lab.start(*lab.nodes)
    assert lab.await_master() == node
    lab.stop(node)
    leader = lab.await_master()
    assert Login("psql", "shop", "own").ask(lab.addresses[leader], lab.ports["postgres"], "TABLE orders", lab.host, 30) == "7"
    return leader


@pytest.mark.long
def test_a_cluster_of_debian_keeps_its_data_and_settings(lab):
    """Also those of conf.d. What Patroni would reset is refused first, and the old files stay as they are."""
    home, version = lab.home("debian"), find_programs().parent.name
    debian = ("env", f"PG_CLUSTER_CONF_ROOT={home}/etc")
    made = f"pg_createcluster {version} main -d {home}/data -s {home} -l {home}/log -p 5432 -o listen_addresses="
    lab.as_postgres(*debian, *made.split(), "-o", f"external_pid_file={home}/pid", "--", "-U", "postgres", "-A", "trust")
    lab.write(f"debian/etc/{version}/main/conf.d/own.conf", "work_mem = 7MB\nmax_connections = 120\n")
    lab.as_postgres(*debian, "pg_ctlcluster", "--skip-systemctl-redirect", version, "main", "start")
    lab.as_postgres("psql", "-h", home, "-U", "postgres", "-c", f"{SHOP}; SET password_encryption = md5; CREATE USER old PASSWORD 'x'")
    lab.nodes = ("n1", "n2")
    lab.start_etcd("n1")
    command = f"patroni import {home}/data --config-file {home}/etc/{version}/main/postgresql.conf"
    assert "is no data directory" in lab.cli("n1", f"patroni import {home}").err
    assert "with --config-file" in lab.cli("n1", f"patroni import {home}/data").err
    assert "would reset max_connections: 120" in lab.cli("n1", command).err
    lab.give("patroni", settings=lab.write("own.yaml", "postgresql: {parameters: {max_connections: 120}}"))
    assert "nothing was changed" in lab.must("n1", command)
    assert "stop PostgreSQL cleanly" in lab.cli("n1", command, "--yes").err

    lab.as_postgres(*debian, "pg_ctlcluster", "--skip-systemctl-redirect", version, "main", "stop")
    before = {file: file.stat().st_mtime_ns for file in home.rglob("*")}
    assert "old has an MD5 password" in lab.must("n1", command, "--yes")
    assert "never overwritten" in lab.cli("n1", command, "--yes").err
    assert lab.sql(serves_after_a_move(lab, "n1"), "SHOW work_mem; SHOW max_connections") == "7MB\n120"
    assert before == {file: file.stat().st_mtime_ns for file in home.rglob("*")}


@pytest.mark.long
def test_the_database_of_the_postgres_system_gets_two_replicas(lab):
    """As postgres-drbd.conf makes it, on a node that is not the first."""
    old = Server(lab.run, lab.addresses["n2"], lab.ports["postgres"], "old")
    old.provision()
    old.start()
    old.ask(SHOP)
    old.stop()
    lab.start_etcd("n1")
    lab.must("n2", f"patroni import {old.config.directory} --yes")
    serves_after_a_move(lab, "n2")


def test_the_dry_run_finds_what_keeps_a_containers_database_from_being_imported(lab):
    """Its locale, its superuser, a library, a certificate, a link to a file of root. Its owner and a new template1 are no obstacles."""
    home = lab.home("container")
    shutil.copytree("/usr/lib/locale/C.utf8", home / "locales/en_ZZ.utf8")
    data, inside = home / "data", ("env", f"LOCPATH={home}/locales")
    lab.as_postgres(*inside, "initdb", "-NU", "app", "-E", "UTF8", "--locale=C", data)

    def run(*statements):
        lab.as_postgres(
            *inside, "sh", "-c", f'printf "%s\\n" "$@" | postgres --single -c exit_on_error=on -D {data} postgres', "-", *statements
        )

    def dry(line="", *more):
        (data / "postgresql.conf").write_text(line)
        return lab.cli("n1", f"patroni import {data}", *more).err

    anew = "ALTER DATABASE template1 IS_TEMPLATE false", "DROP DATABASE template1", "CREATE DATABASE template1 TEMPLATE template0"
    run(*anew, "CREATE DATABASE shop TEMPLATE template0 LOCALE 'en_ZZ.utf8'")
    lab.start_etcd("n1")
    assert "set the keyword role" in dry()
    lab.give("patroni", role="app")
    assert "lacks that locale" in dry("lc_messages = 'en_ZZ.utf8'")
    assert "install that extension" in dry("shared_preload_libraries = 'absent'")
    assert "the database shop has the locale en_ZZ.utf8" in dry()
    run("DROP DATABASE shop")
    assert "cannot read ssl_cert_file" in dry("ssl = on")
    if os.geteuid() == 0:
        lab.host.run(["chown", "-R", "0:0", str(data)])
        assert not dry()
        (data / "link").symlink_to(lab.write("only-for-root", "private", 0o600))
        assert "which root does not follow" in dry()
        lab.host.run(["chown", "-R", "64999:64999", str(data)])
        assert "must be able to read each file" in dry()
        (data / "link").unlink()
        (data / "pg_wal").symlink_to((data / "pg_wal").rename(data / "elsewhere").name)
    assert not dry("work_mem = 7MB", "--yes") and "7MB" in (lab.data("n1") / "postgresql.conf").read_text()
