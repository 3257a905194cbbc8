"""A backup of PostgreSQL on one node, and a pooler in front of it."""

import json
import shutil
import subprocess
import sys
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import psycopg
import pytest

from osvc_ha.cluster.snapshot import snapshot_of
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.systems.pgbouncer import SYSTEM as POOLER
from tests.support.calls.pasted import lines
from tests.support.stores.postgres_server import PROGRAMS, SECRET


def test_a_backup_is_verified_and_restored(running, make_blank, agent_keys):
    """With what was committed before it. The scratch server leaves nothing, and a changed byte fails and raises the metric."""
    home, host = running.home, running.host
    document = snapshot_of(running.cluster)
    document["objects"][running.path]["config"] = {"env": {"backup_dir": f"{home}/saved", "metrics_dir": str(home)}}
    (home / "cluster.json").write_text(json.dumps(document))
    (home / "settings.yaml").write_text(json.dumps({"postgres": running.keywords}))
    (home / "scratch").mkdir(0o755)

    def backup(*words):
        where = f"--snapshot={home}/cluster.json", f"--settings={home}/settings.yaml", f"--scratch={home}/scratch"
        return host.run([sys.executable, "-m", "osvc_ha.cli", "backup", running.path, *where, *words], 300)

    running.ask(f"alter system set archive_command = 'touch {home}/archived'")
    assert "is complete" in (done := backup()).out, done
    assert running.ask("select count(*) from pg_replication_slots") == "0"
    assert "restores: 1 databases" in (done := backup("--verify", "--here")).out, done
    assert not list((home / "scratch").iterdir())

    (listed,) = json.loads(backup("--list", "--format=json").out)["backups"]
    file = home / "saved" / Path(listed["backup"]).name
    file.write_bytes(agent_keys.read_backup(listed["backup"]))
    copy = make_blank("copy")
    for line in (line for line in lines("backups", "Restore") if "DIRECTORY" in line):
        own = {"postgres": copy.config.user, "FILE": file, "DIRECTORY": copy.directory}
        subprocess.run([own.get(word, word) for word in line.split()], check=True)
    copy.start()
    assert copy.ask("table kept") == "1"

    file.write_bytes(file.read_bytes().replace(b"# PostgreSQL Client", b"# PostgreSQL client"))
    assert "checksum mismatch" in backup("--verify").err
    assert 'system="postgres",task="verification"} 1\n' in (home / "osvc_ha.prod.pg.backups.prom").read_text()


@pytest.mark.skipif(not shutil.which("pgbouncer"), reason="apt-get install pgbouncer")
def test_the_templates_pooler_takes_prepared_statements_and_stops_with_clients(running, ports, caplog):
    """The driver prepares a query that it has sent five times. An option that is not in force is named. The stop needs no SIGKILL."""
    own = {key: running.keywords[key] for key in ("path", "password_file", "user")}
    own.update(role=running.config.role, server_port=str(running.port), port=str(next(ports)), directory=f"{running.home}/pooler")
    config = POOLER.parse({**own, "pool_mode": "auto", "pgbouncer": shutil.which("pgbouncer"), "psql": str(PROGRAMS / "psql")})
    login = {"host": running.address, "port": config.port, "user": config.role, "password": SECRET, "dbname": "postgres"}
    with ExitStack() as stack:
        try:
            assert not reconcile(POOLER, config, running.cluster, Verb.START, running.host).notes
            clients = [stack.enter_context(psycopg.connect(**login, autocommit=True)) for _ in range(2)]
            assert [one.execute("SELECT %s::int", [7]).fetchone() for one in clients * 10] == [(7,)] * 20
            for options, said in (
                ("max_client_conn=77 query_timeout=1.50", []),
                ("listen_backlog=7", ["PgBouncer runs with listen_backlog=128 instead of 7"]),
                ("pool_sise=7", ["options: PgBouncer has no setting pool_sise, so its next start would fail"]),
            ):
                changed = replace(config, options=tuple(options.split()))
                notes = reconcile(POOLER, changed, running.cluster, Verb.FOLLOW, running.host).notes
                assert [line.partition(";")[0] for line in notes] == said
        finally:
            reconcile(POOLER, config, running.cluster, Verb.STOP, running.host)
    assert "SIGKILL" not in caplog.text
