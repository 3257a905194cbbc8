"""Tries whether the project's Traefik could read the containers of each node."""

from __future__ import annotations

import re

from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.traefik_versions import OLD_API, describe_refusal, name_remedy, speaks_old_api
from osvc_ha.host import Host
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ApplyError


def find_refusing_engines(image: str, orders: Orders) -> list[str]:
    """Return an obstacle for each node whose Docker is too new for this image of Traefik."""

    def refuses_old_api(node: str) -> bool:
        oldest = orders.reach(node).ask(_read_oldest_api)
        return _parse_api(oldest) > _parse_api(OLD_API)

    refusing = [node for node, refuses in of_each(refuses_old_api, orders.read().alive()).items() if refuses]
    if not refusing:
        return []
    # A tag such as v3 or latest does not tell the version.
    done = Docker(orders.host, orders.seconds).run_isolated(image, (), ["traefik", "version"])
    if done.code:
        raise ApplyError(f"Traefik does not run in the image {image}: {done.words}")
    found = re.search(r"Version:\s*([\w.-]+)", done.out)
    if not found or not speaks_old_api(found[1]):
        return []
    return [f"{node}: {describe_refusal(found[1])}; {name_remedy(found[1])} in place of {image}" for node in refusing]


@answerable
def _read_oldest_api(host: Host) -> str:
    return Docker(host).read_oldest_api()


def _parse_api(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)]
