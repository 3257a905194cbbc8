"""Tells an HAProxy that has just started who may take writes, so that clients need not wait until its own checks know."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from typing import TYPE_CHECKING

from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.systems.haproxy.config import Config

if TYPE_CHECKING:
    from osvc_ha.cluster.listeners import RedisGroup

LOOK_SECONDS = 0.1


def open_doors(groups: Sequence[RedisGroup], config: Config, host: Host) -> None:
    """Open each group's master for ``lease`` seconds, if its Sentinels agree on it now. A failure only leaves it to the checks."""
    # Not at the top: both import this system.
    from osvc_ha.sentinel.authority import authority
    from osvc_ha.sentinel.connections import Links
    from osvc_ha.sentinel.groups import group_of, read_answers, view_of
    from osvc_ha.sentinel.haproxy_push import grant

    for found in groups:
        with contextlib.suppress(HaError), contextlib.closing(Links()) as links:
            group = group_of(found, config.credentials_dir, host)
            entitled = authority(view_of(group, read_answers(links, group, LOOK_SECONDS)))
            if entitled is not None:
                others = [node for node, _ in group.servers if node != entitled.node]
                grant(host, str(config.runtime_socket), group.id, entitled.node, others, group.backends)
