"""Opens a copy of a data directory in single-user mode. That needs no login, and runs no job, subscription or event trigger."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple, Tuple

from osvc_ha.host import Host
from osvc_ha.machine import scratch
from osvc_ha.machine.accounts import english_environment, run_as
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


class Copy(NamedTuple):
    """Runs PostgreSQL's programs on a copy. inside: the words in front of a program. programs: their directory."""

    data: Path
    inside: Tuple[str, ...]
    programs: str
    host: Host

    def run_program(self, program: str, *words: str, text: str = "") -> str:
        """Return what it prints. ApplyError with its reasons."""
        done = self.host.run([*self.inside, f"{self.programs}/{program}", *words], scratch.SECONDS, text, english_environment(""))
        if done.code:
            causes = re.findall(r"(?:FATAL|PANIC|ERROR|DETAIL): +(.+)", done.words)
            raise ApplyError(f"{program} refuses the data in {self.data}: {' / '.join(causes) or done.words}")
        return done.out

    def run_statements(self, statements: str, database: str = "postgres") -> list[str]:
        """Replay the WAL, run one statement a line, and shut down cleanly. Return the values of the column `found`."""
        options = (f"--{setting}" for setting in OPTIONS)
        printed = self.run_program("postgres", "--single", "-D", str(self.data), *options, "--", database, text=statements)
        return re.findall(r'found = "(.*)"\t', printed)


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
        mounts = f"--volume={home}/passwd:/etc/passwd:ro", f"--volume={data}:{data}", "--workdir=/"
        options = "--rm", "-i", f"--name={name}", "--network=none", "--env=LANGUAGE=C", *confine_account(config), *mounts
        try:
            yield Copy(data, (config.engine, "run", *options, "--entrypoint=", image.id), image.programs, host)
        finally:
            # A container outlives a client that was killed.
            remove_container(config.engine, name, host)
