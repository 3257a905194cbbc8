"""The files from cfg and sec objects. They are compared byte for byte."""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Dict

from osvc_ha.agents import service_login
from osvc_ha.cluster.given_files import GivenFile
from osvc_ha.host import Host
from osvc_ha.machine.accounts import own_folder
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.systems.application.config import FILES, Config
from osvc_ha.systems.application.state import Installed


def sources(files: Mapping[str, GivenFile], host: Host) -> Dict[str, str]:
    """Return each file's text in its object."""
    return {name: file.source and service_login.Sec(file.source, host).read_plain(file.key) for name, file in files.items()}


def installed(config: Config, host: Host) -> Dict[str, Installed]:
    """Return the files on this node."""
    try:
        found = ((path, path.stat()) for path in map(config.file(FILES).joinpath, host.names(config.file(FILES))))
        return {path.name: (path.read_bytes().decode(errors="replace"), (at.st_mode & 0o777, at.st_uid, at.st_gid)) for path, at in found}
    except OSError as error:
        raise ObserveError(f"{error.filename}: {error.strerror}") from error


def install(config: Config, step: Step, host: Host) -> None:
    """Write one file, or remove it."""
    path = config.file(FILES) / step.on
    if step.context is None:
        return host.remove(path)
    text, (mode, user, group) = step.context
    own_folder(path.parent, "", 0o755)
    host.replace(path, text, mode)
    try:
        return os.chown(path, user, group)
    except OSError as error:
        raise ApplyError(f"{path}: cannot be given to {user}:{group}: {error.strerror}") from error
