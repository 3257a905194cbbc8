"""Brings a backup that is a tar file into a stopped service. No node's data moves until the file has proved to be whole."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.accounts import own_folder
from osvc_ha.machine.postgres_programs import major_of
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.plugins.backups.kinds import SECONDS
from osvc_ha.plugins.backups.postgres import unpack_tar
from osvc_ha.systems.patroni.config import DATA, HOME, IMAGE, Config
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.image import Image
from osvc_ha.systems.patroni.state.keys import PINNED

from .images import examine_image
from .importing import AS_TEXT, quote_text, run_program
from .single_user import open_copy
from .store import keys_of
from .upgrade import begin_anew

UNPACKED = "restoring"
# One statement a line. The backup may be of a service with other roles, or another password.
ROLES = """\
SET password_encryption = 'scram-sha-256'
DO $$BEGIN IF to_regrole('"{role}"') IS NULL THEN CREATE ROLE "{role}"; END IF; END$$
DO $$BEGIN IF to_regrole('"{replicator}"') IS NULL THEN CREATE ROLE "{replicator}"; END IF; END$$
ALTER ROLE "{role}" SUPERUSER LOGIN PASSWORD E{password}
ALTER ROLE "{replicator}" REPLICATION LOGIN PASSWORD E{password}
"""


def _find_image(config: Config, actual: Actual, host: Host) -> Image:
    """Return the image that the members will run; an empty one for packages."""
    if not config.image:
        return Image()
    pinned = actual.stored.image
    return examine_image(config, pinned.id if pinned.name == config.image else config.image, host)._replace(name=config.image)


def refuse_unfit(config: Config, actual: Actual, file: Path, host: Host) -> None:
    """Raise ConfigError unless the file is a backup of the service's major version."""
    if actual.given.trouble:
        raise ConfigError(actual.given.trouble)
    version = host.run(["tar", "-xOf", str(file.absolute()), "--occurrence", "PG_VERSION"], SECONDS).out.strip()[:8]
    if not version.isdecimal():
        raise ConfigError(f"FILE {file}: is no backup of PostgreSQL; `osvc-ha backup {config.path} --list` shows the backups")
    keyword, value = ("image", config.image) if config.image else ("programs", config.programs)
    if version != str(major := _find_image(config, actual, host).major or major_of(config.programs, host)):
        raise ConfigError(f"FILE {file}: is of PostgreSQL {version}, and {keyword}={value} has {major}; set that keyword to {version}'s")


def unpack_backup(config: Config, actual: Actual, file: Path, host: Host) -> None:
    """Make a data directory beside the member's, with the service's password."""
    data = config.file(UNPACKED)
    password = quote_text(actual.given.password)
    host.remove_tree(data)
    own_folder(data, config.user)
    try:
        unpack_tar(file, data, config.user, host)
        with open_copy(config, _find_image(config, actual, host), data, host) as copy:
            copy.run_program("pg_verifybackup", str(data))
            copy.run_statements((ROLES + AS_TEXT).format(role=config.role, replicator=config.replicator, password=password))
        # Patroni would take the other service's configuration from there.
        for name in ("patroni.dynamic.json", "backup_manifest"):
            host.remove(data / name)
        run_program(host, "sync", "-f", str(data))
    except ApplyError as error:
        host.remove_tree(data)
        raise ApplyError(f"{error}; no data was changed") from error


def name_aside(config: Config) -> Path:
    """Return where the data that a restore replaces is kept."""
    return config.file(f"{DATA}.before-restore-{datetime.now(UTC):%Y%m%dT%H%M%S}Z")


def move_aside(config: Config, actual: Actual, aside: Path, host: Host) -> None:
    """Leave this member without data, so that it copies the leader's."""
    if actual.disk.filled:
        host.move(config.file(DATA), aside)
    host.remove(config.file(IMAGE))


def begin_with_backup(actual: Actual, wanted: Desired, aside: Path, host: Host) -> None:
    """Make the unpacked backup the data with which the service begins."""
    config = wanted.config
    if not config.file(UNPACKED).is_dir():
        raise ApplyError(f"{config.file(UNPACKED)}: is gone; repeat the restore")
    image = _find_image(config, actual, host)
    move_aside(config, actual, aside, host)
    own_folder(config.file(HOME), config.user)
    host.move(config.file(UNPACKED), config.file(DATA))
    if image.id:
        keys_of(wanted, actual.given).put(PINNED, image.text)
    begin_anew(actual, wanted, config, host)
