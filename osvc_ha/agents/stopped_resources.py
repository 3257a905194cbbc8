"""Keeps the agent from restarting a container that a person has stopped.

Agent 3 has a file for that, which its own `stop --rid` writes. That command would also remove the container, so we write the file. The
agent removes it at each start, stop and boot. Agent 2.1 ignores the file, so there the instance is also frozen while the file exists.
"""

from __future__ import annotations

from pathlib import Path

from osvc_ha.agents.om_commands import act_on_instance
from osvc_ha.agents.sockets import find_var_directory
from osvc_ha.host import Host
from osvc_ha.machine.processes import read_boot_id

FREEZING_AGENT = "2.1"


def _locate_mark(path: str, rid: str) -> Path:
    folder = path.removeprefix("root/") if path.startswith("root/") else f"namespaces/{path}"
    return find_var_directory() / folder / rid / "stopped"


def is_marked(path: str, rid: str, host: Host) -> bool:
    """Has a person stopped this resource here? HaError on a node without an agent."""
    return host.read(_locate_mark(path, rid)) is not None


def is_from_earlier_boot(path: str, rid: str, host: Host) -> bool:
    """Has the mark of a resource outlived a boot?"""
    return host.read(_locate_mark(path, rid)) not in (None, "", read_boot_id(host))


def mark_stopped(path: str, rid: str, agent: str, host: Host) -> None:
    """Have the agent leave a resource down."""
    host.replace(_locate_mark(path, rid), read_boot_id(host), 0o644)
    if agent == FREEZING_AGENT:
        act_on_instance(path, "freeze_instance", FREEZING_AGENT, host)


def remove_mark(path: str, rid: str, thaw: bool, host: Host) -> None:
    """Have the agent restart a resource again. thaw: for the last mark of an instance on agent 2.1."""
    if thaw:
        act_on_instance(path, "thaw_instance", FREEZING_AGENT, host)
    host.remove(_locate_mark(path, rid))
