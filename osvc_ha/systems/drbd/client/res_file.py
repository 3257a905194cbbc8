"""Writes and removes the .res of a service.

drbdadm reads all files of a node for every command, and fails if one is invalid or two resources share a port, a device or a name. Then no
resource of the node can be promoted. So drbdadm judges a new text first, alone and beside the other resources.
"""

from __future__ import annotations

import re
import tempfile
from pathlib import Path
from typing import Dict

from osvc_ha.host import Completed, Host
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.drbd.config import Config

from .kernel import memory
from .programs import message

SECONDS = 30.0
# `drbdadm dump` indents everything inside a resource.
RESOURCE = re.compile(r"^resource (\S+) \{\n.*?^\}\n", re.MULTILINE | re.DOTALL)
ADDRESS = re.compile(r"\baddress\s+(?:\w+\s+)?(\S+:\d+)")
CONFLICT = re.compile(r"conflicting use of (\w+)")


def write_config(config: Config, step: Step, host: Host) -> None:
    """The new .res. ApplyError, with nothing written, when drbdadm would reject it."""
    # Two services may be provisioned at the same time.
    with host.lock(Path(config.runtime_dir) / "res-files.lock", SECONDS):
        why = _invalid(config, step.payload, host) or _conflict(config, step.payload, host)
        if why:
            raise ApplyError(f"{config.file} is left as it was, because {why}")
        host.replace(Path(config.file), step.payload, 0o644)
    memory(config, host).files = None


def remove_config(config: Config, step: Step, host: Host) -> None:
    """The .res that we wrote."""
    host.remove(Path(config.file))
    memory(config, host).files = None


def _invalid(config: Config, text: str, host: Host) -> str:
    done = _judged(config, text, host)
    # 10 alone may mean that it has nothing for this host. A mistake in the text is reported with a line number.
    return f"drbdadm rejects the new text: {message(done)}" if done.code and f"/{config.res}.res:" in done.err + done.out else ""


def _conflict(config: Config, text: str, host: Host) -> str:
    """What the text shares with another resource, and the way out; "" for nothing."""
    others = _others(config, host)
    if config.res in others:
        return f"another file defines the resource {config.res}; choose another res, or use that file with render=false"
    if not others or not _shared(config, text, "".join(others.values()), host):
        return ""
    # One by one, to name it: the line numbers in the message of DRBD 9 are 0.
    for name, other in others.items():
        what = _shared(config, text, other, host)
        if what:
            return f"the resource {name} has the same {what}; give each resource of a node its own port, device and disk"
    return ""


def _shared(config: Config, text: str, others: str, host: Host) -> str:
    # drbdadm of 9 accepts the same address twice; only the resource that comes up first could listen there.
    if set(ADDRESS.findall(text)) & set(ADDRESS.findall(others)):
        return f"port {config.port}"
    found = CONFLICT.search(_judged(config, others + text, host).err)
    what = found.group(1) if found else ""
    return f"device {config.device}" if what == "device" else what


def _others(config: Config, host: Host) -> Dict[str, str]:
    """Name -> text of the resources that stay when ours is written. Empty while drbdadm rejects the files: ours may be the repair."""
    done = host.run((config.drbdadm, "dump"), SECONDS)
    found = {one.group(1): one.group(0) for one in RESOURCE.finditer("" if done.code else done.out)}
    if host.read(Path(config.file), lossy=True) is not None:
        found.pop(config.res, None)
    return found


def _judged(config: Config, text: str, host: Host) -> Completed:
    """What drbdadm says of a configuration. The folder is private, because the text may hold the shared secrets of other resources."""
    with tempfile.TemporaryDirectory(prefix="osvc_ha-") as folder:
        candidate = Path(folder) / f"{config.res}.res"
        host.replace(candidate, text)
        return host.run((config.drbdadm, "-c", str(candidate), "dump", config.res), SECONDS)
