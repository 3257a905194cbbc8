"""Values, built from the answers of the server and its programs. Pure. Text that cannot be read is always an ObserveError."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from typing import Any

from osvc_ha.machine.mounts import mount_points
from osvc_ha.planner.errors import ObserveError
from osvc_ha.systems.postgres.state import Answer, Directory, Folder, Kind
from osvc_ha.systems.postgres.state.places import Places, parse_links
from osvc_ha.systems.postgres.state.processes import parse_pid_file

# How many names are shown of a folder that is no data directory.
SHOWN = 3

# StartupMessage of protocol 3.0 with user=osvc_ha, as in HAProxy's check.
HELLO = bytes.fromhex("00000016000300007573657200" + "6f7376635f6861" + "0000")
# One row. It also finds errors in the configuration files that would otherwise show only at the next start. Settings that only wait for a
# restart are no errors.
QUESTION = """
SELECT current_setting('server_version_num')::int >= 150000 AS knows_collations \\gset
\\if :knows_collations
\\set changed 'SELECT json_agg(datname) FROM pg_database WHERE datallowconn AND datcollversion <> pg_database_collation_actual_version(oid)'
\\else
\\set changed 'SELECT NULL::json'
\\endif
SELECT has_function_privilege('pg_stat_file(text, boolean)', 'execute') AS sees_files \\gset
\\if :sees_files
\\set modified '(pg_stat_file(file, true)).modification'
\\else
\\set modified 'NULL::timestamptz'
\\endif
SELECT json_build_object(
  'in_recovery', pg_is_in_recovery(),
  'version', current_setting('server_version'),
  'uptime', extract(epoch FROM now() - pg_postmaster_start_time())::bigint,
  'connections', (SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'),
  'most_connections', current_setting('max_connections')::int,
  'checksums', current_setting('data_checksums') = 'on',
  'checksum_failures', (SELECT coalesce(sum(checksum_failures), 0)::bigint FROM pg_stat_database),
  'archiving', (SELECT last_failed_wal FROM pg_stat_archiver
    WHERE last_failed_time > coalesce(last_archived_time, '-infinity')),
  'overdue', (SELECT split_part(min(name), '.ready', 1) FROM pg_ls_archive_statusdir()
    WHERE name LIKE '%.ready' AND modification < now() - interval '1 minute' AND current_setting('archive_mode') <> 'off'),
  'listen', current_setting('listen_addresses'),
  'unread', (SELECT json_agg(file ORDER BY file) FROM (SELECT sourcefile FROM pg_file_settings
    UNION VALUES (current_setting('hba_file')), (current_setting('ident_file'))) every (file) WHERE :modified > pg_conf_load_time()),
  'waiting', (SELECT json_agg(s.name ORDER BY s.name) FROM pg_settings s WHERE context = 'postmaster' AND source <> 'override'
    AND (pending_restart OR lower(s.name) IN (SELECT lower(name) FROM pg_file_settings WHERE error IS NOT NULL))),
  'age', (SELECT max(age(datfrozenxid)) FROM pg_database),
  'files', json_build_object('config_file', current_setting('config_file'), 'hba_file', current_setting('hba_file'),
    'ident_file', current_setting('ident_file'), 'external_pid_file', current_setting('external_pid_file')),
  'data_directory', (SELECT setting FROM pg_file_settings WHERE name = 'data_directory' ORDER BY seqno DESC LIMIT 1),
  'locales', (SELECT json_agg(json_build_array(datname, locale)) FROM pg_database,
    LATERAL (VALUES (datcollate::text), (datctype::text)) needed (locale) WHERE datallowconn),
  'sorted_otherwise', (:changed),
  'wrong_settings', (SELECT coalesce(json_agg(line), '[]') FROM (
    SELECT sourcefile || ':' || sourceline || ': ' || coalesce(name || ': ', '') || error AS line FROM pg_file_settings f
    WHERE error IS NOT NULL AND NOT EXISTS
      (SELECT 1 FROM pg_settings s WHERE s.name = f.name AND (s.pending_restart OR s.context = 'postmaster'))
    UNION ALL SELECT 'pg_hba.conf:' || line_number || ': ' || error FROM pg_hba_file_rules WHERE error IS NOT NULL
    LIMIT 3) files))
"""
# For a role that may not read the configuration files.
QUESTION_PLAIN = """
SELECT json_build_object('in_recovery', pg_is_in_recovery(), 'version', current_setting('server_version'),
  'uptime', extract(epoch FROM now() - pg_postmaster_start_time())::bigint)
"""
REFUSALS = {"57P03": Kind.WAITING, "53300": Kind.FULL}
VERSION = re.compile(r"\(PostgreSQL\) (\d+)")
# psql's message about a database whose locale the node does not have. The two words are in it in every language.
FOREIGN_LOCALE = re.compile(r"LC_(?:COLLATE|CTYPE)\W+([A-Za-z][\w.@-]*)")


def parse_answer(text: str) -> Answer:
    """Return the row of QUESTION, as JSON."""
    try:
        reported = json.loads(text)
        return Answer(
            Kind.ANSWERS,
            in_recovery=_flag(reported["in_recovery"]),
            version=str(reported["version"]).split(" ")[0],
            uptime=_count(reported, "uptime", 0),
            connections=_count(reported, "connections"),
            most_connections=_count(reported, "most_connections"),
            checksums=reported.get("checksums") is True,
            checksum_failures=_count(reported, "checksum_failures", 0),
            archiving=str(reported.get("archiving") or ""),
            age=_count(reported, "age", 0),
            wrong_settings=_lines(reported.get("wrong_settings")),
            files=tuple((str(name), str(path)) for name, path in (reported.get("files") or {}).items()),
            data_directory=str(reported.get("data_directory") or ""),
            locales=tuple(dict.fromkeys((str(database), str(locale)) for database, locale in reported.get("locales") or ())),
            overdue=str(reported.get("overdue") or ""),
            listen=tuple(filter(None, str(reported.get("listen") or "").replace(" ", "").split(","))),
            unread=_lines(reported.get("unread")),
            waiting=_lines(reported.get("waiting")),
            sorted_otherwise=_lines(reported.get("sorted_otherwise")),
        )
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise ObserveError(f"PostgreSQL's answer cannot be read: {text[:200]!r}") from error


def _flag(value: object) -> bool:
    if not isinstance(value, bool):
        raise TypeError(value)
    return value


def _count(reported: dict[str, Any], name: str, default: int = -1) -> int:
    value = reported.get(name, default)
    return value if isinstance(value, int) and not isinstance(value, bool) else default


def _lines(value: object) -> tuple[str, ...]:
    return tuple(" ".join(str(line).split()) for line in value) if isinstance(value, list) else ()


def locale_lacking(words: str) -> str:
    """Return the locale that is missing, from psql's message; "" for any other message."""
    found = FOREIGN_LOCALE.search(words)
    return found.group(1) if found else ""


def parse_locales(text: str) -> frozenset[str]:
    """Parse `locale -a`, in one spelling."""
    return frozenset(map(spelled, text.split()))


def spelled(locale: str) -> str:
    """Return a locale as the C library compares its name: ``de_DE.UTF-8`` is ``de_DE.utf8``."""
    name, dot, rest = locale.partition(".")
    codeset, at, modifier = rest.partition("@")
    return name + dot + "".join(letter for letter in codeset.lower() if letter.isalnum()) + at + modifier


def parse_refusal(message: bytes) -> Answer:
    """Return the first message after HELLO, which shows the state of the server without a login: it demands a login, or has an error.

    Told apart by SQLSTATE, because the message is in the server's language.
    """
    if message[:1] == b"R":
        return Answer(Kind.DENIED, "it demands a login")
    if message[:1] != b"E" or len(message) < 6:
        raise ObserveError(f"what answers on its socket is not PostgreSQL: {message[:40]!r}")
    fields = {field[:1]: field[1:].decode("utf-8", "replace") for field in message[5:].split(b"\0") if field}
    words = " ".join(fields.get(b"M", "an error without a message").split())
    code = fields.get(b"C", "")
    if code in REFUSALS:
        return Answer(REFUSALS[code], words)
    # Class 28: login refused. 3D000: no such database, which comes after the login.
    return Answer(Kind.DENIED if code[:2] in ("28", "3D") else Kind.WAITING, words)


def parse_major(text: str) -> str:
    """Convert ``postgres (PostgreSQL) 15.14 (Debian …)`` -> ``15``; "" for anything else."""
    found = VERSION.search(text)
    return found.group(1) if found else ""


def parse_peek(text: str, places: Places = Places(), volume: str = "") -> Directory:  # noqa: B008
    """Return the output of client/peek.py. ObserveError for anything else.

    volume: its mount point; "" for the file system of the directory.
    """
    try:
        reported = json.loads(text)
        names = reported["names"]
        major = reported.get("major")
        pid_file = reported.get("pid_file")
        found = Directory(Folder.ABSENT, free=reported.get("free", 0), size=reported.get("size", 0))
        if names is None:
            return found
        if not names:
            return replace(found, folder=Folder.EMPTY)
        if major is None:
            return replace(found, folder=Folder.FOREIGN, trouble=" ".join(names[:SHOWN]) + (" …" if len(names) > SHOWN else ""))
        return replace(
            found,
            folder=Folder.CLUSTER,
            major=major,
            owner=reported["owner"],
            standby=reported["standby"],
            recovery=reported["recovery"],
            patroni=reported["patroni"],
            pid_file=None if pid_file is None else parse_pid_file(pid_file),
            configured=reported["configured"],
            links=parse_links(reported["links"], places, volume or reported["home"]),
        )
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise ObserveError(f"the answer about the data directory cannot be read: {text[:80]!r} ({error})") from error


def parse_mounts(text: str) -> tuple[str, ...]:
    """Convert /proc/self/mountinfo to mount points."""
    return tuple(point for _, point in mount_points(text))
