"""Copies a database that ran without Patroni, and prepares the copy for it. The original is only read, so it is the way back."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import stat
import sys
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine import untrusted
from osvc_ha.machine.accounts import account, english_environment, give, own_folder, plain_environment, run_as
from osvc_ha.machine.confinement import SOURCE, confine_folder
from osvc_ha.machine.whole_files import LARGEST
from osvc_ha.planner.errors import ApplyError, ConfigError, UnsafePlan
from osvc_ha.planner.values import at
from osvc_ha.systems.patroni.config import DATA, HOME, Config
from osvc_ha.systems.patroni.state import Given
from osvc_ha.systems.patroni.state.archive import SEGMENT
from osvc_ha.systems.patroni.state.parameters import place, spelled

from .disk import lacks_locale, read_control
from .rotation import QUIET

# A throwaway copy of a database without its tables and its WAL, on which an import is tried. The original may run.

# The old server may have most of the memory.
SMALL = ("shared_buffers=16MB", "huge_pages=off", "fsync=off")
# Folders that can be large, or that belong to the running server. The copy has them without their files.
EMPTY = ("log", "pg_log", "pg_dynshmem", "pg_logical", "pg_replslot", "pg_stat_tmp", "pg_twophase", "pg_wal")
# The beginning of its row in pg_database: the number, and the name.
TEMPLATE = re.compile(rb"(.{4})template1\0{55}", re.DOTALL)
SECONDS = 60.0
COPY = ("xargs", "-0", "cp", "-R", "--parents", "--reflink=auto")


@contextlib.contextmanager
def catalogs(config: Config, source: Path, host: Host) -> Iterator[Path]:
    """Yield the copy's data directory, in which the database template1 can be opened."""
    account(config.user)
    data = Path(tempfile.mkdtemp(prefix="osvc_ha-import-"))
    try:
        try:
            _copy(source, data, host)
        except OSError as error:
            raise ApplyError(f"{source}: its catalogs cannot be copied to {data}: {str(error)[:300]}") from error
        reset = [*run_as(config.user), f"{config.programs}/pg_resetwal", "--force", str(data)]
        for argv in (["chown", "-R", f"{config.user}:", str(data)], reset):
            done = host.run(argv, SECONDS, env=plain_environment(config.user))
            if done.code:
                raise ApplyError(done.words)
        yield data
    finally:
        host.remove_tree(data)


def _copy(source: Path, data: Path, host: Host) -> None:
    templates = _templates(source, host)
    files = []
    for folder, folders, names in os.walk(source, followlinks=True):
        inside = Path(folder).relative_to(source)
        (data / inside).mkdir(exist_ok=True)
        if inside.parts == ("base",):
            folders[:] = templates.intersection(folders)
        elif not (inside.parts and inside.parts[0] in EMPTY):
            files += [str(inside / name) for name in names if name != "postmaster.pid" and Path(folder, name).is_file()]
    # pg_resetwal goes on after the last name. No page may be newer than the WAL.
    for name in sorted(filter(SEGMENT.match, host.names(source / "pg_wal")), key=lambda name: name[8:])[-1:]:
        (data / "pg_wal" / name).touch()
    _copy_as_owner(source, files, data, host)


def _copy_as_owner(source: Path, names: Iterable[str], target: Path, host: Host) -> None:
    """Copy entries of a data directory into a folder, with the rights of that directory's owner.

    Links are followed, because pg_wal may be on another disk. But a container's link may lead to a file that only root may read.
    """
    owner = source.stat()
    if owner.st_uid == 0:
        _copy_without_links(source, names, target, host)
        return
    rights: tuple[str, ...] = ()
    if os.geteuid() == 0:
        run_program(host, "chown", "-R", str(owner.st_uid), str(target))
        # A container could also give its directory to a group such as shadow.
        rights = "setpriv", f"--reuid={owner.st_uid}", f"--regid={account('nobody').pw_gid}", "--clear-groups", "--"
    # The owner may be unable to pass the folders above these two, so root opens them.
    opened = "sh", "-c", 'exec 3<"$1" && cd "$0" && shift && exec "$@"', str(source.absolute()), str(target)
    try:
        run_program(host, *opened, *rights, *COPY, "-Lt", "/proc/self/fd/3/", "--", text="\0".join(names))
    except ApplyError as error:
        raise ApplyError(f"{error}; the copy needs room, and the owner of {source} must be able to read each file") from error


def _copy_without_links(source: Path, names: Iterable[str], target: Path, host: Host) -> None:
    for name, facts in untrusted.walk_entries(source):
        if stat.S_ISLNK(facts.st_mode):
            raise ApplyError(f"{name!r} is a symbolic link, which root does not follow; give {source} to the account of its server")
    inside = *confine_folder(SOURCE, source.absolute()), "env", "-C", SOURCE
    run_program(host, *inside, *COPY, "-Lt", str(target), "--", text="\0".join(names))


def _templates(source: Path, host: Host) -> set[str]:
    """Return the folder of template1. It is 1, unless somebody has made that database anew."""
    if "1" in host.names(source / "base"):
        return {"1"}
    files = (untrusted.read_start(source, f"global/{name}", LARGEST) for name in host.names(source / "global") if name.isdecimal())
    return {str(int.from_bytes(number, sys.byteorder)) for file in files for number in TEMPLATE.findall(file)}


COPY_SECONDS = 86400.0
SINGLE_SECONDS = 300.0
# Patroni takes these from etcd alone: parameter -> its name in the control file, and Patroni's default.
IN_ETCD = {
    "max_connections": ("max_connections", "100"),
    "max_locks_per_transaction": ("max_locks_per_xact", "64"),
    "max_prepared_transactions": ("max_prepared_xacts", "0"),
    "max_wal_senders": ("max_wal_senders", "10"),
    "max_worker_processes": ("max_worker_processes", "8"),
    "track_commit_timestamp": ("track_commit_timestamp", "off"),
    "wal_level": ("wal_level", "replica"),
}
# They lead to the original, or to its standbys.
DROPPED = ("data_directory", "hba_file", "ident_file", "external_pid_file", "stats_temp_directory", "synchronous_standby_names")
# In a database with the encoding SQL_ASCII, psycopg would give Patroni bytes for text, and no replica would become synchronous.
AS_TEXT = """\
DO $$BEGIN IF (SELECT encoding = 0 FROM pg_database WHERE datname = 'postgres') THEN \
ALTER ROLE "{role}" IN DATABASE postgres SET client_encoding = UTF8; END IF; END$$
"""
# One statement a line. The server reads its own files, with all that they include.
STATEMENTS = """\
SET password_encryption = 'scram-sha-256'
DO $$BEGIN IF to_regrole('{replicator}') IS NULL THEN CREATE ROLE {replicator}; END IF; END$$
ALTER ROLE {replicator} LOGIN REPLICATION PASSWORD E{password}
ALTER ROLE "{role}" PASSWORD E{password}
SELECT encode(convert_to(json_build_array(\
(SELECT json_object_agg(lower(name), setting ORDER BY seqno) FROM pg_file_settings WHERE name IS NOT NULL), \
ARRAY(SELECT rolname FROM pg_authid WHERE rolpassword LIKE 'md5%'), \
ARRAY(SELECT json_build_array(datname, unnest(ARRAY[datcollate, datctype])) FROM pg_database WHERE datallowconn)\
)::text, 'UTF8'), 'hex') AS found
"""
STATE = "Database cluster state"
LOCALE_REMEDY = "this node lacks that locale; add it on every node with `dpkg-reconfigure locales`"
# In PostgreSQL's words -> what to do.
REMEDIES = {
    r'"lc_\w+"|LC_(COLLATE|CTYPE)': LOCALE_REMEDY,
    r"role .* does not exist": "set the keyword role to the superuser of this database",
    r"could not (access file|load library)": "install that extension on every node",
    r"Permission denied": "let the account of the keyword user read that file",
}


class Opened(NamedTuple):
    """Holds what the opened copy has shown.

    settings: of the files. weak: roles whose passwords are stored as MD5. locales: (database, a locale that it needs).
    """

    settings: dict[str, str]
    weak: list[str]
    locales: list[tuple[str, str]]


def examine(config: Config, given: Given, source: Path, file: Path, host: Host) -> list[str]:
    """Raise HaError when the import would fail, or the database would not be the same under Patroni. It may still run. Returns warnings."""
    version = untrusted.read_start(source, "PG_VERSION", 8).decode(errors="replace").strip()
    if not version or "global" not in host.names(source):
        raise ConfigError(f"{source}: is no data directory of PostgreSQL; `SHOW data_directory` names it")
    if f") {version}." not in host.run([f"{config.programs}/postgres", "--version"]).out:
        raise ConfigError(f"{source}: is of PostgreSQL {version}, and programs={config.programs} is not; name that version's programs")
    if not file.is_file():
        raise ConfigError(f"{file}: no such file; name postgresql.conf with --config-file (Debian has it below /etc/postgresql)")
    if host.names(source / "pg_tblspc"):
        raise ConfigError(f"{source}: has tablespaces, which copy and original would share; move their tables to pg_default, and drop them")
    if "standby.signal" in host.names(source):
        raise ConfigError(f"{source}: is a standby; import the primary's data")
    control = read_control(config, source, host)
    said = place(given.settings, True).dcs["postgresql"]["parameters"]
    own = {name: control.get(f"{word} setting") for name, (word, _) in IN_ETCD.items() if name not in said}
    lost = ", ".join(f"{name}: {value}" for name, value in own.items() if value and value != IN_ETCD[name][1])
    if lost:
        raise ConfigError(f"{source}: Patroni would reset {lost}; write that below postgresql.parameters in `settings`")
    warnings = _room(config, source, host)
    with catalogs(config, source, host) as data:
        try:
            _refuse_lacking(config, given, data, _open(config, given, data, _within(file, source, data), host, *SMALL), host)
        except ApplyError as error:
            late = "" if control.get(STATE) == "shut down" else ". What has changed since the last CHECKPOINT is not seen"
            raise ConfigError(f"{source}: a trial with a copy of its catalogs fails: {error}{late}") from error
    return warnings


def _room(config: Config, source: Path, host: Host) -> list[str]:
    """Only a warning, because a file system may compress the copy, or share its blocks."""
    for link in (source / name for name in host.names(source)):
        if link.is_symlink() and not link.exists():
            raise ConfigError(f"{link}: is a link to {os.readlink(link)}, which this node does not have; mount it there")
    reported = host.run(["du", "-sLk", str(source)], SINGLE_SECONDS).out.partition("\t")[0]
    folder = next(path for path in config.file(DATA).parents if path.is_dir())
    size = int(reported or 0) >> 10
    free = shutil.disk_usage(folder).free >> 20
    return [f"the copy needs {size} MB, and {folder} has {free} MB free; make room, or set the keyword directory"] if size > free else []


def _refuse_lacking(config: Config, given: Given, data: Path, found: Opened, host: Host) -> None:
    """What the import would get over, and the clients or the first start would not."""
    for database, locale in found.locales:
        if lacks_locale(locale, host):
            raise ApplyError(f"the database {database} has the locale {locale}; {LOCALE_REMEDY}")
    own = {**place(given.settings, True).dcs["postgresql"]["parameters"], **(at(given.settings, "postgresql.parameters") or {})}
    settings = {"ssl_cert_file": "server.crt", "ssl_key_file": "server.key", **found.settings, **own}
    for name in ("ssl_cert_file", "ssl_key_file") if spelled(settings.get("ssl")) == "on" and not config.tls else ():
        if host.run([*run_as(config.user), "test", "-r", str(data / settings[name])]).code:
            raise ApplyError(f"{config.user} cannot read {name} {settings[name]}; put it on every node, or set ssl: off in `settings`")


def copy(config: Config, given: Given, source: Path, file: Path, host: Host) -> list[str]:
    """Returns the roles whose passwords are stored as MD5. The copy gets its name when it is whole and on disk."""
    before = read_control(config, source, host)
    half = config.file(f"{DATA}.importing")
    state = before.get(STATE, "unreadable")
    if state != "shut down":
        raise UnsafePlan(f"{source}: its state is {state!r}; stop PostgreSQL cleanly, on the primary")
    own_folder(config.file(HOME), config.user)
    host.remove_tree(half)
    try:
        host.make_directory(half, 0o700)
        _copy_as_owner(source, host.names(source), half, host)
        run_program(host, "chown", "-R", f"{config.user}:", str(half))
        if read_control(config, source, host) != before:
            raise UnsafePlan(f"{source}: PostgreSQL was started during the copy; stop it, and keep it from starting")
        weak = _prepare(config, given, half, source, file, host)
        run_program(host, "sync", "-f", str(half))
        host.move(half, config.file(DATA))
    finally:
        host.remove_tree(half)
    return weak


def _within(file: Path, source: Path, data: Path) -> Path:
    """A file among the data is read from the copy: the original may belong to another account, such as a container's."""
    return data / file.relative_to(source) if file.is_relative_to(source) else file


def _open(config: Config, given: Given, data: Path, file: Path, host: Host, *more: str) -> Opened:
    """Set the passwords in a copy, and read its settings."""
    options = (f"--{setting}" for setting in (f"data_directory={data}", f"config_file={file}", "exit_on_error=on", *QUIET, *more))
    argv = [*run_as(config.user), f"{config.programs}/postgres", "--single", "-D", str(data), *options, "template1"]
    statements = (AS_TEXT + STATEMENTS).format(replicator=config.replicator, role=config.role, password=quote_text(given.password))
    done = host.run(argv, SINGLE_SECONDS, statements, english_environment(config.user))
    found = re.search(r'found = "(\w+)"', done.out)
    if done.code or not found:
        words = done.words
        causes = re.findall(r"(?:FATAL|PANIC|ERROR|DETAIL|LOG(?=: +(?:could not|invalid value|syntax|unrecognized))): +(.+)", words)
        remedy = next((remedy for sign, remedy in REMEDIES.items() if re.search(sign, words)), "")
        raise ApplyError("; ".join(filter(None, (f"postgres: {' / '.join(causes) or words}", remedy))))
    settings, weak, locales = json.loads(bytes.fromhex(found[1]))
    return Opened(settings or {}, weak, locales)


def _prepare(config: Config, given: Given, data: Path, source: Path, file: Path, host: Host) -> list[str]:
    settings, weak, _ = _open(config, given, data, _within(file, source, data), host)
    write_settings(config, data, settings, str(file), host)
    return list(weak)


def write_settings(config: Config, data: Path, settings: Mapping[str, str], origin: str, host: Host) -> None:
    """Give a copy the settings of all files of the original, in its own postgresql.conf."""
    lines = "".join(f"{name} = {quote_text(value)}\n" for name, value in settings.items() if name not in DROPPED)
    # What ALTER SYSTEM has set is among them. Left in its own file, it would overrule Patroni.
    for name, text in {"postgresql.conf": f"# The settings of {origin}.\n{lines}", "postgresql.auto.conf": ""}.items():
        host.replace(data / name, text, 0o600)
        give(str(data / name), config.user)


def quote_text(text: str) -> str:
    """Return a string for postgresql.conf, or after an E for SQL."""
    return "'" + text.replace("\\", "\\\\").replace("'", "''").replace("\n", "\\n") + "'"


def run_program(host: Host, *argv: str, text: str = "") -> None:
    """Run a program that may read or write all data. ApplyError with its words."""
    done = host.run(argv, COPY_SECONDS, text)
    if done.code:
        raise ApplyError(done.words)
