"""The backup of PostgreSQL on one node: the data directory as a tar file, with the WAL that it needs."""

from __future__ import annotations

from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.scratch_postgres import Scratch
from osvc_ha.plugins.backups.files import in_files
from osvc_ha.plugins.backups.postgres import hold_wal, verify_tar, write_tar

from . import SYSTEM
from .client.asking import as_owner, environment, password_variable
from .config import Config
from .state import Desired


def save(desired: Desired, file: Path, host: Host) -> None:
    """Write the tar file."""
    config = desired.config
    variables = environment(config, password_variable(config, host))
    login = "-h", config.socket_dir, "-p", str(config.port), "-U", config.role
    with hold_wal([*as_owner(config), f"{config.programs}/psql", *login, "-d", config.database], variables):
        write_tar([*as_owner(config), f"{config.programs}/pg_basebackup", *login], variables, file, host)


def verify(config: Config, file: Path, folder: Path, host: Host) -> str:
    """Restore it into a scratch server, and read every table."""
    server = Scratch(folder / "data", config.programs, config.user, config.role, host)
    server.prepare(folder, Path(config.directory))
    return verify_tar(file, server)


BACKUP = in_files(SYSTEM, "tar", lambda config, cluster, host: next(iter(cluster.object(config.path).placed()), ""), save, verify)
