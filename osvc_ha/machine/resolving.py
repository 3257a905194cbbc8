"""Asks this node's resolver as a visitor's would be asked. /etc/hosts is left out, because it may lead a site's name to its own node."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from osvc_ha.cluster.site_names import ANY_NAME
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError

SECONDS = 3.0
AT_ONCE = 16


def resolve_names(names: Iterable[str], host: Host) -> dict[str, tuple[str, ...]]:
    """Map each name to its addresses; to none if the resolver has none, or does not answer in time."""

    def resolve(name: str) -> tuple[str, ...]:
        with suppress(ApplyError):
            # The last dot keeps the node's search domains out.
            asked = f"{name.replace('*', ANY_NAME)}."
            lines = host.run(["getent", "--service=hosts:dns", "--no-addrconfig", "ahosts", "--", asked], SECONDS).out.splitlines()
            return tuple(sorted({line.split()[0] for line in lines}))
        return ()

    return of_each(resolve, sorted(set(names)), AT_ONCE)
