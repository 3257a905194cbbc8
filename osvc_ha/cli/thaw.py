"""osvc-ha thaw: what the hook `rejoin` runs."""

from __future__ import annotations

import contextlib
import shutil
import syslog
from functools import cache
from pathlib import Path

import click

from osvc_ha.agents.om import Om, find_om, holds_agent_2
from osvc_ha.agents.sockets import local_name
from osvc_ha.agents.thaw import Agent, Thaw
from osvc_ha.doctor.parsing import longest_timeout
from osvc_ha.host import Host
from osvc_ha.install.places import agent_python
from osvc_ha.planner.errors import ApplyError, ConfigError, NotConverged, ObserveError


@click.command()
@click.option("--within", type=click.FloatRange(0), default=60.0, show_default=True, help="Seconds to wait for a majority.")
def command(within: float) -> None:
    """Undo the freeze that this node's agent has made at its start, as soon as a majority of the nodes sees each other.

    \b
    osvc-ha thaw

    The agent runs this by itself, through a hook. A freeze by a person or a drain stays. docs/boot.md has the rules.
    Exit code 6: the node stays frozen.
    """
    host = Host()
    root = cache(lambda: agent_python(host).root)
    om = cache(lambda: _om(host, root()))
    # A missing or foreign om ends the command at once. A time-out on a node that boots does not: the thaw asks again.
    with contextlib.suppress(ApplyError):
        # The om of 2.1 is too slow to start just for this check.
        if not (holds_agent_2(root()) and shutil.which("om")):
            with contextlib.suppress(ObserveError):
                om()
    syslog.openlog("osvc_ha")
    why = Thaw(lambda: _agent(om()), host, _say).run(within)
    if why:
        raise NotConverged(f"this node is still frozen after {within:g} s: {why}")


def _om(host: Host, root: Path) -> Om:
    om = find_om(host, root)
    if om is None:
        raise ConfigError("this node has no OpenSVC agent; run this on a node of the cluster")
    return om


def _agent(om: Om) -> Agent:
    return Agent(om, longest_timeout(om.cluster_config(), local_name()))


def _say(sentence: str) -> None:
    click.echo(sentence)
    syslog.syslog(sentence)
