"""What the backups of PostgreSQL share, on one node and under Patroni."""

from __future__ import annotations

import json
import os
import select
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, BinaryIO, Literal, NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine.accounts import run_as
from osvc_ha.machine.child import Redirection, command
from osvc_ha.machine.output import clean
from osvc_ha.machine.scratch_postgres import Scratch
from osvc_ha.planner.errors import ApplyError

from .kinds import SECONDS

ANSWER_SECONDS = 60.0
# The session is idle during the copy. Older versions lack some of these limits.
HOLD = """SET client_min_messages = error; SET search_path = pg_catalog;
SELECT count(set_config(name, '0', false)) AS lifted FROM pg_settings
  WHERE name IN ('statement_timeout', 'idle_session_timeout', 'transaction_timeout') \\gset
SELECT to_json(slot_name) FROM pg_create_physical_replication_slot('{slot}', true, true)"""


class Session(NamedTuple):
    """Holds a psql that stays connected. slot: the name of the slot that keeps its WAL."""

    psql: subprocess.Popen[str]
    slot: str

    def fetch_json(self, statement: str, seconds: float = ANSWER_SECONDS) -> Any:
        """Return the answer to a statement that gives one line of JSON. ApplyError if the session has ended, or is silent."""
        assert self.psql.stdin and self.psql.stdout and self.psql.stderr
        with suppress(BrokenPipeError):
            self.psql.stdin.write(f"{statement};\n")
            self.psql.stdin.flush()
        poller = select.poll()
        poller.register(self.psql.stdout, select.POLLIN)
        if not poller.poll(seconds * 1000):
            raise ApplyError(f"PostgreSQL has not answered within {seconds:g} s; check its disk, and repeat the backup")
        if line := self.psql.stdout.readline():
            return json.loads(line)
        words = " ".join(clean(self.psql.stderr.read(2000)).split())
        raise ApplyError(f"the backup's session with PostgreSQL has ended ({words}); after a restart or a failover, repeat the backup")


@contextmanager
def hold_wal(psql: Sequence[str], variables: Mapping[str, str]) -> Iterator[Session]:
    """Keep all WAL from now on. The slot ends with its session, also when this process is killed. psql: with its login."""
    with command([*psql, "-XqAtw", "-vON_ERROR_STOP=1"], variables) as child:
        session = Session(child, f"osvc_ha_backup_{os.urandom(4).hex()}")
        session.fetch_json(HOLD.format(slot=session.slot))
        yield session
        child.communicate()


def write_tar(pg_basebackup: Sequence[str], variables: Mapping[str, str], file: Path, host: Host) -> None:
    """Save the data directory and its WAL. The WAL is copied last, so call this inside ``hold_wal``. pg_basebackup: with its login."""
    options = "-w", "-D-", "-Ft", "--wal-method=fetch", "--checkpoint=fast"
    with _open_backup(file, "wb") as sink:
        done = host.run([*pg_basebackup, *options], SECONDS, env=variables, files=Redirection(sink=sink))
    if done.code:
        raise ApplyError(done.words)


def unpack_tar(file: Path, data: Path, user: str, host: Host) -> None:
    """Unpack a backup with the rights of the server's account, because that server has written it."""
    with _open_backup(file, "rb") as source:
        done = host.run([*run_as(user), "tar", "-xf-", "-C", str(data)], SECONDS, files=Redirection(source=source))
    if done.code:
        raise ApplyError(f"{file}: cannot be unpacked into {data}: {done.words}")


def _open_backup(file: Path, mode: Literal["rb", "wb"]) -> BinaryIO:
    """Open a file for a program whose account may not."""
    try:
        return file.open(mode)
    except OSError as error:
        raise ApplyError(f"{file}: {error.strerror}") from error


def verify_tar(file: Path, server: Scratch) -> str:
    """Return what a backup holds. Each file is compared with its checksum before the prepared server starts."""
    unpack_tar(file, server.data, server.user, server.host)
    server.run("pg_verifybackup", str(server.data))
    return server.read_all({})
