"""For the follower: who leads, and whether the replicas still hear from that node."""

from __future__ import annotations

from contextlib import suppress
from typing import Tuple

from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.types import Neighbours, Verb
from osvc_ha.systems.patroni.config import Config
from osvc_ha.systems.patroni.plan import desired
from osvc_ha.systems.patroni.state import Actual
from osvc_ha.systems.patroni.state.keys import LEADER

from .members import login
from .store import open_keys

WATCH_SECONDS = 60.0
# A replica stops streaming after wal_receiver_timeout, which is node_silence. No clocks are compared.
DEAF = "SELECT pg_is_in_recovery() AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming' AND conninfo <> '')"
LED = "leader "


def head(config: Config, cluster: Cluster, actual: Actual) -> str:
    """The leader's node."""
    return actual.stored.leader if actual.stored.leader in cluster.nodes else ""


def place(config: Config, cluster: Cluster, node: str) -> Tuple[str, int]:
    """Its PostgreSQL."""
    return address_of(cluster.node(node), cluster.resolved), config.port


def unheard(config: Config, cluster: Cluster, node: str, host: Host) -> Tuple[int, int]:
    """How many replicas get nothing from a leader, and how many members there are."""
    wanted = desired(config, cluster, Verb.FOLLOW)

    def is_deaf(other: str) -> bool:
        with suppress(HaError):
            return login(config, host).ask(wanted.addresses[other], config.port, DEAF, host) == "t"
        return False

    return sum(of_each(is_deaf, set(wanted.asked) - {node}).values()), len(wanted.scope)


def elections(config: Config, cluster: Cluster, host: Host, heard: str) -> str:
    """Wait until the leader key changes."""
    return LED + open_keys(desired(config, cluster, Verb.FOLLOW), host).after(LEADER, heard.removeprefix(LED), WATCH_SECONDS)


NEIGHBOURS: Neighbours[Config, Actual] = Neighbours(head, place, unheard, elections)
