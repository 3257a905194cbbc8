"""Around the end of a leader: a checkpoint, the poolers, and the wait for the next leader."""

from __future__ import annotations

import logging
from contextlib import suppress
from dataclasses import replace

from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.daemon import POLL
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.planner.types import Step
from osvc_ha.systems.patroni.state import Desired
from osvc_ha.systems.patroni.state.keys import MOVING, PAUSED

from .given import read_given
from .members import ask_all, login
from .store import open_keys

LOG = logging.getLogger("osvc_ha.patroni")
CHECKPOINT_SECONDS = 30.0
# For open transactions to end; longer ones are cut by the shutdown. And for a listener to find the new leader.
POOLER_SECONDS = 5.0
# The candidates read etcd, ask each other, and write the leader key.
ELECTION_TRIPS = 15


def _checkpoint(desired: Desired, step: Step, host: Host) -> None:
    with suppress(HaError):
        login(desired.config, host).ask(desired.addresses[desired.local], desired.config.port, "CHECKPOINT", host, CHECKPOINT_SECONDS)


def _await(desired: Desired, step: Step, host: Host) -> None:
    given = read_given(desired.config, host)
    seconds = float(dict(step.args).get("seconds", desired.config.handover_timeout))
    seconds = distance.allow(seconds, ELECTION_TRIPS, *desired.addresses.values())
    if not host.wait(lambda: any(answer.primary for answer in ask_all(desired, given)[0].values()), seconds, 2 * POLL):
        LOG.warning("no member has taken over within %g s", seconds)


def _tell(desired: Desired, node: str, command: str, host: Host) -> str:
    try:
        return replace(login(desired.config, host), database="pgbouncer", ca="").ask(
            desired.addresses[node], desired.config.pooler_port, command, host, POOLER_SECONDS
        )
    except HaError as error:
        LOG.warning("PgBouncer on %s: %s: %s", node, command, error)
        return ""


def _pause(desired: Desired, step: Step, host: Host) -> None:
    keys = open_keys(desired, host)
    try:
        keys.put(MOVING, desired.local, int(desired.config.handover_timeout + POOLER_SECONDS))
        keys.put(PAUSED, desired.local)
    except HaError as error:
        raise ApplyError(f"etcd takes no writes, so nobody could take over ({error}); fix etcd first") from error
    of_each(lambda node: _tell(desired, node, "PAUSE", host), set(desired.nodes_to_ask) - set(desired.dead))


def _resume(desired: Desired, step: Step, host: Host) -> None:
    def resume(node: str) -> None:
        rows = (line.split("|") for line in _tell(desired, node, "SHOW DATABASES", host).splitlines())
        server = next(((row[1], int(row[2])) for row in rows if row[1]), None)
        with suppress(HaError):
            host.wait(lambda: server is None or _leads(desired, *server, host), POOLER_SECONDS, POLL)
        _tell(desired, node, "RESUME", host)

    of_each(resume, set(desired.nodes_to_ask) - set(desired.dead))
    # A follower clears what is left.
    with suppress(HaError):
        open_keys(desired, host).clear(PAUSED)


def _leads(desired: Desired, address: str, port: int, host: Host) -> bool:
    """Does a pooler's listener lead to a primary? It is asked twice, because it takes turns while it still counts on the old one."""
    with suppress(HaError):
        # The certificate names the leader, and not the listener.
        asked = replace(login(desired.config, host), ca="")
        return all(asked.ask(address, port, "SELECT pg_is_in_recovery()", host) == "f" for _ in range(2))
    return False


DO = {"checkpoint": _checkpoint, "await": _await, "pause": _pause, "resume": _resume}
