"""Describes a database as one login sees it. The old and the new server get the same questions.

An object is described by its catalog rows, and not by its SQL: a server may print the same expression differently after a restore.
"""

from __future__ import annotations

import json
import re
from typing import Any, Dict, List, NamedTuple

from osvc_ha.project.apply.copying import Copying

from .servers import Session, ask_old

# The settings that change what a statement means. They count also where the old server has the default.
MEANING = (
    *("timezone", "timezone_abbreviations", "datestyle", "intervalstyle", "search_path", "default_text_search_config", "bytea_output"),
    *("default_transaction_isolation", "standard_conforming_strings", "transform_null_equals", "array_nulls"),
)
OWN_SETTINGS = """SELECT lower(split_part(entry, '=', 1)) FROM pg_db_role_setting, unnest(setconfig) entry
    WHERE setrole IN (0, (SELECT oid FROM pg_roles WHERE rolname = session_user))
    AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))"""
# query_to_xml is the only way to run a computed query without creating a function.
ANSWER = "substring(query_to_xml({}, false, true, '')::text FROM '<answer>(.*)</answer>')"
# pg_settings lacks an application's own settings, such as app.tenant.
IN_FILES = ANSWER.format("$$SELECT string_agg(lower(name), ' ') AS answer FROM pg_file_settings$$")
CHOSEN_SETTINGS = f"""{OWN_SETTINGS}
    UNION SELECT lower(name) FROM pg_settings WHERE source IN ('configuration file', 'command line', 'environment variable')
    UNION SELECT unnest(string_to_array(CASE WHEN current_setting('is_superuser')::bool THEN {IN_FILES} END, ' '))"""
# A login may not read every built-in setting, and pg_settings has those that it may.
SETTINGS = f"""SELECT jsonb_object_agg(asked, jsonb_build_object('context', context, 'own', asked IN ({OWN_SETTINGS}), 'value',
        CASE WHEN name IS NOT NULL OR asked = 'role' OR strpos(asked, '.') > 0 AND {{readable}} THEN current_setting(asked, true) END))
    FROM ({{names}}) names (asked) LEFT JOIN pg_settings ON lower(name) = asked"""
# Counting may take longer than the application's statements may. Compiling the next question would take longer than answering it.
PREPARE = "SELECT count(set_config(name, '0', false)) FROM pg_settings WHERE name ~ '^((statement|lock|transaction)_timeout|jit)$'"

# Is the object o in the schema n the user's? The others come with the server or an extension.
IS_USERS = """nspname !~ '^(pg_|information_schema$)'
    AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (o.tableoid, o.oid, 'e'))"""
RELATIONS = f"""SELECT o.oid AS id, pg_catalog.format('%I.%I', nspname, relname) AS name, o.*
    FROM pg_class o JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind IN ('r', 'p', 'v', 'm', 'f', 'S') AND {IS_USERS}"""
FUNCTIONS = f"""SELECT o.oid AS id,
        pg_catalog.format('%I.%I(%s)', nspname, proname, oidvectortypes(proargtypes)) AS name, proconfig, prosecdef
    FROM pg_proc o JOIN pg_namespace n ON n.oid = pronamespace WHERE {IS_USERS}"""
ANY_TABLE = f"SELECT 1 FROM ({RELATIONS}) relations WHERE relkind IN ('r', 'm') UNION ALL SELECT 1 FROM pg_largeobject_metadata LIMIT 1"
OBJECTS = f"""
    SELECT id, CASE relkind WHEN 'S' THEN 'sequence ' WHEN 'v' THEN 'view ' WHEN 'm' THEN 'view ' ELSE 'table ' END || name, concat_ws(', ',
        CASE WHEN pg_table_is_visible(id) THEN 'in the search_path' ELSE 'outside of the search_path' END,
        CASE WHEN row_security_active(id) THEN 'filtered by row security' END,
        (SELECT string_agg(entry, ', ' ORDER BY entry COLLATE "C") FROM unnest(reloptions) entry WHERE relkind <> 'v'))
    FROM relations
    UNION ALL SELECT id, pg_catalog.format('column %s.%I', name, attname),
        concat_ws(', ', format_type(atttypid, atttypmod),
        CASE WHEN attnotnull THEN 'not null' END, (SELECT collname FROM pg_collation WHERE oid = attcollation))
    FROM relations JOIN pg_attribute ON attrelid = id WHERE attnum > 0 AND NOT attisdropped AND relkind IN ('r', 'p', 'f')
    UNION ALL SELECT i.oid, pg_catalog.format('index %I of %s', i.relname, name),
        concat_ws(', ', amname, i.reloptions, 'order ' || indoption::text,
        CASE WHEN indisunique THEN 'unique' END, CASE WHEN indpred IS NOT NULL THEN 'partial' END,
        ARRAY(SELECT (SELECT attname FROM pg_attribute WHERE attrelid = id AND attnum = place) FROM unnest(indkey) place),
        ARRAY(SELECT (SELECT opcname FROM pg_opclass WHERE oid = class AND NOT opcdefault) FROM unnest(indclass) class))
    FROM relations JOIN pg_index ON indrelid = id JOIN pg_class i ON i.oid = indexrelid JOIN pg_am a ON a.oid = i.relam WHERE indisvalid
    UNION ALL SELECT o.oid, pg_catalog.format('constraint %I of %s', conname, name),
        concat_ws(' ', contype, condeferred, confupdtype, confdeltype)
    FROM relations JOIN pg_constraint o ON conrelid = id WHERE coninhcount = 0 AND contype <> 'n'
    UNION ALL SELECT o.oid, pg_catalog.format('trigger %I of %s', tgname, name),
        CASE tgenabled WHEN 'D' THEN 'disabled' ELSE 'enabled' END
    FROM relations JOIN pg_trigger o ON tgrelid = id WHERE NOT tgisinternal
    UNION ALL SELECT o.oid, pg_catalog.format('policy %I of %s', polname, name), polcmd::text
    FROM relations JOIN pg_policy o ON polrelid = id
    UNION ALL SELECT id, 'function ' || name, CASE WHEN prosecdef THEN 'security definer' ELSE 'security invoker' END FROM functions
    UNION ALL SELECT o.oid, pg_catalog.format('type %I.%I', nspname, typname),
        ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = o.oid ORDER BY enumsortorder)::text
    FROM pg_type o JOIN pg_namespace n ON n.oid = typnamespace WHERE typtype IN ('d', 'e', 'r') AND {IS_USERS}"""
ROWS = ANSWER.format("'SELECT count(*) AS answer FROM ONLY ' || name")
POSITION = ANSWER.format("'SELECT last_value AS answer FROM ' || name")
CONTENTS = f"""WITH relations AS ({RELATIONS}), functions AS ({FUNCTIONS}), objects (id, name, form) AS ({OBJECTS})
    SELECT jsonb_build_object(
        'objects', (SELECT jsonb_object_agg(name, jsonb_build_object('id', id, 'form', form)) FROM objects),
        'rows', (SELECT jsonb_object_agg(name, {ROWS}::bigint) FROM relations WHERE relkind = 'r' AND {{counted}}),
        'sequences', (SELECT jsonb_object_agg(name, {POSITION}::bigint) FROM relations WHERE relkind = 'S' AND {{counted}}),
        'large_objects', (SELECT count(*) FROM pg_largeobject_metadata WHERE {{counted}}),
        'extensions', ARRAY(SELECT jsonb_build_object('name', extname, 'schema', nspname, 'version', extversion)
            FROM pg_extension e JOIN pg_namespace n ON n.oid = extnamespace WHERE extname <> 'plpgsql' ORDER BY e.oid),
        'collation', (SELECT coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale', datcollate::text)
            FROM pg_database d WHERE datname = current_database()),
        'databases', ARRAY(SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate AND datname <> current_database()),
        'users', ARRAY(SELECT rolname FROM pg_roles WHERE rolname !~ '^pg_' AND rolname <> session_user),
        'user_schema', coalesce((SELECT quote_ident(nspname) FROM pg_namespace WHERE nspname = current_user), ''),
        'user_functions', ARRAY(SELECT name FROM functions WHERE strpos(proconfig::text, '$user') > 0))"""


class Survey(NamedTuple):
    """Holds the answers. databases, users: the other ones. user_schema: where "$user" leads, if anywhere. user_functions: rely on that."""

    settings: Dict[str, Dict[str, Any]]
    objects: Dict[str, Dict[str, str]]
    rows: Dict[str, int]
    sequences: Dict[str, int]
    large_objects: int
    extensions: List[Dict[str, str]]
    collation: str
    databases: List[str]
    users: List[str]
    user_schema: str
    user_functions: List[str]

    @property
    def counters(self) -> Dict[str, int]:
        """The numbers that change with the application's writes."""
        return {
            **{f"number of rows in {name}": rows for name, rows in self.rows.items()},
            **{f"last value of {name}": value for name, value in self.sequences.items()},
            **({"number of large objects": self.large_objects} if self.large_objects else {}),
        }


def read_old(copying: Copying) -> Survey:
    """Describe the old database, with one process. A trial counts nothing there, because the application still writes."""
    in_command = re.findall(r"(\w+(?:\.\w+)+)=", " ".join(copying.old.container.words).lower())
    names = ", ".join(f"('{name}')" for name in (*MEANING, "server_encoding", *in_command))
    settings = SETTINGS.format(names=f"{CHOSEN_SETTINGS} UNION VALUES {names}", readable="true")
    statements = ";\n".join((settings, PREPARE, CONTENTS.format(counted=not copying.trial)))
    found, _, contents = map(json.loads, ask_old(copying, statements, copying.old.old_database))
    return _make_survey(found, contents)


def read_new(session: Session, old: Survey) -> Survey:
    """Describe the copy."""
    settings = read_settings(session, old)
    session.execute(PREPARE)
    [(contents,)] = session.execute(CONTENTS.format(counted=True))
    return _make_survey(settings, contents)


def read_settings(session: Session, old: Survey) -> Dict[str, Dict[str, Any]]:
    """Return what a session has for the settings of the old server."""
    # Where a module defines a setting, it may be hidden from a login.
    custom = [name for name, found in old.settings.items() if not found["context"]]
    question = SETTINGS.format(names="SELECT unnest(%(names)s::text[])", readable="asked = ANY (%(custom)s::text[])")
    [(found,)] = session.execute(question, {"names": list(old.settings), "custom": custom})
    return dict(found)


def _make_survey(settings: Any, contents: Any) -> Survey:
    # An aggregate of no rows is null.
    return Survey(settings, **{**contents, **{name: contents[name] or {} for name in ("objects", "rows", "sequences")}})
