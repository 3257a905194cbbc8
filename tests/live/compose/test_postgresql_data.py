"""A database moves from PostgreSQL 17 to the node's server, which speaks German and has another time zone."""

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from osvc_ha.cluster.stores import KINDS
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from osvc_ha.machine.interruption import InterruptibleHost
from osvc_ha.machine.psql import Login
from osvc_ha.planner.errors import ApplyError
from osvc_ha.plugins.logins import postgresql_logins
from osvc_ha.systems.application import state
from tests.support.stores.store_moves import AS_POSTGRES, MARKS, NEW, OLD, VERSIONS, Project, serving

pytestmark = MARKS
NEWER = VERSIONS / "postgresql-17/bin"
UNITS = """CREATE TABLE units (id serial, shipped bool, undumped serial); INSERT INTO units VALUES (0, true);
    SELECT pg_extension_config_dump('units', 'WHERE NOT shipped'); SELECT pg_extension_config_dump('units_id_seq', '');"""


def write_start(address, programs, shared, zone, options, more=""):
    return f"""cp -rL {shared} extension; mount --bind extension {shared}
        echo "default_version = '1'" >extension/units.control; echo "{UNITS}" >extension/units--1.sql
        cp -r /usr/lib/locale/C.utf8 de_DE.utf8; export LOCPATH=$PWD TZ={zone}; unset LANGUAGE
        {AS_POSTGRES} {programs}/initdb -NE UTF8 -A trust {options} d
        sed -i '1i host all guest all scram-sha-256' d/pg_hba.conf
        exec {AS_POSTGRES} {programs}/postgres -FD d -k '' -h {address} {more}"""


@pytest.fixture(scope="module")
def servers():
    own = min(Path("/usr/lib/postgresql").glob("*/bin"))
    shared = next((NEWER.parent / "share").rglob("plpgsql.control")).parent
    scripts = {
        OLD: write_start(OLD, NEWER, shared, "Asia/Tokyo", "-U shop --locale C", "-N 33 -c work_mem=7MB -c synchronous_commit=off"),
        NEW: write_start(NEW, own, f"/usr/share/postgresql/{own.parent.name}/extension", "Europe/Berlin", "--locale de_DE.utf8"),
    }
    with serving(KINDS["postgres"], scripts):
        wait_until("PostgreSQL", lambda: not any(Host().run([f"{own}/pg_isready", "-h", address]).code for address in scripts), 60)
        old("CREATE ROLE cashier", "postgres")
        yield


def old(statements, database="shop"):
    return Login(f"{NEWER}/psql", "shop", "", database).ask(OLD, 5432, statements, Host(), 60)


def new(statements, user="osvc_bind.shop.web.db.a", database="shop"):
    return Login(f"{NEWER}/psql", user, "", database).ask(NEW, 5432, statements, Host(), 60)


@pytest.fixture
def project(servers, tmp_path):
    old(r"CREATE DATABASE shop; \c shop \\ CREATE TABLE orders (id serial PRIMARY KEY); INSERT INTO orders DEFAULT VALUES", "postgres")
    made = Project(KINDS["postgres"], "shop", "shop", ("env", f"PGHOST={OLD}", f"PATH={tmp_path}:{NEWER}:/bin"))
    yield made
    made.plan().clear()
    old("DROP DATABASE shop (FORCE)", "postgres")


@pytest.fixture
def change_dump(tmp_path):
    """Gives the container a pg_dump that has these words of the shell after the real one."""
    return lambda words: Host().replace(tmp_path / "pg_dump", f'#!/bin/sh\n{NEWER}/pg_dump "$@" {words}\n', 0o700)


def test_the_application_finds_everything_as_it_was(project):
    """Its own schema, its time zone, its rows in an extension's table, and text that looks like a part of a dump."""
    old(r"""
        CREATE SCHEMA shop; CREATE SCHEMA "a'; \! b"; CREATE EXTENSION citext SCHEMA "a'; \! b"; CREATE EXTENSION units SCHEMA public;
        INSERT INTO units (shipped) VALUES (false);
        CREATE TYPE mood AS ENUM ('sad', 'glad');
        CREATE TABLE notes (gone int, body "a'; \! b".citext, price money, a$b$ varchar(9) CHECK (a$b$ IN ('x', 'y')), mood mood,
            id int GENERATED ALWAYS AS IDENTITY REFERENCES orders ON DELETE CASCADE) WITH (fillfactor = 70);
        ALTER TABLE notes DROP gone; INSERT INTO notes VALUES (E'é\n\\.\n\\! c', 1234.5);
        CREATE UNIQUE INDEX ON notes (a$b$ text_pattern_ops DESC, lower(a$b$)) INCLUDE (price) WITH (fillfactor = 50) WHERE a$b$ IN ('x');
        COMMENT ON TABLE notes IS E'it''s;\n\\! d\n-- e\nCOPY f FROM stdin;\n';
        CREATE TABLE parts (id int PRIMARY KEY REFERENCES orders) PARTITION BY LIST (id); CREATE TABLE "%s<&" PARTITION OF parts DEFAULT;
        CREATE TABLE lines (id int REFERENCES parts); CREATE TABLE bare (); INSERT INTO bare DEFAULT VALUES;
        CREATE FUNCTION two() RETURNS int BEGIN ATOMIC SELECT 1; SELECT 2; END;
        CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS E'BEGIN\n-- it''s $$\nRETURN new;\nEND';
        CREATE TRIGGER pass BEFORE INSERT ON parts FOR EACH ROW EXECUTE FUNCTION pass();
        CREATE RULE twice AS ON DELETE TO lines DO (NOTIFY a; NOTIFY b);
        CREATE MATERIALIZED VIEW clock AS SELECT to_timestamp(0)::timestamp;
        SELECT lo_from_bytea(7, repeat('large', 99999)::bytea);
        ALTER DATABASE shop SET standard_conforming_strings = off; ALTER ROLE shop IN DATABASE shop SET datestyle = SQL, DMY""")
    notes = project.assert_moves_once("5 tables with 3 rows")
    for note in ("sorted by C, and is then sorted by de_DE", "max_connections was '33'", "synchronous_commit was 'off'", "move: cashier"):
        assert note in notes
    assert "keeps its time zone Asia/Tokyo" in notes
    asked = """TABLE notes; TABLE clock; INSERT INTO units (shipped) VALUES (false); TABLE units;
        SHOW work_mem; ALTER TABLE notes ADD b int;
        SELECT to_timestamp(0)::timestamp, two(), md5(lo_get(7)), obj_description('notes'::regclass), nextval('orders_id_seq')"""
    assert new(asked) == old(asked)


def test_one_trial_names_all_obstacles_in_any_language(project):
    """A name cannot send commands to the terminal, and a setting's value is not shown."""
    with pytest.raises(ApplyError, match="FEHLER"):
        new("SELECT 1/0", "postgres", "postgres")
    old("""CREATE DATABASE "host=\x1b[2J"; CREATE VIEW modern AS SELECT any_value(id) FROM orders; CREATE POLICY till ON orders TO cashier;
        CREATE SCHEMA shop; CREATE FUNCTION watch() RETURNS event_trigger LANGUAGE plpgsql SET search_path = "$user" AS 'BEGIN END';
        CREATE EVENT TRIGGER watch ON sql_drop EXECUTE FUNCTION watch(); ALTER DATABASE shop SET app.token = 'hush';
        ALTER DATABASE shop SET lo_compat_privileges = on""")
    old("CREATE TABLE t ()", "host=\x1b[2J")
    found = project.find_obstacles()
    old('DROP DATABASE "host=\x1b[2J"')
    for cause in (r"host=\x1b[2J has data too", "any_value", "cashier", "EVENT TRIGGER watch", '"$user"', "app.token", "lo_compat"):
        assert cause in found
    assert "hush" not in found


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        (r"\! touch {}", r"the command \! of psql"),
        (r"SELECT 1 \g {} ;", "Syntaxfehler"),
        ("RESET ROLE; COPY (SELECT 1) TO '{}';", "pg_write_server_files"),
        ("COPY public.orders (id) FROM stdin;\n2", "ends within a statement"),
        ("COPY public.orders (id) FROM stdin;\ntwo\n\\.", "COPY public.orders: "),
    ],
)
def test_a_dump_is_only_sql_of_the_login(project, change_dump, tmp_path, line, cause):
    """It runs no program, and writes no file."""
    (tmp_path / "more").write_text(line.format(tmp_path / "made") + "\n")
    change_dump(f"| cat - {tmp_path}/more")
    assert cause in project.find_obstacles() and not (tmp_path / "made").exists()


def test_the_superuser_runs_no_function_of_the_dump(project):
    """This one would be preferred to PostgreSQL's own."""
    old("""CREATE FUNCTION format(text, text, name, name) RETURNS text LANGUAGE sql AS 'CREATE ROLE made; SELECT $$SELECT 1$$'""")
    project.move()
    assert not new("SELECT 1 FROM pg_roles WHERE rolname = 'made'")


def test_what_the_login_sees_differently_is_an_obstacle(project, change_dump):
    """No statement fails here. Row security did not apply to the old login, which was a superuser."""
    old("""CREATE UNIQUE INDEX once ON orders (id); CREATE TABLE forgotten ();
        ALTER TABLE orders ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY""")
    change_dump("-T forgotten | sed 's/UNIQUE INDEX/INDEX/'; echo 'ALTER DATABASE shop RESET timezone;'")
    found = project.find_obstacles()
    for cause in ("lacks the table public.forgotten", "index once of public.orders", "filtered by row security", "timezone was"):
        assert cause in found


def test_writes_do_not_disturb_the_trial_and_stop_the_real_move(project, change_dump):
    """After the application has stopped, such a write would be lost."""
    change_dump("; psql -Xqc 'CREATE TABLE late (); INSERT INTO orders DEFAULT VALUES'")
    assert project.rehearse().amount == "1 tables with 1 rows"
    change_dump("; psql -Xqc 'INSERT INTO orders DEFAULT VALUES'")
    with pytest.raises(ApplyError, match=r"number of rows in public\.orders.*last value of public\.orders_id_seq"):
        project.move()


def test_the_real_move_uses_the_published_login(project, published):
    """The cutover makes it between the two steps. After a run that was taken back, it has to be made again."""
    move, binding = project.plan(), project.access.binding
    move.clear()
    postgresql_logins.grant_login(project.access, binding.user(1), "published", "", Host())
    published[binding] = state.Login(binding.key, "published", generation=1, granted=project.access.digest)
    move.copy()
    assert new("TABLE orders; SELECT count(*) FROM pg_user WHERE NOT usesuper", binding.user(1)) == "1\n1"
    move.clear()
    assert not json.loads(project.stored[binding.sec]["osvc_ha"])["granted"]


def test_an_interruption_ends_a_long_statement(project, change_dump):
    """The application is stopped meanwhile."""
    change_dump("; echo 'SELECT pg_sleep(200);'")
    project.copying = project.copying._replace(host=InterruptibleHost())
    with ThreadPoolExecutor(1) as pool:
        move, asked = pool.submit(project.move), "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
        wait_until("the statement", lambda: move.done() or new(asked, "postgres", "postgres"), 60)
        project.copying.host.interrupt()
        assert isinstance(move.exception(60), KeyboardInterrupt)
    project.copying = project.copying._replace(host=Host())


def test_an_answer_that_is_no_answer_is_an_obstacle(project, tmp_path):
    """There is no traceback."""
    Host().replace(tmp_path / "psql", "#!/bin/sh\nseq 3\n", 0o700)
    assert "an answer of db cannot be read" in project.find_obstacles()


@pytest.fixture
def guest(project):
    """Makes the only login whose password is checked, and returns a function that tries it."""
    project.plan().clear()
    postgresql_logins.grant_login(project.access, "guest", "right", "", Host())
    yield lambda password: postgresql_logins.find_refusal(project.access.store, "guest", password, "shop", Host())
    new("ALTER DATABASE shop ALLOW_CONNECTIONS true", "postgres", "postgres")
    postgresql_logins.revoke_login(project.access, "guest", "", Host())


def test_a_full_or_closed_database_is_no_refusal_in_any_language(guest):
    """The message names the user or the database, but a new grant would not help. With a wrong password it would."""
    assert not guest("right")
    for change, words in (
        ("DATABASE shop CONNECTION LIMIT 0", "zu viele Verbindungen für Datenbank"),
        ("DATABASE shop ALLOW_CONNECTIONS false", "akzeptiert gegenwärtig keine Verbindungen"),
        ("ROLE guest CONNECTION LIMIT 0", "zu viele Verbindungen von Rolle"),
    ):
        new(f"ALTER {change}", "postgres", "postgres")
        with pytest.raises(ApplyError, match=words):
            guest("right")
        assert "Passwort-Authentifizierung" in guest("wrong")


def test_a_lost_right_is_a_refusal_in_any_language(guest):
    """The password is right each time."""
    for change, words in (
        ("ALTER ROLE guest VALID UNTIL '2000-01-01'", "Passwort-Authentifizierung"),
        ("ALTER ROLE guest VALID UNTIL 'infinity' NOLOGIN", "keine Berechtigung zum Einloggen"),
        ('ALTER ROLE guest LOGIN; REVOKE "osvc_bind.shop" FROM guest', "keine Berechtigung für Datenbank"),
    ):
        new(change, "postgres", "postgres")
        assert words in guest("right")
