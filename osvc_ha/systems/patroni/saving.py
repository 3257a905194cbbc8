"""Saves a member's data while it serves, and turns the saved files into those of a plain container. adoption.py is the way in."""

from __future__ import annotations

import os
import re
import shutil
import stat
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import scratch, untrusted
from osvc_ha.machine.scratch_postgres import SIZES
from osvc_ha.machine.whole_files import LARGEST
from osvc_ha.planner.errors import ApplyError, ConfigError, UnsafePlan
from osvc_ha.plugins.backups.postgres import Session, hold_wal
from osvc_ha.plugins.saving import Facts, Saver, Saving

from .backup import source
from .client import unlogged
from .client.disk import KEPT, RULES
from .client.images import examine_image
from .client.importing import quote_text, run_program
from .client.members import prepare_client
from .client.single_user import PRELOADS_ALONE, Copy, open_copy
from .client.store import keys_of
from .config import DATA, HOME, Config
from .operations import with_etcd
from .state import Actual, plain_server
from .state.archive import HISTORY, position
from .state.keys import Stored
from .state.parameters import place
from .state.rendering import by_hand

LABEL = "backup_label"
CONF = "postgresql.conf"
ALTERED = "postgresql.auto.conf"
# In the member's home: the rows of unlogged tables, during a save.
SAVED_ROWS = "unlogged.saving"
# The application is paused meanwhile.
STOP_SECONDS = 10.0
CHECKPOINT_SECONDS = 3600.0
# What pg_basebackup leaves out too.
EMPTIED = ("pg_wal", "pg_replslot", "pg_dynshmem", "pg_notify", "pg_serial", "pg_snapshots", "pg_stat_tmp", "pg_subtrans")
EXCLUDED = (
    *(f"{folder}/*" for folder in EMPTIED),
    *("postmaster.pid", "postmaster.opts", f"{LABEL}*", "backup_manifest", "tablespace_map", "current_logfiles*"),
    *("base/pgsql_tmp", "base/*/pg_internal.init*", "global/pg_internal.init*"),
)
PATRONIS = ("patroni.dynamic.json", "postgresql.base.conf", *(f"{name}.backup" for name in ("postgresql.base.conf", CONF, *RULES)))
# postgresql.conf is Patroni's. The data's own settings are in the files that it includes.
QUESTION = """
WITH files AS (SELECT * FROM pg_file_settings WHERE name IS NOT NULL AND sourcefile <> current_setting('config_file'))
SELECT jsonb_build_object(
  'standby', pg_is_in_recovery(),
  'version', current_setting('server_version_num')::int,
  'segment', pg_size_bytes(current_setting('wal_segment_size')),
  'tablespaces', ARRAY(SELECT spcname FROM pg_tablespace WHERE spcname NOT IN ('pg_default', 'pg_global')),
  'filed', (SELECT jsonb_object_agg(lower(name), setting ORDER BY seqno) FROM files WHERE sourcefile NOT LIKE '%/postgresql.auto.conf'),
  'altered', (SELECT jsonb_object_agg(lower(name), setting ORDER BY seqno) FROM files WHERE sourcefile LIKE '%/postgresql.auto.conf'))"""
# One statement a line. The first superuser, with the oid 10, cannot be dropped: it is ours only where Patroni has made the database.
OURS = "SELECT oid::regrole FROM pg_roles WHERE rolname IN (E{role}, E{replicator}) AND oid <> 10"
DATABASES = """\
SELECT datallowconn || ' ' || encode(convert_to(datname, getdatabaseencoding()), 'hex') AS found FROM pg_database \
WHERE datconnlimit <> -2 AND (datallowconn OR oid IN (SELECT dbid FROM pg_shdepend))
"""
# These open each index, and so need the libraries of extensions. The commits keep the locks of many tables from adding up.
OPEN_TABLES = """\
DO $$DECLARE who regrole; BEGIN FOR who IN {ours} LOOP EXECUTE format('REASSIGN OWNED BY %s TO %s', who, 10::regrole); END LOOP; END$$;
DO $$DECLARE one regclass; BEGIN \
FOR one IN SELECT oid FROM pg_class WHERE relkind IN ('r', 'm') AND relispopulated AND relpersistence <> 't' LOOP \
EXECUTE format('COPY (SELECT * FROM ONLY %s) TO ''/dev/null''', one); COMMIT; END LOOP; END$$;
"""
# In a real server this would fire event triggers.
REVOKE = """\
DO $$DECLARE who regrole; BEGIN FOR who IN {ours} LOOP EXECUTE format('DROP OWNED BY %s', who); END LOOP; END$$
"""
AT_LAST = """\
DO $$DECLARE who regrole; BEGIN FOR who IN {ours} LOOP EXECUTE format('DROP ROLE %s', who); END LOOP; END$$
SELECT ({sizes}) AS found
"""


def save(config: Config, cluster: Cluster, saver: Saver, host: Host) -> Facts:
    """Save the data directory, and then the WAL that makes it consistent. A restart or a demotion ends the session, and so the save."""
    actual, wanted = with_etcd(config, cluster, host)
    if actual.given.trouble:
        raise ConfigError(actual.given.trouble)
    if untrusted.read_type(Path(config.directory), f"{DATA}/pg_wal") != stat.S_IFDIR:
        raise UnsafePlan(f"{config.file(DATA)}/pg_wal: is missing or behind a symbolic link; put the folder itself in its place")
    layer = saver.scratch / "wal"
    rows = config.file(HOME) / SAVED_ROWS
    with prepare_client(wanted, "psql", config.role, host) as client, hold_wal(*client) as session, ExitStack() as stack:
        found = session.fetch_json(QUESTION)
        _refuse_other_leader(config, "" if found["standby"] else actual.stored.leader, wanted.local)
        if found["tablespaces"]:
            names = ", ".join(found["tablespaces"])
            raise UnsafePlan(f"{config.path} has the tablespaces {names}; move their tables to pg_default, and drop them")
        is_old = found["version"] < 150000
        start = "pg_start_backup('osvc_ha', true, false)" if is_old else "pg_backup_start('osvc_ha', true)"
        stop = "pg_stop_backup(false, false)" if is_old else "pg_backup_stop(false)"
        session.fetch_json(f"SELECT to_json({start})", CHECKPOINT_SECONDS)
        saver.add(config.file(DATA), EXCLUDED)
        readers = stack.enter_context(unlogged.open_sessions(session, *client))
        unlogged.refuse_without_room(readers, config.file(HOME))
        # No application is paused for a session that has ended.
        _refuse_lost_wal(config, session)
        with saver.moment():
            unlogged.take_snapshots(readers, STOP_SECONDS)
            end, label = session.fetch_json(f"SELECT jsonb_build_array(lsn, labelfile) FROM {stop}", STOP_SECONDS)
        # A leader that is cut off serves on for some seconds, while another one takes the writes.
        _refuse_other_leader(config, Stored(keys_of(wanted, actual.given).read()).leader, wanted.local)
        try:
            _copy_wal(config, _list_segments(label, end, found["segment"]), found["segment"], layer)
        finally:
            # A file that PostgreSQL has used again would look whole.
            _refuse_lost_wal(config, session)
        if readers:
            stack.callback(Host().remove_tree, rows)
            unlogged.make_folder(rows, config.user, host)
            unlogged.write_rows(readers, rows)
            saver.add(rows)
    host.replace(layer / LABEL, label, 0o600)
    saver.add(layer)
    return _collect_facts(config, actual, found)


def _refuse_other_leader(config: Config, leader: str, local: str) -> None:
    if leader != local:
        raise ApplyError(f"{config.path}: {local} does not lead any more, so its data may lack commits; repeat the backup")


def _refuse_lost_wal(config: Config, session: Session) -> None:
    kept = f"SELECT to_json(count(restart_lsn) > 0) FROM pg_replication_slots WHERE slot_name = '{session.slot}'"
    if not session.fetch_json(kept):
        raise ApplyError(f"{config.path}: has written more WAL during the backup than wal_keep_mb={config.wal_keep_mb}; raise that keyword")


def _list_segments(label: str, end: str, size: int) -> list[str]:
    """PostgreSQL ends the last file at the stop, so no later write is in it."""
    start = re.match(r"START WAL LOCATION: (\S+) \(file ([0-9A-F]{8})", label)
    if not start:
        raise ApplyError(f"PostgreSQL's {LABEL} begins with {label[:60]!r}, which names no WAL file; use PostgreSQL 13 to 18")
    numbers = range(position(start[1]) // size, (position(end) - 1) // size + 1)
    return ["{}{:08X}{:08X}".format(start[2], *divmod(number, (1 << 32) // size)) for number in numbers]


def _copy_wal(config: Config, segments: Sequence[str], size: int, layer: Path) -> None:
    """A later replica needs the history of the timeline too."""
    try:
        layer.mkdir(0o700)
        (layer / "pg_wal").mkdir(0o700)
        with untrusted.open_entry(config.file(HOME), "data/pg_wal", stat.S_IFDIR) as folder:
            for name in (*segments, *filter(HISTORY.match, os.listdir(folder))):
                with untrusted.open_entry(Path(untrusted.name_descriptor(folder)), name) as file, open(file, "rb", closefd=False) as read:
                    (layer / "pg_wal" / name).touch(0o600)
                    (layer / "pg_wal" / name).write_bytes(read.read(size))
    except OSError as error:
        raise ApplyError(f"the WAL of {config.path} cannot be copied to {layer}: {error}; make room, and repeat the backup") from error


def _collect_facts(config: Config, actual: Actual, found: Mapping[str, Any]) -> dict[str, str]:
    settings = actual.given.settings
    return {
        **{name: getattr(config, name) for name in ("role", "replicator", "user", "engine")},
        CONF: _format_parameters(plain_server.merge_parameters(found["filed"] or {}, by_hand(actual), settings)),
        ALTERED: _format_parameters(plain_server.keep_own(found["altered"] or {})),
        "rules": "\n".join(plain_server.translate_rules(settings)),
        "maps": "\n".join(place(settings, True).maps),
    }


def _format_parameters(parameters: Mapping[str, str]) -> str:
    return "".join(f"{name} = {quote_text(value)}\n" for name, value in parameters.items())


def release(image: str, folder: Path, facts: Facts, parts: Sequence[str], host: Host) -> str:
    """Replay the WAL, read every table, and take out all that the cluster has added."""
    if untrusted.read_type(folder, LABEL) != stat.S_IFREG:
        raise ApplyError(f"{folder}: has no {LABEL}, so it is not a whole backup; fetch the backup again")
    engine = facts["engine"] if shutil.which(facts["engine"]) else "docker"
    # No member's files are read: this node may have none.
    with scratch.folder(host) as nowhere:
        config = Config(directory=str(nowhere), image=image, engine=engine, user=facts["user"])
        examined = examine_image(config, image, host)
    _write_settings(folder, facts, host)
    folder.chmod(0o700)
    run_program(host, "chown", "-hR", f"{config.user}:{config.user}", f"{folder}/")
    with open_copy(config, examined, folder.absolute(), host) as copy:
        holds = _open_databases(copy, examined.major, facts)
    for file in (folder / f"{LABEL}.old", *folder.glob(f"{unlogged.PREFIX}*")):
        host.remove(file)
    return holds


def _write_settings(folder: Path, facts: Facts, host: Host) -> None:
    """The first start of a member has kept the container's rules."""
    rules, maps = (untrusted.read_start(folder, name + KEPT, LARGEST).decode(errors="replace") for name in RULES)
    files = {
        CONF: facts[CONF],
        ALTERED: facts[ALTERED],
        RULES[0]: "".join(f"{rule}\n" for rule in plain_server.add_inner_rules(facts["rules"].splitlines(), rules)),
        RULES[1]: "".join(f"{line}\n" for line in dict.fromkeys((*maps.splitlines(), *facts["maps"].splitlines()))),
    }
    for name in (*files, *PATRONIS, *(name + KEPT for name in RULES), "standby.signal", "recovery.signal"):
        host.remove(folder / name)
    for name, text in files.items():
        host.replace(folder / name, text, 0o600)


def _open_databases(copy: Copy, major: int, facts: Facts) -> str:
    """Load the unlogged rows, read every table, and give what our roles own to the first superuser. Return what the data holds."""
    ours = OURS.format(role=quote_text(facts["role"]), replicator=quote_text(facts["replicator"]))
    opening = unlogged.spell_loading(copy.data) + OPEN_TABLES.format(ours=ours)
    revoking = REVOKE.format(ours=ours)
    failures = []
    for row in copy.run_statements(DATABASES):
        takes_connections, name = row.split()
        database = os.fsdecode(bytes.fromhex(name))
        if major < PRELOADS_ALONE and takes_connections == "true":
            failures += copy.run_in_server(opening, database, facts["role"])
            copy.run_statements(revoking, database)
        else:
            failures += copy.run_statements(opening + revoking, database)
    holds = "".join(copy.run_statements(AT_LAST.format(ours=ours, sizes=SIZES)))
    # A crash would empty these tables too, so they must not keep the others from coming back.
    if lost := unlogged.decode_answers(failures):
        return f"{holds}, but not the rows of the unlogged {', '.join(lost)!r}"
    return holds


SAVING = Saving(source, save, release)
