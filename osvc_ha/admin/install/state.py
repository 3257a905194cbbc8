"""What a node has, and what it needs. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from osvc_ha import PROGRAM

STABLE = Path(PROGRAM).parents[1]
HOOK = "hook#osvc_ha"
LABEL = "osvc_ha"
# The label of a node whose agent cannot import the drivers; otherwise the label is the version.
BROKEN = "broken"
# The events after which the followers have to check. Separated by spaces, because neither agent splits at commas
# (utilities/converters, converters.go).
EVENTS: Mapping[str, str] = {
    "2.1": "forget_peer hb_beating hb_stale instance_start instance_stop monitor_started resource_degraded resource_restart "
    "resource_toc service_config_installed",
    # The events in om3's list (daemon/hook/main.go) that change where services run.
    "3": "ForgetPeer InstanceMonitorAction NodeAlive NodeSplitAction NodeStale",
}
# The hook that acts where the guard does not (docs/boot.md). Its events: the daemon starts, hears or loses a peer, or freezes its node.
REJOIN = "hook#osvc_ha_rejoin"
REJOIN_EVENTS: Mapping[str, str] = {
    "2.1": "forget_peer hb_beating monitor_started node_freeze",
    "3": "NodeAlive NodeFrozen NodeSplitAction",
}


def rejoin_section(agent: str, hooks: Path = STABLE / "hooks") -> tuple[tuple[str, str], ...]:
    """Return the keywords of the hook that acts where the guard does not."""
    return ("events", REJOIN_EVENTS[agent]), ("command", str(hooks / "rejoin"))


@dataclass(frozen=True)
class Places:
    """The distribution's files, and their places on a node.

    program, package: absolute paths. share: the directory of ``files`` (``hooks/placement``,
    ``service_templates/3/l4-ingress.conf``). drivers: ``resource/app/haredis.py`` -> its file below ``package``.
    agent_root: OSVC_ROOT_PATH of agent 2.1, else None. command: the path of a link for shells, or None.
    """

    program: Path
    package: Path
    share: Path
    files: tuple[str, ...]
    drivers: Mapping[str, str] = field(default_factory=dict)
    agent_root: Path | None = None
    stable: Path = STABLE
    command: Path | None = None

    @property
    def hook(self) -> Path:
        """The command that the agent's daemon runs for the hook."""
        return self.stable / "hooks" / "placement"

    @property
    def site(self) -> Path | None:
        """The directory in which agent 2.1 looks for additional drivers."""
        return self.agent_root / "site_opensvc" / "drivers" if self.agent_root else None


@dataclass(frozen=True)
class Found:
    """What exists at a path. kind: absent, link (``target`` as written), file or directory."""

    kind: str
    target: str = ""


@dataclass(frozen=True)
class Agent:
    """The agent's configuration. version: 2.1 or 3. hook: our section, {} if missing. label: this node's label, "" if missing.

    others: the other nodes with the label; None if unknown. rejoin: the section of that hook, {} if missing.
    driverless: the services on this node that use a driver whose link is missing.
    """

    version: str
    hook: Mapping[str, str] = field(default_factory=dict)
    label: str = ""
    others: tuple[str, ...] | None = ()
    rejoin: Mapping[str, str] = field(default_factory=dict)
    driverless: tuple[str, ...] = ()


@dataclass(frozen=True)
class Actual:
    """The present state. entries: path -> what exists there. dull: programs that are not executable.

    agent: None if there is none or it does not answer; ``silence`` is then the reason. drivers: driver -> agent 2.1's import error, ""
    if it has none; empty if unknown (another agent, or missing links).
    """

    entries: Mapping[str, Found]
    dull: tuple[str, ...] = ()
    agent: Agent | None = None
    silence: str = ""
    drivers: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Desired:
    """The wanted state: links (path -> target), the hook section (without ``events``: none) and the label ("": none).

    kept: every path that osvc_ha may use. programs: targets that have to be executable. gone: this is an uninstall.
    """

    links: Mapping[str, str]
    kept: tuple[str, ...] = ()
    programs: tuple[str, ...] = ()
    command: str = ""
    events: str = ""
    label: str = ""
    gone: bool = False
