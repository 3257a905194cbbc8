"""Creates the old database's extensions. That needs the superuser, so it is done while the new database has nothing of the dump."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from psycopg.sql import SQL, Identifier

from osvc_ha.project.apply.copying import Copying

from .servers import Session, attempt, connect_as_admin

OWNER = "SELECT pg_get_userbyid(datdba) FROM pg_database WHERE datname = current_database()"
INSTALLED = "SELECT extname, nspname FROM pg_extension JOIN pg_namespace n ON n.oid = extnamespace"
# The dump has the user's rows of configuration tables, such as spatial_ref_sys of PostGIS. A preloaded extension may run such rows as jobs
# of the superuser, so its tables stay closed. The right TRIGGER would run the login's code for whoever writes the table.
GRANTS = f"""
    SELECT format('GRANT USAGE ON SCHEMA %s TO %2$I; GRANT SELECT, UPDATE, %3$s %4$s TO %2$I', relnamespace::regnamespace, ({OWNER}),
        CASE relkind WHEN 'S' THEN 'USAGE ON SEQUENCE' ELSE 'INSERT, DELETE ON' END, c.oid::regclass)
    FROM pg_extension JOIN pg_class c ON c.oid = ANY (extconfig)
        OR relkind = 'S' AND c.oid IN (SELECT objid FROM pg_depend WHERE classid = c.tableoid AND refobjid = ANY (extconfig))
    WHERE strpos(current_setting('shared_preload_libraries'), extname) = 0
    UNION ALL
    SELECT format('ALTER SCHEMA %I OWNER TO %I', nspname, ({OWNER})) FROM pg_namespace n
    WHERE nspname !~ '^(pg_|information_schema$|public$)'
        AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (n.tableoid, n.oid, 'e'))"""
# An extension may have its table dumped without that table's sequence, as postgis_topology 3.3 does.
ADVANCES = """
    SELECT pg_catalog.format('SELECT setval(%s, max(%2$I)) FROM %3$s HAVING max(%2$I) >= %4$s',
        seqrelid, attname, attrelid::regclass, seqstart)
    FROM pg_extension JOIN pg_attribute ON attrelid = ANY (extconfig) JOIN pg_depend ON (refobjid, refobjsubid) = (attrelid, attnum)
    JOIN pg_sequence ON (classid, objid) = ('pg_class'::regclass, seqrelid)
    WHERE seqrelid <> ALL (extconfig) AND has_sequence_privilege(seqrelid, 'UPDATE')"""


def find_lacking(copying: Copying, wanted: Sequence[Mapping[str, str]]) -> Iterator[str]:
    """Yield an obstacle for each extension that a member lacks. A replica would fail only after a failover."""
    available = {}
    for node in copying.access.store.members if wanted else ():
        with connect_as_admin(copying, "postgres", node) as admin:
            available[node] = {name for (name,) in admin.execute("SELECT name FROM pg_available_extensions")}
    for name in (extension["name"] for extension in wanted):
        if lacking := [node for node, names in available.items() if name not in names]:
            yield f"PostgreSQL on {', '.join(lacking)} lacks the extension {name}; install it"


def create(copying: Copying, wanted: Sequence[Mapping[str, str]]) -> Iterator[str]:
    """Create each extension in its old schema, and yield the obstacles."""
    if not wanted:
        return
    with connect_as_admin(copying, copying.access.database) as admin:
        installed = dict(admin.execute(INSTALLED).fetchall())
        for name, schema in ((extension["name"], extension["schema"]) for extension in wanted):
            # The binding has put its own extensions into the schema public.
            steps = "DROP EXTENSION IF EXISTS {name} CASCADE;" if installed.get(name, schema) != schema else ""
            steps += "CREATE SCHEMA IF NOT EXISTS {schema};" if schema != "pg_catalog" else ""
            steps += "CREATE EXTENSION IF NOT EXISTS {name} SCHEMA {schema} CASCADE"
            if refusal := attempt(admin, SQL(steps).format(name=Identifier(name), schema=Identifier(schema))):
                yield f"the extension {name}: {refusal}"
        admin.execute(";".join(grant for (grant,) in admin.execute(GRANTS)))


def advance_sequences(session: Session) -> None:
    """Set each sequence that the dump has left out to the highest value in its table. session: of the login."""
    session.execute(";".join(advance for (advance,) in session.execute(ADVANCES)))
