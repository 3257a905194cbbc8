"""The backup of PostgreSQL on one node: the data directory as a tar file, with the WAL that it needs."""

from __future__ import annotations

import os
from pathlib import Path

from osvc_ha.backups.files import in_files
from osvc_ha.backups.kinds import SECONDS
from osvc_ha.host import Host
from osvc_ha.machine.child import command
from osvc_ha.machine.scratch_postgres import Scratch
from osvc_ha.planner.errors import ApplyError

from . import SYSTEM
from .client.asking import as_owner, environment, password_variable
from .config import Config
from .state import Desired


def save(desired: Desired, file: Path, host: Host) -> None:
    """The WAL is copied last. A slot keeps it until then, and ends with its session, also when this process is killed."""
    config = desired.config
    variables = environment(config, password_variable(config, host))
    login = "-w", "-h", config.socket_dir, "-p", str(config.port), "-U", config.role
    psql = [*as_owner(config), f"{config.programs}/psql", "-XqAt", "-v", "ON_ERROR_STOP=1", *login, "-d", config.database]
    copy = [*as_owner(config), f"{config.programs}/pg_basebackup", *login, "-D-", "-Ft", "--wal-method=fetch", "--checkpoint=fast"]
    with command(psql, variables) as holder:
        assert holder.stdin and holder.stdout
        holder.stdin.write(f"SELECT pg_create_physical_replication_slot('osvc_ha_backup_{os.getpid()}', true, true);\n")
        holder.stdin.flush()
        if not holder.stdout.readline():
            raise ApplyError(f"psql: {holder.communicate()[1].strip()}")
        done = host.run(["sh", "-c", 'exec "$@" >"$0"', str(file), *copy], SECONDS, env=variables)
        holder.communicate()
    if done.code:
        raise ApplyError(done.words)


def verify(config: Config, file: Path, folder: Path, host: Host) -> str:
    """Each file is compared with its checksum before the server starts."""
    server = Scratch(folder / "data", config.programs, config.user, config.role, host)
    server.prepare(folder, Path(config.directory))
    done = host.run(["sh", "-c", 'exec "$@" <"$0"', str(file), *as_owner(config), "tar", "-xf-", "-C", str(server.data)], SECONDS)
    if done.code:
        raise ApplyError(done.words)
    server.run("pg_verifybackup", str(server.data))
    return server.read_all({})


BACKUP = in_files(SYSTEM, "tar", lambda config, cluster, host: next(iter(cluster.object(config.path).placed()), ""), save, verify)
