"""Opens a copy of a data directory in single-user mode. That needs no login, and runs no job, subscription or event trigger."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.sources.images import translate_reference
from osvc_ha.host import Host
from osvc_ha.machine import scratch
from osvc_ha.machine.accounts import english_environment, own_folder, run_as
from osvc_ha.planner.errors import ApplyError
from osvc_ha.plugins.containers import confine_account, remove_container
from osvc_ha.systems.patroni.config import Config
from osvc_ha.systems.patroni.state.image import Image

from .rotation import QUIET

# Nothing may be archived, or wait for a standby or for a prepared transaction. A real server may have most of this node's memory.
OPTIONS = (
    *("exit_on_error=on", "archive_mode=off", "synchronous_standby_names=", "lock_timeout=10s", "statement_timeout=0"),
    *("shared_buffers=128MB", "huge_pages=off", "default_transaction_read_only=off", "search_path=pg_catalog", "log_destination=stderr"),
    *QUIET,
)
# Single-user mode loads shared_preload_libraries only from this version on.
PRELOADS_ALONE = 15
# In the container of a copy: the folder of a server's socket and login rules.
RUN = "/run/osvc_ha.copy"
# A server that only we reach, and that starts no job or subscription.
CLOSED = (
    *("listen_addresses=", "port=5432", f"unix_socket_directories={RUN}", f"hba_file={RUN}/rules", "ssl=off"),
    *("max_worker_processes=0", "autovacuum=off", "logging_collector=off"),
)
# The arguments are the programs' folder, the data, the server's options, those of the session, the role and the database.
SERVE = f"""
"$0/pg_ctl" start -sw -t 86400 -D "$1" -o "$2" </dev/null >&2 || exit
PGOPTIONS=$3 PGUSER=$4 PGDATABASE=$5 "$0/psql" -XqAtw -vON_ERROR_STOP=1 -h {RUN} -p 5432
code=$?
"$0/pg_ctl" stop -sw -t 86400 -D "$1" >&2 && exit $code
"""
# These overrule the settings of a database or a role.
SESSION = "-clock_timeout=10s -cstatement_timeout=0 -cdefault_transaction_read_only=off -csearch_path=pg_catalog"


class Copy(NamedTuple):
    """Runs PostgreSQL's programs on a copy. inside: the words in front of a program. programs: their directory."""

    data: Path
    inside: tuple[str, ...]
    programs: str
    host: Host

    def run_program(self, program: str, *words: str, text: str = "") -> str:
        """Return what it prints. ApplyError with its reasons."""
        return self._run(program, [f"{self.programs}/{program}", *words], text)

    def _run(self, program: str, argv: Sequence[str], text: str) -> str:
        done = self.host.run([*self.inside, *argv], scratch.SECONDS, text, english_environment(""))
        if done.code:
            causes = re.findall(r"(?:FATAL|PANIC|ERROR|DETAIL): +(.+)", done.words)
            raise ApplyError(f"{program} refuses the data in {self.data}: {' / '.join(causes) or done.words}")
        return done.out

    def run_statements(self, statements: str, database: str = "postgres") -> list[str]:
        """Replay the WAL, run one statement a line, and shut down cleanly. Return the values of the column `found`."""
        options = (f"--{setting}" for setting in OPTIONS)
        printed = self.run_program("postgres", "--single", "-D", str(self.data), *options, "--", database, text=statements)
        return re.findall(r'found = "(.*)"\t', printed)

    def run_in_server(self, statements: str, database: str, role: str) -> list[str]:
        """Run statements in a real server of the copy's image, which loads the extensions' libraries. Return the lines of the answer."""
        options = shlex.join(f"--{setting}" for setting in (*OPTIONS, *CLOSED))
        argv = ["/bin/sh", "-c", SERVE, self.programs, str(self.data), options, SESSION, role, database]
        return self._run("postgres", argv, statements).splitlines()


@contextmanager
def open_copy(config: Config, image: Image, data: Path, host: Host) -> Iterator[Copy]:
    """With an image, each program runs in a container that has no network and sees only the copy. data: belongs to config.user."""
    if not config.image:
        yield Copy(data, run_as(config.user), config.programs, host)
        return
    name = f"osvc_ha.copy.{os.urandom(4).hex()}"
    with scratch.folder(host) as home:
        # PostgreSQL refuses a uid without a name.
        host.replace(home / "passwd", f"postgres:x:{config.user}:{config.user}::/:/bin/sh\n", 0o644)
        host.replace(home / "run" / "rules", "local all all trust\n", 0o644)
        own_folder(home / "run", config.user)
        mounts = f"--volume={home}/passwd:/etc/passwd:ro", f"--volume={home}/run:{RUN}", f"--volume={data}:{data}", "--workdir=/"
        options = "-i", f"--name={name}", "--network=none", "--env=LANGUAGE=C", *confine_account(config), *mounts
        own = translate_reference(config.engine, image.id, host)
        try:
            yield Copy(data, open_engine(config.engine, host).spell_run(own, options), image.programs, host)
        finally:
            # A container outlives a client that was killed.
            remove_container(config.engine, name, host)
