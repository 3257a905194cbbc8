"""The backup of a Patroni cluster: a base backup of the leader, in pgBackRest's repository, or without one as a tar file."""

from __future__ import annotations

import shlex
from dataclasses import replace
from pathlib import Path

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.scratch_postgres import Scratch
from osvc_ha.planner.errors import ApplyError, ConfigError, ObserveError, UnsafePlan
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.backups.files import in_files
from osvc_ha.plugins.backups.kinds import SECONDS, Backup, Saved, Storage
from osvc_ha.plugins.backups.postgres import hold_wal, verify_tar, write_tar

from . import SYSTEM
from .client import observe, repository
from .client.container import enter_image, supply_scripts
from .client.images import find_data_image
from .client.members import prepare_client
from .client.process import program
from .client.store import open_keys
from .config import DATA, Config
from .plan import desired
from .plan.steps import stranger
from .state import Desired
from .state.keys import ARCHIVE
from .state.rendering import pgbackrest


def source(config: Config, cluster: Cluster, host: Host) -> str:
    """Return the leader."""
    actual = observe(config, cluster, host)
    if actual.no_etcd:
        cold = f"stop this instance, and pack its files: `osvc-ha backup {config.path} --cold`"
        raise ObserveError(f"no majority of etcd answers ({actual.no_etcd}); start etcd first, or {cold}")
    if foreign := stranger(actual, desired(config, cluster, Verb.START)):
        raise UnsafePlan(foreign)
    if not actual.stored.leader:
        raise ApplyError(f"{config.path}: no member leads, so no backup is taken; start the service")
    return actual.stored.leader


def take(config: Config, cluster: Cluster, storage: Storage, host: Host, kind: str = "full") -> str:
    """pgBackRest's configuration says where it is stored, and how many stay. kind: its type."""
    wanted = desired(config, cluster, Verb.START)
    repository.run(config, host, "stanza-create", seconds=SECONDS)
    repository.run(config, host, "backup", *repository.backup_options(wanted, kind, host), seconds=SECONDS)
    # The follower checks the archive anew.
    open_keys(wanted, host).clear(ARCHIVE)
    return saved(config, storage, host)[-1].name


def saved(config: Config, storage: Storage, host: Host) -> list[Saved]:
    """The size is that of the database."""
    stanza = repository.Stanza(config, host)
    return [Saved(backup.label, backup.ended, stanza.sizes[backup.label]) for backup in stanza.backups]


def verify(config: Config, label: str, folder: Path, host: Host) -> str:
    """It is replayed until it is consistent, and the archive must have no gap after it. The repository is only read."""
    stanza = repository.Stanza(config, host)
    missing = repository.choose(stanza, None, None, accept_gap=True)[2]
    if missing:
        raise ApplyError(f"the WAL archive of {stanza.name} has a gap at {missing}; take a new backup: `osvc-ha backup {config.path}`")
    there = replace(config, directory=str(folder))
    server = _prepare_scratch(config, folder, program(config), host)
    number = next((backup.repository for backup in stanza.backups if backup.label == label), 1)
    # pgBackRest allows one restore or backup of a stanza at a time.
    own = f"--lock-path={server.home}/lock", "--log-level-file=off"
    which = f"--set={label}", f"--repo={number}", f"--tablespace-map-all={folder}/tablespaces", "--no-link-all"
    # A restore empties the spool path, and the real server needs its own.
    repository.run(there, host, "restore", *own, f"--spool-path={folder}/spool", *which, seconds=SECONDS)
    get = shlex.join((*pgbackrest(there, "archive-get"), *own, "--no-archive-async"))
    target = {"recovery_target": "immediate", "recovery_target_timeline": "current", "recovery_target_action": "promote"}
    return server.read_all({"restore_command": f'{get} %f "%p"', **target})


def _prepare_scratch(config: Config, folder: Path, patroni: str, host: Host) -> Scratch:
    """patroni: "" unless a container needs the node's programs."""
    there = replace(config, directory=str(folder))
    server = Scratch(there.file(DATA), config.programs, config.user, config.role, host)
    server.prepare(folder, config.file(DATA))
    if not config.image:
        return server
    image = find_data_image(config, host)
    loan = supply_scripts(there, patroni, host)
    return server._replace(programs=image.programs, inside=enter_image(there, image, host, *loan))


def _save_file(wanted: Desired, file: Path, host: Host) -> None:
    config = wanted.config
    if not config.launch:
        raise ConfigError(f"service {config.path}: with launch=false only the container has the login for a copy; set pgbackrest_config")
    holder = prepare_client(wanted, "psql", config.role, host)
    copier = prepare_client(wanted, "pg_basebackup", config.replicator, host)
    with holder as psql, copier as pg_basebackup, hold_wal(*psql):
        write_tar(*pg_basebackup, file, host)


def _verify_file(config: Config, file: Path, folder: Path, host: Host) -> str:
    return verify_tar(file, _prepare_scratch(config, folder, "", host))


def _choose_kind(config: Config) -> Backup:
    return Backup(source, take, saved, verify) if config.pgbackrest_config else in_files(SYSTEM, "tar", source, _save_file, _verify_file)


BACKUP = Backup(
    source,
    lambda config, cluster, storage, host: _choose_kind(config).take(config, cluster, storage, host),
    lambda config, storage, host: _choose_kind(config).saved(config, storage, host),
    lambda config, name, folder, host: _choose_kind(config).verify(config, name, folder, host),
)
