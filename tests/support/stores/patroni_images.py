"""A project's container of PostgreSQL, its logins, and its adoption by the members of a lab."""

from pathlib import Path

import psycopg
import yaml

from osvc_ha.agents.sources.cluster import Source
from osvc_ha.lab.processes import wait_until
from osvc_ha.plugins.adoption import OldServer, load_adoption
from osvc_ha.systems.patroni import SYSTEM
from tests.support.clusters.operated import PATIENCE

ADOPTION = load_adoption("patroni")
COMMAND = "-c shared_preload_libraries=pg_stat_statements -N 150 --work-mem=7MB -c shop.edition=gold -c config_file=/run/outer.conf"
PROJECT = """
CREATE EXTENSION pg_stat_statements; CREATE TABLE orders AS SELECT 7 AS n; ALTER SYSTEM SET temp_buffers = '9MB';
CREATE TABLE notes AS SELECT 'CREATE ROLE shop;' AS line;
CREATE ROLE reader LOGIN PASSWORD 'reads'; GRANT SELECT ON orders TO reader;
CREATE ROLE replicator LOGIN PASSWORD 'theirs'; CREATE ROLE barred LOGIN PASSWORD 'barred';
SET password_encryption = md5; CREATE ROLE old LOGIN PASSWORD 'old'; CREATE SCHEMA AUTHORIZATION old CREATE TABLE own (n int);
CREATE DATABASE second OWNER old LOCALE 'C.UTF-8' ENCODING UTF8 TEMPLATE template0;
CREATE UNLOGGED TABLE sessions (n serial PRIMARY KEY, word text);
"""
SETTINGS = ["max_connections", "work_mem", "temp_buffers", "shop.edition", "timezone", "shared_preload_libraries"]
# (user, password, database, statement) -> the answer, or a part of the refusal.
LOGINS = {
    ("shop", "weak", "shop", "SELECT rolsuper FROM pg_roles WHERE rolname = user"): "True",
    ("shop", "weak", "shop", "SELECT count(*) > 0 FROM pg_stat_statements"): "True",
    ("shop", "weak", "shop", f"SELECT concat_ws(' ', {', '.join(f'current_setting({name!r})' for name in SETTINGS)})"): (
        "150 7MB 9MB gold Asia/Tokyo pg_stat_statements"
    ),
    ("shop", "weak", "shop", "SELECT count(*) FROM notes"): "1",
    ("shop", "wrong", "shop", "SELECT 1"): "password authentication failed",
    ("reader", "reads", "shop", "TABLE orders"): "7",
    ("reader", "reads", "shop", "DELETE FROM orders"): "permission denied",
    ("replicator", "theirs", "shop", "SELECT rolreplication FROM pg_roles WHERE rolname = user"): "False",
    ("barred", "barred", "shop", "SELECT 1"): "pg_hba.conf rejects",
    ("old", "old", "shop", "INSERT INTO own VALUES (1) RETURNING n"): "1",
    ("old", "old", "second", "SELECT datcollate FROM pg_database WHERE datname = current_database()"): "C.UTF-8",
    ("old", "old", "shop", "SELECT datcollate FROM pg_database WHERE datname = current_database()"): "C",
}


def read_config(lab, node):
    return SYSTEM.parse(yaml.safe_load((lab.directory(node) / "settings.yaml").read_text())["patroni"])


def connect(lab, node, user, password, database):
    where = {"host": lab.addresses[node], "port": lab.ports["postgres"], "dbname": database}
    return psycopg.connect(**where, user=user, password=password, client_encoding="UTF8", autocommit=True)


def ask(lab, node, user, password, database, statement):
    try:
        with connect(lab, node, user, password, database) as session:
            cursor = session.execute(statement)
            return str(cursor.fetchone()[0]) if cursor.description else ""
    except psycopg.Error as error:
        return str(error)


def assert_logins(lab, node):
    for login, expected in LOGINS.items():
        answer = ask(lab, node, *login)
        assert answer == expected or (" " in expected and expected in answer), login


def await_leader(lab, node):
    wait_until(f"{node} leads", lambda: ask(lab, node, "shop", "weak", "shop", "SELECT pg_is_in_recovery()") == "False", PATIENCE, 0.2)


def await_container(engine, name):
    def is_ready():
        done = engine.attempt("exec", name, "pg_isready", "-h127.0.0.1")
        assert not done.stderr, engine.attempt("logs", name).stderr
        return done.returncode == 0

    wait_until(f"the server {name}", is_ready, PATIENCE, 0.2)


def start_old_server(lab, engine):
    """As Immich's image, it reads a file outside of its data that includes the one inside. Its encoding is SQL_ASCII."""
    data = lab.run.directory / "old"
    outer = lab.write("outer.conf", "include '/var/lib/postgresql/data/postgresql.conf'\ntimezone = 'Asia/Tokyo'\n")
    variables = (
        "--env=POSTGRES_USER=shop",
        "--env=POSTGRES_PASSWORD=weak",
        "--env=POSTGRES_DB=shop",
        "--env=POSTGRES_INITDB_ARGS=--locale=C",
    )
    mounts = f"--volume={data}:/var/lib/postgresql/data", f"--volume={outer}:/run/outer.conf"
    engine.must("run", "--detach", "--name=old", "--network=none", *variables, *mounts, "postgres:old", "postgres", *COMMAND.split())
    await_container(engine, "old")
    engine.must("exec", "-i", "old", "psql", "-vON_ERROR_STOP=1", "-Ushop", text=PROJECT)
    rules = (data / "pg_hba.conf").read_text().replace("host all all all scram-sha-256", "host all barred all reject\nhost all all all md5")
    (data / "pg_hba.conf").write_text(rules)
    return data, OldServer((engine.program, "exec", "-i", "old"), "shop", "weak", ["172.18.0.0/16"])


def adopt(lab, engine):
    """The old server is killed, so the copy has to be recovered."""
    data, old = start_old_server(lab, engine)
    lab.give("patroni", settings=lab.run.directory / "settings.yml")
    lab.start_etcd("n1")
    adopt_container(lab, engine, data, old)


def start_adopted(lab):
    """Start the first member as the import does."""
    lab.start("n1")
    ADOPTION.resume(read_config(lab, "n1"), Source(lab.snapshot, "n1", lab.host).read(), lab.host)


def adopt_container(lab, engine, data, old, end="kill"):
    config, cluster = read_config(lab, "n1"), Source(lab.snapshot, "n1", lab.host).read()
    survey = ADOPTION.survey(config, old, lab.host)
    assert survey.data == "/var/lib/postgresql/data" and not ADOPTION.has_data(config, cluster, lab.host)
    for file, text in survey.files.items():
        Path(file).write_text(text)
    engine.must(end, old.inside[-1])
    original = {file: file.stat().st_ctime_ns for file in data.rglob("*")}
    place, owner = ADOPTION.make_place(config, lab.host)
    assert lab.host.run(["rsync", "-a", f"--chown={owner}", f"{data}/", str(place)], PATIENCE).code == 0
    ADOPTION.finish(config, cluster, survey, lab.host)
    assert ADOPTION.has_data(config, cluster, lab.host) and original == {file: file.stat().st_ctime_ns for file in data.rglob("*")}
