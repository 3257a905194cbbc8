"""The files from cfg and sec objects. They are compared byte for byte."""

from __future__ import annotations

from collections.abc import Mapping

from osvc_ha.agents import service_login
from osvc_ha.cluster.given_files import PLACEHOLDER, GivenFile
from osvc_ha.host import Host
from osvc_ha.planner.types import Step
from osvc_ha.systems.application.config import FILES, Config
from osvc_ha.systems.application.state import Installed

from . import mounted

# Of one key of a binding, in bytes.
LONGEST_VALUE = 4096


def sources(files: Mapping[str, GivenFile], host: Host) -> dict[str, str]:
    """Return each file's text in its object."""
    return {name: file.source and service_login.Sec(file.source, host).read_plain(file.key) for name, file in files.items()}


def installed(config: Config, texts: Mapping[str, str], host: Host) -> dict[str, Installed]:
    """Return the files on this node. texts: the result of ``sources``. A file is read only as far as it could be right."""
    found = {}
    # A name with control characters is a container's, and must not reach a log.
    for name in filter(str.isprintable, host.names(config.file(FILES))):
        text = texts.get(name, "")
        limit = len(text.encode()) + LONGEST_VALUE * len(PLACEHOLDER.findall(text)) + 1
        if file := mounted.read_file(config, f"{FILES}/{name}", limit):
            found[name] = file
    return found


def install(config: Config, step: Step, host: Host) -> None:
    """Write one file, or remove it."""
    if step.context is None:
        mounted.remove_file(config, f"{FILES}/{step.on}")
    else:
        text, rights = step.context
        mounted.write_file(config, f"{FILES}/{step.on}", text, rights, host)
