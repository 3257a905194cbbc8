"""docs/other-postgres.md and its examples, against real servers."""

import configparser
import re
from pathlib import Path

import pytest

from osvc_ha.lab.load import wait_flowing
from osvc_ha.lab.postgres_programs import find_programs, server_account
from osvc_ha.lab.scenes import run_under
from osvc_ha.machine.accounts import run_as
from tests.support.dns.dns_servers import dns_server

pytestmark = pytest.mark.timeout(600)
DOCS = Path(__file__).parents[3] / "docs"
WHERE = "SELECT inet_server_addr()"


def shown(language):
    """The page's first block in that language."""
    return re.search(f"```{language}\n(.*?)```", (DOCS / "other-postgres.md").read_text(), re.S)[1]


def label(lab, name, **changed):
    """The service has the labels of an example, with this lab's ports."""
    example = configparser.ConfigParser(default_section="")
    example.read(DOCS / f"examples/postgres-{name}.conf")
    changed = {"port": lab.write_port, "target_port": lab.ports["postgres"], **changed}
    lab.labels = lambda: {**example["env"], **{f"osvc.l4.{key}": str(value) for key, value in changed.items()}}
    lab.publish()


def initdb(lab, node):
    data = lab.home(f"{node}/own") / "data"
    lab.as_postgres("initdb", "-NA", "trust", "-U", "postgres", data)
    (data / "pg_hba.conf").write_text(shown("text") + "host all,replication postgres samenet trust\n")
    return data


def serve(lab, node):
    home, options = lab.home(f"{node}/own"), f"-h {lab.addresses[node]} -p {lab.ports['postgres']} -k ''"
    lab.as_postgres("pg_ctl", "start", "-D", home / "data", "-l", home / "log", "-o", options)


def start_repmgr(lab):
    (initdb(lab, "n1") / "postgresql.auto.conf").write_text(shown("ini") + "shared_preload_libraries = repmgr\n")
    places = {
        node: f"host={at} port={lab.ports['postgres']} user=postgres dbname=postgres connect_timeout=2"
        for node, at in lab.addresses.items()
    }
    for node, place in places.items():
        command = f"{find_programs()}/repmgr -f {lab.directory(node)}/repmgr.conf"
        settings = {"node_id": node[1], "node_name": node, "conninfo": place, "data_directory": lab.home(f"{node}/own") / "data"}
        settings |= {"failover": "automatic", "reconnect_attempts": 2, "reconnect_interval": 1, "connection_check_type": "connection"}
        settings |= {"promote_command": f"{command} standby promote", "follow_command": f"{command} standby follow --upstream-node-id=%n"}
        lab.write(f"{node}/repmgr.conf", "".join(f"{key}='{value}'\n" for key, value in {**settings, "pg_bindir": find_programs()}.items()))
        if node != "n1":
            lab.as_postgres(*command.split(), "-d", places["n1"], "standby", "clone", "--fast-checkpoint")
        serve(lab, node)
        lab.as_postgres(*command.split(), *(("primary", "register") if node == "n1" else ("standby", "register", "--wait-sync=60")))
    for node in ("n2", "n3"):
        daemon = f"{find_programs()}/repmgrd -f {lab.directory(node)}/repmgr.conf --daemonize=false --no-pid-file"
        lab.run.start(f"repmgrd {node}", [*run_as(server_account()), *daemon.split()])
    lab.await_sql("n1", "SELECT count(*) FROM repmgr.events WHERE event = 'repmgrd_start'", "2")


def test_e15_an_old_primary_of_repmgr_gets_no_clients(lab):
    """It crashes, is replaced, and is started again as an init system would."""
    if not (find_programs() / "repmgr").exists():
        pytest.skip("repmgr is not installed (apt-get install postgresql-15-repmgr)")
    start_repmgr(lab)
    lab.sql("n1", shown("sql") + "CREATE TABLE drill (client text, number int)")
    label(lab, "repmgr", auth=lab.write("n3/credentials/repmgr", "osvc_ha:change me\n", 0o600))
    lab.must("n3", "apply haproxy start")
    lab.await_sql("n3", WHERE, lab.addresses["n1"], lab.write_port)

    def crash():
        lab.as_postgres("pg_ctl", "stop", "-m", "immediate", "-D", lab.home("n1/own") / "data")
        wait_flowing([client], lab.host.now(), 120)
        serve(lab, "n1")

    client = lab.client("writer", "n3", 25)
    (ledger,) = run_under([client], crash)
    assert lab.role("n1") == "master" and lab.addresses["n1"] not in {lab.sql("n3", WHERE, lab.write_port) for _ in range(6)}
    assert ledger.acked <= set(map(int, lab.sql("n3", "SELECT number FROM drill", lab.write_port).split()))


def test_a_listener_follows_the_name_of_a_managed_server(lab):
    """Only if it is allowed. The last address outlives the DNS server, and a reload without it."""
    for node in ("n1", "n2"):
        initdb(lab, node)
        serve(lab, node)
    label(lab, "managed", port=lab.ports["postgres"])
    with dns_server("knot", f"shop.db A {lab.addresses['n1']}\n") as dns:
        lab.give("haproxy", nameservers=dns.server, target_hosts="*.b.example.com")
        assert "is not allowed" in lab.must("n3", "apply haproxy start") and not lab.role("n3")
        lab.give("haproxy", target_hosts="*.db.example.com")
        lab.must("n3", "apply haproxy follow")
        lab.await_sql("n3", WHERE, lab.addresses["n1"])
        dns.stop()
        dns.forget()
        lab.give("haproxy", idle_timeout=77)
        assert "reload" in lab.must("n3", "apply haproxy follow")
        assert lab.sql("n3", WHERE) == lab.addresses["n1"]
        dns.extra = f"shop.db A {lab.addresses['n2']}\n"
        dns.start()
        lab.await_sql("n3", WHERE, lab.addresses["n2"])
        lab.as_postgres("pg_ctl", "stop", "-D", lab.home("n2/own") / "data")
        lab.await_said("n3", "shop.db.example.com fails the check", "haproxy")


@pytest.mark.long
def test_a_patroni_that_a_container_runs_is_followed(lab):
    """As Spilo's, it begins without synchronous mode. The container ends after osvc_ha's stop."""
    lab.nodes = ("n1", "n2")
    lab.give("patroni", launch="false")
    lab.start_etcd("n1")
    container = lab.by_hand("n1")
    lab.start("n1")
    lab.by_hand("n2")
    lab.start("n2")
    assert lab.sql("n1", "CREATE TABLE kept AS SELECT 1; SELECT sync_state FROM pg_stat_replication") == "quorum"
    lab.must("n1", "apply haproxy start")
    lab.stop("n1")
    container.terminate(60)
    lab.await_sql("n1", f"{WHERE} FROM kept", lab.addresses["n2"], lab.write_port)


@pytest.mark.long
def test_two_groups_of_citus_share_a_scope(lab):
    """Each has its own leader, listener and keys. Patroni has PostgreSQL load a library `citus`, so another one gets that name."""
    libraries = lab.home("libraries")
    (libraries / "citus.so").symlink_to(find_programs().parent / "lib/auto_explain.so")
    lab.start_etcd("n1")
    for group, node in enumerate(("n1", "n2")):
        path, port = f"demo/svc/group{group}", lab.spare_ports[-1 - group]
        labels = {**lab.labels(), "osvc.l4.port": str(port), "osvc.l4.read.enable": "false"}
        lab.others[path] = {"scope": [node], "instances": {node: {"avail": "up"}}, "config": {"env": labels}}
        lab.publish()
        settings = shown("yaml").replace("1", str(group)) + f"postgresql: {{parameters: {{dynamic_library_path: '{libraries}:$libdir'}}}}"
        lab.give("patroni", node, path=path, scope="shop", settings=lab.write(f"{node}.yaml", settings))
        lab.must(node, f"patroni import {initdb(lab, node)} --yes")
        lab.must(node, "apply patroni start")
        lab.must("n3", "apply haproxy start")
        lab.await_sql("n3", WHERE, lab.addresses[node], port)
        assert lab.etcdctl("n1", "get", "--print-value-only", f"/service/shop/{group}/leader").strip() == node
