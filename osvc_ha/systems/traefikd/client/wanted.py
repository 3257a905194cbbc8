"""Finds the certificates that this node's Traefik lacks."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from typing import Any

from osvc_ha.cluster.conventions import TRAEFIK_DYNAMIC
from osvc_ha.cluster.site_names import list_rule_names, spell_name
from osvc_ha.host import Host
from osvc_ha.machine.certificate_dates import fetch_served
from osvc_ha.machine.traefik_api import ask_api
from osvc_ha.planner.values import at
from osvc_ha.systems.traefikd.config import Config

ROUTES = ("/api/http/routers?per_page=100000", "/api/tcp/routers?per_page=100000")


def list_wanted(resolver: str, config: Config, host: Host) -> Iterator[tuple[str, ...]]:
    """Yield the names of each certificate that a router asks a resolver for. No HTTP challenge proves a wildcard."""
    for route in ROUTES:
        routers = ask_api(config.api, route, config.file(TRAEFIK_DYNAMIC), host)
        for router in routers if isinstance(routers, list) else ():
            if str(at(router, "tls.certResolver")).lower() == resolver.lower() and not at(router, "tls.passthrough"):
                for texts in _list_domains(router):
                    names = tuple(dict.fromkeys(name for name in map(spell_name, texts) if name and "*" not in name))
                    yield from [names] if names else ()


def _list_domains(router: Any) -> list[list[str]]:
    named = [[str(at(domain, "main")), *map(str, at(domain, "sans") or ())] for domain in at(router, "tls.domains") or ()]
    return named or [list(list_rule_names(str(at(router, "rule"))))]


def has_certificate(name: str, issued: Collection[str], config: Config) -> bool:
    """Is a name among those of a resolver, or has Traefik another certificate for it, such as a wildcard from a file?"""
    covering = {name, re.sub(r"^[^.]+", "*", name)}
    if not covering.isdisjoint(issued):
        return True
    return any(covering & set(served.hosts) for served in fetch_served("Traefik", (config.bind or "127.0.0.1", config.port), name=name))
