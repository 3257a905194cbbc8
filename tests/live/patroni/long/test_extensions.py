"""A backup of PostgreSQL 14 opens although an index needs a preloaded library, as VectorChord's does for Immich."""

import pytest

from osvc_ha.host import Host
from osvc_ha.plugins.saving import load_saving
from tests.support.clusters.operated import other_version
from tests.support.nodes.private_engine import running_engine, why_no_engine
from tests.support.stores.patroni_images import await_container

pytestmark = [pytest.mark.timeout(600), pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())]
# pg_stat_statements refuses a call unless it was preloaded, and the planner calls it when it opens this index.
PROJECT = """
CREATE ROLE osvc_ha SUPERUSER LOGIN; CREATE EXTENSION pg_stat_statements;
CREATE FUNCTION preloaded() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 0 * count(*)::int FROM public.pg_stat_statements(false)';
CREATE TABLE photos AS SELECT 7 AS n; CREATE INDEX ON photos ((n + preloaded())); ALTER TABLE photos OWNER TO osvc_ha;
CREATE UNLOGGED TABLE sessions (n int); CREATE INDEX ON sessions ((n + preloaded()));
CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE division_by_zero; END';
CREATE EVENT TRIGGER refuse ON ddl_command_start EXECUTE FUNCTION refuse();
ALTER DATABASE shop SET default_transaction_read_only = on;
"""
FACTS = {
    "role": "osvc_ha",
    "replicator": "osvc_ha_replicator",
    "user": "4711",
    "postgresql.conf": "shared_preload_libraries = 'pg_stat_statements'\nlisten_addresses = '*'\n",
    "postgresql.auto.conf": "",
    "rules": "",
    "maps": "",
}


def test_a_backup_of_version_14_opens_with_its_libraries(tmp_path):
    """Single-user mode would load none. No event trigger or setting of the database is in the way."""
    programs = other_version("postgresql-14").resolve()
    host = Host()
    folder = tmp_path / "saved"
    with running_engine() as engine:
        engine.make_image("postgres:14", programs, programs.parent / "share", *(programs.parent / "lib").glob("*.so*"))
        variables = "--env=POSTGRES_USER=shop", "--env=POSTGRES_DB=shop"
        command = "postgres", "--shared_preload_libraries=pg_stat_statements"
        engine.must("run", "--detach", "--name=old", "--network=none", *variables, "postgres:14", *command)
        await_container(engine, "old")
        engine.must("exec", "-i", "old", "psql", "-vON_ERROR_STOP=1", "-Ushop", text=PROJECT)
        names = engine.must(
            "exec", "old", "psql", "-AtF.", "-Ushop", "-cSELECT oid, 'sessions'::regclass::oid FROM pg_database WHERE datname = user"
        )
        engine.must("exec", "old", "pg_basebackup", "-Ushop", "--checkpoint=fast", "-D/tmp/saved")
        engine.must("cp", "old:/tmp/saved", folder)
        (folder / f"osvc_ha.unlogged.{names}").write_text("8\n")

        holds = load_saving("patroni").release("postgres:14", folder, {**FACTS, "engine": engine.program}, (), host)

        assert holds.startswith("2 databases, ") and "not" not in holds
        assert host.run(["chown", "-R", "70:70", str(folder)]).code == 0
        engine.must(
            "run", "--detach", "--name=new", "--network=none", f"--volume={folder}:/var/lib/postgresql/data", "postgres:14", "postgres"
        )
        await_container(engine, "new")
        questions = "-cTABLE photos", "-cTABLE sessions", "-cSELECT rolname FROM pg_roles WHERE rolcanlogin"
        assert engine.must("exec", "new", "psql", "-XAt", "-Ushop", *questions).split() == ["7", "8", "shop"]
