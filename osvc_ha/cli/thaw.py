"""osvc-ha thaw: what the hook `rejoin` runs."""

from __future__ import annotations

import contextlib
import shutil
import syslog
from functools import cache
from pathlib import Path

import click

from osvc_ha.admin.doctor.parsing import find_longest_timeout
from osvc_ha.admin.install.places import find_agent_python
from osvc_ha.admin.install.state import REJOIN
from osvc_ha.agents.lone_node import LoneNode
from osvc_ha.agents.om import Om, find_om, holds_agent_2, node_section
from osvc_ha.agents.sockets import local_name
from osvc_ha.agents.thaw import Agent, Thaw
from osvc_ha.cluster.freezes import PEER_LOST
from osvc_ha.cluster.timers import parse_seconds
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ConfigError, NotConverged, ObserveError

GRACE = "maintenance_grace_period"
DEFAULT_GRACE = 60.0


@click.command()
@click.option("--within", type=click.FloatRange(0), default=60.0, show_default=True, help="Seconds to wait for a majority.")
@click.option("--peer-lost", is_flag=True, hidden=True, help="For the hook: without a majority, stop the failover services first.")
def command(within: float, peer_lost: bool) -> None:
    """Undo the freeze that this node's agent has made at its start, as soon as a majority of the nodes sees each other.

    \b
    osvc-ha thaw

    The agent runs this by itself, through a hook. A freeze by a person or a drain stays. docs/boot.md has the rules.
    Exit code 6: the node stays frozen.
    """
    host = Host()
    root = cache(lambda: find_agent_python(host).root)
    om = cache(lambda: _om(host, root()))
    # A missing or foreign om ends the command at once. A time-out on a node that boots does not: the thaw asks again.
    with contextlib.suppress(ApplyError):
        # The om of 2.1 is too slow to start just for this check.
        if not (holds_agent_2(root()) and shutil.which("om")):
            with contextlib.suppress(ObserveError):
                om()
    syslog.openlog("osvc_ha")
    thaw = Thaw(lambda: _read_agent(om(), host), host, _say)
    if peer_lost and not LoneNode(thaw, om, host, _say).give_up_services():
        return
    why = thaw.run(within)
    if why:
        raise NotConverged(f"this node is still frozen after {within:g} s: {why}")


def _om(host: Host, root: Path) -> Om:
    om = find_om(host, root)
    if om is None:
        raise ConfigError("this node has no OpenSVC agent; run this on a node of the cluster")
    return om


def _read_agent(om: Om, host: Host) -> Agent:
    config = om.cluster_config()
    shared = config.get("node", {})
    # The missing node's own period counts, and that node cannot be asked. So this takes the longest that is known here.
    written = (*shared.items(), *node_section("node", host).items(), (GRACE, shared.get(GRACE, "")))
    grace = max(parse_seconds(value) or DEFAULT_GRACE for key, value in written if key.partition("@")[0] == GRACE)
    ends_alone = om.version == "3" or PEER_LOST in config.get(REJOIN, {}).get("events", "").split()
    return Agent(om, find_longest_timeout(config, local_name()), grace, ends_alone)


def _say(sentence: str) -> None:
    click.echo(sentence)
    syslog.syslog(sentence)
