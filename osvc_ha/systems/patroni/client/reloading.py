"""Brings the last leader's data to another image, by a dump and a reload.

pg_upgrade needs both versions in one file system, and keeps indexes that another libc has sorted. The old data stays, as the way back.
"""

from __future__ import annotations

import json
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import scratch
from osvc_ha.machine.accounts import plain_environment
from osvc_ha.machine.scratch_postgres import find_error, is_ready
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.patroni.config import DATA, HOME, SCRIPTS, Config
from osvc_ha.systems.patroni.state.image import Image

from .container import enter_image, supply_scripts

DUMP = f"{HOME}/upgrade.sql"
# No client connects, no job runs, and no commit waits for a replica.
ALONE = ("listen_addresses=", "archive_mode=off", "synchronous_standby_names=", "max_worker_processes=0", "logging_collector=off")
# What initdb has to know.
FIRST = """SELECT json_build_array(pg_get_userbyid(10), quote_ident(pg_get_userbyid(10)), pg_encoding_to_char(encoding), datcollate,
    datctype) FROM pg_database WHERE datname = 'template1'"""
# The first superuser exists already. Only the part with the roles is filtered, because a row of a table may have the same text.
LOAD = r"""{ while IFS= read -r line; do
    case $line in "CREATE ROLE $1;" | "DROP ROLE IF EXISTS $1;") ;; *) printf '%s\n' "$line" ;; esac
    case $line in '\connect '*) break ;; esac
done; cat; } <"$0" | psql -Xqw -v ON_ERROR_STOP=1 -U "$2" -o /dev/null"""


def reload_data(config: Config, old: Image, new: Image, target: Path, settings: list[Path], host: Host) -> None:
    """Make a data directory of the new image with all that the old one has. settings: the files to take along."""
    supply_scripts(config, "", host)
    dump = config.file(DUMP)
    host.remove_tree(target)
    try:
        with _serving(config, old, config.file(DATA), host):
            owner, quoted, encoding, collate, ctype = json.loads(_run(config, old, host, "psql", "-XAtwc", FIRST))
            # Only with --clean does a dump have the settings and rights of the database postgres.
            _run(config, old, host, "pg_dumpall", "-w", "--clean", "--if-exists", f"--file={dump}")
        locale = f"--encoding={encoding}", f"--lc-collate={collate}", f"--lc-ctype={ctype}"
        _run(config, new, host, "initdb", "--data-checksums", "--auth=reject", f"--username={owner}", *locale, f"--pgdata={target}")
        _run(config, new, host, "cp", *map(str, settings), str(target))
        with _serving(config, new, target, host):
            _run(config, new, host, "sh", "-c", LOAD, str(dump), quoted, owner)
            _run(config, new, host, "vacuumdb", "--all", "--analyze-only", "--quiet", "-w")
    except ApplyError as error:
        raise ApplyError(f"{error}; the old data is unchanged") from error
    finally:
        host.remove(dump)


@contextmanager
def _serving(config: Config, image: Image, data: Path, host: Host) -> Iterator[None]:
    """The new server gets Patroni's postgresql.conf too, because the command's libraries and limits are only there."""
    rules = config.file(SCRIPTS) / "upgrade_hba.conf"
    host.replace(rules, "local all all trust\n", 0o644)
    own = f"hba_file={rules}", f"ident_file={data}/pg_ident.conf", f"unix_socket_directories={config.socket_dir}", "port=5432"
    argv = *enter_image(config, image, host), "postgres", "-D", str(data), *(f"--{setting}" for setting in (*own, *ALONE))
    host.remove(data / "postmaster.pid")
    with scratch.server(argv, config.file(SCRIPTS), lambda: is_ready(data, host), host, matters=find_error, gentle=signal.SIGINT):
        yield
        # The shutdown then has little left to write.
        _run(config, image, host, "psql", "-Xqwc", "CHECKPOINT")


def _run(config: Config, image: Image, host: Host, *argv: str) -> str:
    variables = {**plain_environment(""), "PGHOST": config.socket_dir, "PGUSER": config.role, "PGDATABASE": "postgres"}
    done = host.run([*enter_image(config, image, host), *argv], scratch.SECONDS, env=variables)
    if done.code:
        raise ApplyError(f"{argv[0]} of {image}: {done.words.splitlines()[0]}")
    return done.out
