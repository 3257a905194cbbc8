"""Tries whether the project's Traefik could read the containers of each node."""

from __future__ import annotations

import re
from typing import List

from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.traefik_versions import OLD_API, describe_refusal, name_remedy, speaks_old_api
from osvc_ha.machine.parallel import of_each

from .deploying import DOCKER


def find_refusing_engines(image: str, orders: Orders) -> List[str]:
    """Return an obstacle for each node whose Docker is too new for this image of Traefik."""

    def refuses_old_api(node: str) -> bool:
        oldest = orders.run([DOCKER, "version", "--format={{.Server.MinAPIVersion}}"], node)
        return _parse_api(oldest) > _parse_api(OLD_API)

    refusing = [node for node, refuses in of_each(refuses_old_api, orders.read().alive()).items() if refuses]
    if not refusing:
        return []
    # A tag such as v3 or latest does not tell the version.
    printed = orders.run([DOCKER, "run", "--rm", "--network=none", "--entrypoint=traefik", image, "version"])
    found = re.search(r"Version:\s*([\w.-]+)", printed)
    if not found or not speaks_old_api(found[1]):
        return []
    return [f"{node}: {describe_refusal(found[1])}; {name_remedy(found[1])} in place of {image}" for node in refusing]


def _parse_api(version: str) -> List[int]:
    return [int(number) for number in re.findall(r"\d+", version)]
