"""What goes wrong around a real Patroni."""

import json
import os
import shutil
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import psycopg
import pytest
import yaml

from osvc_ha.agents.sources.cluster import Source
from osvc_ha.lab.postgres_programs import find_programs, server_account
from osvc_ha.lab.processes import wait_until
from osvc_ha.lab.programs import find_program
from osvc_ha.machine.psql import Login
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Verb
from osvc_ha.systems.patroni import SYSTEM
from osvc_ha.systems.patroni.doctor import examine
from osvc_ha.systems.patroni.state import Actual, Answer
from osvc_ha.systems.patroni.state.keys import Stored

pytestmark = pytest.mark.timeout(600)
KEYS = "/service/demo.pg/"


def test_e8_a_first_start_meets_what_others_have_left(lab):
    """No etcd, no locale, another cluster's keys, and the empty key of an interrupted bootstrap. In the end no key is left (E7)."""
    lab.scope = ("n1",)
    lab.start_etcd("n1", "n2")
    lab.must("n2", "apply etcd stop")
    assert "start etcd first" in lab.cli("n1", "apply patroni start --set ready_timeout=1").err
    lab.must("n2", "apply etcd start")
    assert "this node lacks it" in lab.cli("n1", "apply patroni start --set locale=xx_XX.UTF-8").err
    lab.etcdctl("n1", "put", f"{KEYS}members/theirs", "{}")
    assert "used by another cluster" in lab.cli("n1", "apply patroni start").err
    lab.must("n1", "apply patroni unprovision")
    assert lab.etcdctl("n1", "del", f"{KEYS}members/theirs") == "1\n" and not lab.data("n1").exists()

    lab.etcdctl("n1", "put", f"{KEYS}initialize", "")
    lab.start("n1")
    assert lab.role("n1") == "master"
    lab.must("n1", "apply patroni unprovision")
    assert not lab.etcdctl("n1", "get", "--prefix", KEYS) and lab.data("n1").exists()


def test_e16_patroni_starts_without_the_etcd_member_of_its_node(lab):
    """After a boot or a drain, the agent starts the services in any order. A follower starts it again too."""
    lab.scope = ("n1",)
    lab.start_etcd("n1", "n2", "n3")
    lab.must("n1", "apply etcd stop")
    lab.start("n1")
    lab.kill(dead := lab.patroni("n1"))
    assert lab.host.wait(lambda: not lab.host.alive(dead), 30)
    lab.must("n1", "apply patroni follow")
    assert lab.patroni("n1") and lab.await_master() == "n1"


def test_e12_the_leaders_of_etcd_and_postgres_part(lab):
    """Then a person pauses Patroni: it is neither stopped nor started again."""
    lab.scope = ("n1",)
    lab.start_etcd("n1", "n2")
    lab.start("n1")
    lab.must("n1", "apply patroni follow")
    assert ", true, false," in lab.etcdctl("n2", "endpoint", "status")

    lab.patronictl("n1", "pause", "--wait")
    lab.await_said("n1", "nothing fails over")
    assert "is paused" in lab.cli("n1", "apply patroni stop").err
    lab.kill(lab.patroni("n1"))
    lab.must("n1", "apply patroni follow")
    assert not lab.patroni("n1") and lab.role("n1") == "master"


@pytest.mark.long
def test_e9_a_replica_whose_wal_is_gone_says_so_and_is_copied_anew(lab):
    """The leader's disk does not fill for it. One node's clock is ten minutes ahead all the while. In the end the replica leaves."""
    small = "bootstrap: {dcs: {postgresql: {parameters: {wal_keep_size: 16MB}}}}"
    lab.give("patroni", wal_keep_mb=16, settings=lab.write("small.yaml", small))
    lab.give("patroni", "n2", patroni=ahead(lab))
    replica, leader = lab.begin("n1", "n2")
    first, second = (float(lab.sql(node, "SELECT extract(epoch FROM now())")) for node in lab.nodes)
    assert second - first > 590
    lab.stop(replica)
    lab.start(replica)
    assert lab.await_master() == leader

    lab.stop(replica)
    lab.sql(leader, "CREATE TABLE late (n int);" + "INSERT INTO late VALUES (1); SELECT pg_switch_wal(); CHECKPOINT;" * 6)
    lab.must(replica, "apply patroni start --set ready_timeout=15")
    lab.await_said(replica, f"reinit demo.pg {replica}")
    lab.patronictl(replica, "reinit", "demo.pg", replica, "--force")
    lab.await_sql(replica, "SELECT count(*) FROM late", "6")

    lab.stop(replica)
    lab.must(leader, "apply patroni follow --set grace=0")
    lab.await_sql(leader, "SELECT count(*) FROM pg_replication_slots", "0")


def test_a_stop_lets_a_rewind_finish(lab):
    """The old leader's pg_rewind waits here until the stop has paused its Patroni. Half a rewind could not be repeated."""
    real, home = find_programs(), lab.home("rewind")
    wait = f'touch {home}/begun; until grep -q "^State:.T" /proc/$PPID/status; do sleep 0.05; done'
    rewind = f'{real}/pg_rewind "$@"'
    script = f"#!/bin/sh\ncase $1 in -D) {wait}; {rewind} && exec touch {home}/done;; esac\nexec {rewind}\n"
    programs = lab.write("programs/pg_rewind", script, 0o755).parent
    for program in (program for program in Path(real).iterdir() if program.name != "pg_rewind"):
        (programs / program.name).symlink_to(program)
    lab.give("patroni", programs=programs, loop_wait=1)
    old, new = lab.begin("n1", "n2")
    lab.kill(int((lab.data(old) / "postmaster.pid").read_text().split()[0]), lab.patroni(old))
    lab.must(old, "apply patroni takeover")
    wait_until("the rewind", (home / "begun").exists, 120)
    lab.stop(old)
    assert (home / "done").exists()
    lab.start(old)
    lab.await_sql(new, "SELECT state FROM pg_stat_replication", "streaming")


def ahead(lab):
    """A Patroni whose clock, and that of its PostgreSQL, is ten minutes ahead."""
    if not shutil.which("faketime"):
        pytest.skip("faketime is not installed (apt-get install faketime)")
    library = lab.host.run(["faketime", "-m", "now", "printenv", "LD_PRELOAD"]).out.strip()
    # libfaketime 0.9.10 breaks the system call behind time.sleep.
    site = lab.write("ahead/sitecustomize.py", "import select, time\ntime.sleep = lambda seconds: select.select([], [], [], seconds)\n")
    variables = f"LD_PRELOAD='{library}' FAKETIME=+10m DONT_FAKE_MONOTONIC=1 PYTHONPATH={site.parent}"
    return lab.write("ahead/patroni", f'#!/bin/sh\nexec env {variables} {find_program("patroni")} "$@"\n', 0o755)


def test_e5_a_second_primary_is_reported_and_commits_nothing(lab):
    """Its Patroni hangs, and its PostgreSQL goes on. Only a client that cancels is told success, with a warning. Its next commit waits."""
    old, new = lab.begin("n1", "n2")
    lab.sql(old, "CREATE TABLE kept AS SELECT 1")
    lab.kill(lab.patroni(old), number=signal.SIGSTOP)
    lab.await_said(new, f"{old} does not answer on port")
    lab.await_sql(new, "SELECT pg_is_in_recovery()", "f")
    assert lab.role(old) == "master"
    lab.await_said(new, "each run as a primary")
    place = {"host": lab.addresses[old], "port": lab.ports["postgres"], "user": "postgres", "password": lab.password_file.read_text()}
    with psycopg.connect(**place, autocommit=True) as client, ThreadPoolExecutor() as pool:
        warnings = []
        client.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
        for statement in ("INSERT INTO kept VALUES (2)", "SELECT pg_logical_emit_message(true, 'confirm', '')"):
            done = pool.submit(client.execute, statement)
            lab.await_sql(old, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'", "1")
            client.cancel()
            assert done.result(120).rowcount == 1
    assert warnings == ["canceling wait for synchronous replication due to user request"] * 2
    with pytest.raises(ApplyError):
        Login("psql", "postgres", lab.password_file.read_text()).ask(
            lab.addresses[old], lab.ports["postgres"], "DELETE FROM kept", lab.host
        )
    lab.must(old, "apply patroni stop --set stop_timeout=1")
    lab.start(old)
    assert (lab.role(old), lab.sql(old, "TABLE kept")) == ("slave", "1")


@pytest.fixture
def small_disk(lab):
    folder = lab.directory("n1") / "pg"
    folder.mkdir()
    if lab.host.run(["mount", "-t", "tmpfs", "-o", "size=200m,mode=755", "small", str(folder)]).code:
        pytest.skip("no file system can be mounted here")
    yield folder
    lab.host.run(["umount", "--lazy", str(folder)])


def test_a_leader_with_a_full_disk_warns_and_is_replaced(lab, small_disk):
    """Its stop works without any space, and every commit is on the next leader."""
    lab.nodes = ("n1", "n2")
    lab.start_etcd("n1")
    lab.must("n1", "patroni choose n1 --yes")
    lab.start(*lab.nodes)
    lab.sql("n1", "CREATE TABLE kept AS SELECT 1 AS n")
    lab.host.run(["dd", "if=/dev/zero", f"of={small_disk}/ballast", "bs=1M"])
    lab.await_said("n1", "only 0% of the disk")
    with pytest.raises(ApplyError):
        lab.sql("n1", "INSERT INTO kept VALUES (2); SELECT pg_switch_wal();" * 10)
    lab.stop("n1")
    lab.await_sql("n2", "INSERT INTO kept VALUES (3); SELECT min(n), max(n) FROM kept", "1|3")
    os.unlink(small_disk / "ballast")
    lab.start("n1")
    lab.await_sql("n1", "SELECT max(n) FROM kept", "3")


def test_poolers_that_a_killed_stop_has_left_paused_are_resumed(lab):
    """By the follower of any member."""
    lab.give("patroni", pooler_port=lab.ports["pooler"])
    lab.give("pgbouncer", server_port=lab.ports["postgres"])
    lab.begin("n1")
    lab.must("n1", "apply pgbouncer start")
    lab.sql("n1", "SELECT 1", lab.ports["pooler"])
    lab.etcdctl("n1", "put", f"{KEYS}osvc_ha/poolers/paused", "n2")
    Login("psql", "postgres", lab.password_file.read_text(), "pgbouncer").ask(
        lab.addresses["n1"], lab.ports["pooler"], "PAUSE", lab.host, 30
    )
    lab.must("n1", "apply patroni follow")
    assert lab.sql("n1", "SELECT 1", lab.ports["pooler"]) == "1"


def test_the_doctor_runs_patroni_as_its_account(lab):
    """And says how to get a missing one."""
    keywords = {"user": server_account(), "password_file": "/secret"}
    assert not examine([keywords], "3", lab.host).fix
    assert "patroni" in examine([{**keywords, "patroni": "/nowhere/patroni"}], "3", lab.host).fix


def test_a_leader_whose_key_was_freed_cannot_give_up_its_standbys(lab):
    """It returns from a partition with its old view. It has no lease to renew, and Patroni's own client fails to write `sync`."""
    lab.start_etcd("n1")
    keywords = yaml.safe_load((lab.directory("n2") / "settings.yaml").read_text())["patroni"]
    config = SYSTEM.parse({**keywords, "node_silence": "4"})
    wanted = SYSTEM.desired(config, Source(lab.snapshot, "n2", lab.host).read(), Verb.TAKEOVER)
    keys = {"leader": "n3", "config": '{"synchronous_mode": "quorum"}', "sync": '{"leader": "n3", "sync_standby": "n1,n2", "quorum": 1}'}
    known = [json.loads(lab.etcdctl("n1", "put", KEYS + key, value, "-wjson"))["header"]["revision"] for key, value in keys.items()][-1]
    lease = lab.etcdctl("n1", "lease", "grant", "600").split()[1]
    lab.etcdctl("n1", "put", f"{KEYS}leader", "n3", f"--lease={lease}")
    actual = Actual(stored=Stored(keys), answers=dict.fromkeys(("n1", "n2"), Answer("running")))
    (step,) = SYSTEM.plan(actual, replace(wanted, silent=("n3",), dead=("n3",)))
    SYSTEM.apply(config, step, lab.host)
    assert "already expired" in lab.etcdctl("n1", "lease", "timetolive", lease)

    etcd = {"hosts": wanted.etcd["n1"], "protocol": "https", "cacert": config.etcd_ca, "cert": config.etcd_cert}
    settings = {"scope": config.scope, "name": "n3", "ttl": 20, "loop_wait": 2, "retry_timeout": 30, "etcd3": etcd}
    alone = f"from patroni.dcs import get_dcs; print(get_dcs({settings}).write_sync_state('n3', None, 0, version='{known}'))"
    assert lab.as_postgres(sys.executable, "-c", alone) == "None\n"
    assert keys["sync"] in lab.etcdctl("n1", "get", f"{KEYS}sync") and not lab.etcdctl("n1", "get", f"{KEYS}leader")
