"""Starts a restored data directory of PostgreSQL beside the real server, and reads every table."""

from __future__ import annotations

import os
import re
import signal
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine import scratch
from osvc_ha.machine.accounts import give, plain_environment, run_as
from osvc_ha.planner.errors import ApplyError, UnsafePlan

# Of the backup's own settings nothing is used: they name the real server's ports, files, archive and standbys. Without workers no
# subscription or scheduled job runs.
SETTINGS = {"listen_addresses": "", "port": "5432", "hot_standby": "off", "max_worker_processes": "0", "autovacuum": "off", "fsync": "off"}
# What a replay needs as high as it was, by the words of pg_controldata.
AS_IT_WAS = {"max_prepared_xacts": "max_prepared_transactions", "max_locks_per_xact": "max_locks_per_transaction", "max_connections": ""}
SIZES = "SELECT count(*) || ' databases, ' || pg_size_pretty(sum(pg_database_size(oid))) FROM pg_database WHERE NOT datistemplate"


class Scratch(NamedTuple):
    """Runs a PostgreSQL for one verification.

    data: where the backup is restored. The socket and the settings are beside it. programs, user, role: as the keywords.
    inside: the words that run a program of an image as that account.
    """

    data: Path
    programs: str
    user: str
    role: str
    host: Host
    inside: tuple[str, ...] = ()

    @property
    def home(self) -> Path:
        """The folder above the data."""
        return self.data.parent

    def prepare(self, top: Path, real: Path) -> None:
        """Make an empty data directory, below the empty folder top. real: the service's own data directory."""
        if self.host.names(real / "pg_tblspc"):
            raise UnsafePlan(f"{real} has tablespaces, and a replay of WAL could write into them; try the backup on another machine")
        self.data.mkdir(0o700, parents=True)
        for folder in (top, *top.rglob("*")):
            give(str(folder), self.user)

    def run(self, program: str, *words: str) -> str:
        """Return what one of PostgreSQL's programs prints."""
        variables = {**plain_environment(self.user), "PGHOST": str(self.home), "PGUSER": self.role, "PGDATABASE": "template1"}
        done = self.host.run([*(self.inside or run_as(self.user)), f"{self.programs}/{program}", *words], scratch.SECONDS, env=variables)
        if done.code:
            raise ApplyError(f"{program}: {done.words}")
        return done.out.strip()

    def read_all(self, recovery: Mapping[str, str]) -> str:
        """Says what it holds. recovery: the settings for its replay."""
        control = dict(re.findall(r"^(\w+) setting: +(\d+)$", self.run("pg_controldata", str(self.data)), re.MULTILINE))
        settings = {**SETTINGS, **{name or word: control[word] for word, name in AS_IT_WAS.items()}, **recovery}
        settings.update(shared_preload_libraries=self._libraries(), unix_socket_directories=str(self.home))
        settings.update(hba_file=str(self._write("hba.conf", "local all all trust\n")), ident_file=str(self._write("ident.conf", "")))
        lines = "".join("{} = '{}'\n".format(name, re.sub(r"(['\\])", r"\1\1", value)) for name, value in settings.items())
        for name in ("postgresql.auto.conf", "standby.signal"):
            self.host.remove(self.data / name)
        argv = (*self.inside, f"{self.programs}/postgres", "-D", str(self.data), "-c", f"config_file={self._write('scratch.conf', lines)}")
        user = "" if self.inside else self.user
        with scratch.server(
            argv, self.home, lambda: is_ready(self.data, self.host), self.host, user, matters=find_error, gentle=signal.SIGQUIT
        ):
            self.run("pg_dumpall", "--no-sync", f"--file={os.devnull}")
            return self.run("psql", "-XAtc", SIZES)

    def _libraries(self) -> str:
        """Some extensions refuse a session without theirs. Debian keeps postgresql.conf elsewhere, so a backup may have none."""
        try:
            return self.run("postgres", "-D", str(self.data), "-C", "shared_preload_libraries")
        except ApplyError:
            return ""

    def _write(self, name: str, text: str) -> Path:
        self.host.replace(self.home / name, text, 0o644)
        return self.home / name


def is_ready(data: Path, host: Host) -> bool:
    """Does the server of this data directory take connections?"""
    return (host.read(data / "postmaster.pid", lossy=True) or "").split()[-1:] == ["ready"]


def find_error(line: str) -> str:
    """Return a line of the log if it is an error of PostgreSQL, or of its restore_command."""
    return line if re.search(r"FATAL|PANIC|ERROR|DETAIL", line) else ""
