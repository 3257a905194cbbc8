"""The backup of Redis: an RDB file of a replica."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import scratch
from osvc_ha.machine.accounts import give
from osvc_ha.planner.errors import ApplyError
from osvc_ha.plugins.backups.files import by_look, in_files

from . import SYSTEM
from .client import backups
from .client.scratch import count_keys, run_server
from .config import Config

# The settings without which a dump may not load.
NEEDED = re.compile(r"^(?:databases|loadmodule) .*", re.MULTILINE | re.IGNORECASE)
OWN = ('save ""', "dbfilename dump.rdb", "sanitize-dump-payload yes")


def verify(config: Config, file: Path, folder: Path, host: Host) -> str:
    """Redis reads every value, and compares the checksum, before it serves."""
    backups.refuse_unfit(file)
    needed = NEEDED.findall(backups.read_configuration(config).decode(errors="replace"))
    with run_server(config, (*needed, *OWN), folder, _supply_dump(config, file, folder, host), host):
        return count_keys(folder, host)


def _supply_dump(config: Config, file: Path, folder: Path, host: Host) -> str:
    """Put the backup where the scratch server can read it, and return that server's account."""
    dump = folder / "dump.rdb"
    if config.launch and not config.user:
        dump.symlink_to(file)
        return ""
    try:
        dump.touch(0o600)
        shutil.copyfile(file, dump)
    except OSError as error:
        raise ApplyError(f"it cannot be copied to {folder}: {error.strerror}; name another folder with --scratch (verify_dir)") from error
    if user := config.user if config.image else scratch.lend_folder(folder, config.user, config.launch, host):
        give(str(dump), user)
    return user


BACKUP = in_files(SYSTEM, "rdb", by_look(SYSTEM, backups.source), backups.save, verify)
