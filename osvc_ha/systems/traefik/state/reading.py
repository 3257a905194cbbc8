"""Reads what a file of ours and Traefik's API say. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import Any, NamedTuple

from osvc_ha.planner.values import is_whole

from .middlewares import ALLOW_LISTS, qualified
from .parts import EntryPoint, Known, Refusal, Route, Router, Version, View
from .rendering import BY_HAND, KNOWN, MARK
from .rules import reads_address

# What a file of ours says: for which version it was written, and its routes.
#
# The file is the memory of the labels that were right last, and it outlives osvc_ha, Traefik and a reboot.

_HEAD = re.compile(r"^# for Traefik (\d+(?:\.\d+)+), by (\S+)$", re.MULTILINE)
_ROUTE = "    # {"
_ROUTER = re.compile(r'^    "osvc-([^"]+)": (\{"rule": .*)$', re.MULTILINE)


class Contents(NamedTuple):
    """Holds what a generated file says.

    version: None when the file does not say it. service: whose resource wrote it, "" when it was made by hand.
    """

    version: Version | None = None
    service: str = ""
    routes: tuple[Route, ...] = ()
    known: Known = Known()


def is_ours(text: str | None) -> bool:
    """Did osvc_ha write it? An empty file is nobody's: a disk that was full leaves one."""
    return not text or not text.strip() or text.startswith(MARK)


@lru_cache(maxsize=2)
def contents_of(text: str | None) -> Contents:
    """The routes are without their nodes. A line that somebody has changed is left out."""
    if not text or not text.startswith(MARK):
        return Contents()
    found = _HEAD.search(text)
    routes = (_route(line[len(_ROUTE) - 1 :]) for line in text.splitlines() if line.startswith(_ROUTE))
    whole = tuple(route for route in routes if route is not None)
    if found is None:
        return Contents(routes=whole)
    return Contents(tuple(map(int, found.group(1).split("."))), "" if found.group(2) == BY_HAND else found.group(2), whole, _known(text))


def routers_in(text: str) -> dict[str, str]:
    """Map each router to its entry, for those that lead to a service. Their names are a path and a router, with _ between."""
    return {
        name: entry
        for name, entry in _ROUTER.findall(text)
        if "_" in name and not name.startswith("alive:") and not name.endswith((":hop", ":pass"))
    }


def _route(line: str) -> Route | None:
    try:
        found = Route(**{name: _frozen(value) for name, value in json.loads(line).items()})
    except ValueError, TypeError, AttributeError, RecursionError:
        return None
    whole = isinstance(found.priority, int) and all(isinstance(text, str) for text in (found.path, found.name, found.rule))
    return found if whole else None


def _known(text: str) -> Known:
    try:
        points, neutral, refusals = json.loads(text.partition(f"\n{KNOWN}")[2].partition("\n")[0])
        return Known(
            tuple(EntryPoint(*map(_frozen, entry_point)) for entry_point in points),
            tuple(neutral),
            tuple(Refusal(*map(_frozen, refusal)) for refusal in refusals),
        )
    except ValueError, TypeError, RecursionError:
        return Known()


def _frozen(value: Any) -> Any:
    return tuple(value) if isinstance(value, list) else value


# What Traefik's API says about its entry points, and about the routers and middlewares that osvc_ha did not write.

# What the API adds to the options of a middleware.
REPORTED = ("status", "usedBy", "error", "name", "provider", "type")
# The other values may be passwords, and decide nothing here.
VALUES = (*ALLOW_LISTS, "chain.middlewares")
EVERYBODY = ("0.0.0.0/0", "::/0")


def view_of(entry_points: Any, everything: Any) -> View | None:
    """Read Traefik's state from the answers at /api/entrypoints and /api/rawdata; None when one is missing or has another shape."""
    try:
        points = tuple(_entry_point(entry_point) for entry_point in entry_points if not entry_point["address"].endswith("/udp"))
        routers, middlewares = (_theirs(everything.get(kind, {})) for kind in ("routers", "middlewares"))
        refused = {name: " ".join(router.get("error", ())) for name, router in routers.items() if router.get("status") == "disabled"}
        everywhere = {entry_point["name"]: entry_point.get("http", {}).get("middlewares", ()) for entry_point in entry_points}
        table = {
            name: dict(_options({key: middleware[key] for key in middleware if key not in REPORTED}))
            for name, middleware in middlewares.items()
        }
        enabled = {name: router for name, router in routers.items() if name not in refused}
        return View(points, table, tuple(_routers(enabled, everything.get("services", {}), everywhere)), refused)
    except AttributeError, LookupError, TypeError, ValueError:
        return None


def _theirs(entries: Mapping[str, Any]) -> dict[str, Any]:
    return {name: entry for name, entry in sorted(entries.items()) if not _is_ours(name) and not name.endswith("@internal")}


def _is_ours(name: str) -> bool:
    """Traefik copies a router for each of its entry points, as ``<entry point>-<router>``."""
    return name.endswith("@file") and "-osvc-" in f"-{name}"


def _entry_point(reported: Mapping[str, Any]) -> EntryPoint:
    port = reported["address"].partition("/")[0].rpartition(":")[2]
    http = reported.get("http", {})
    proxy = reported.get("proxyProtocol", {})
    trusted = EVERYBODY if proxy.get("insecure") else tuple(proxy.get("trustedIPs", ()))
    return EntryPoint(reported["name"], int(port) if is_whole(port) else 0, "tls" in http, "redirections" in http, trusted)


def _options(reported: Mapping[str, Any], above: str = "") -> Iterator[tuple[str, str]]:
    """As labels spell them."""
    for key, value in reported.items():
        option = f"{above}{key.lower()}"
        if isinstance(value, dict) and value:
            yield from _options(value, f"{option}.")
        else:
            yield option, ",".join(value) if option in VALUES else ""


def _routers(routers: Mapping[str, Any], services: Mapping[str, Any], everywhere: Mapping[str, list[str]]) -> Iterator[Router]:
    """everywhere: entry point -> its own middlewares, which the client meets at whichever node it enters."""
    children: dict[str, list[str]] = {}
    for name, router in routers.items():
        for parent in router.get("parentRefs", ()):
            children.setdefault(qualified(parent, name.rpartition("@")[2]), []).append(name)
    for name, router in routers.items():
        if not router.get("parentRefs"):
            family = [name]
            for member in family:
                family.extend(child for child in children.get(member, ()) if child not in family)
            points = tuple(router.get("entryPoints", ()))
            rule = router.get("rule", "")
            common = everywhere.get(points[0], ()) if len(points) == 1 else ()
            steps = tuple(step for member in family for step in _steps(member, routers[member], services) if step not in common)
            by_address = any(reads_address(routers[member].get("rule", "")) for member in family)
            priority = router.get("priority") or len(rule.encode())
            yield Router(name, rule, priority, points, "tls" in router, router.get("ruleSyntax") == "v2", steps, by_address)


def _steps(name: str, router: Mapping[str, Any], services: Mapping[str, Any]) -> Iterator[str]:
    """Yield the middlewares of a router, and those of its service."""
    provider = name.rpartition("@")[2]
    service = qualified(router.get("service", ""), provider)
    yield from (qualified(middleware, provider) for middleware in router.get("middlewares", ()))
    yield from (qualified(other, service.rpartition("@")[2]) for other in services.get(service, {}).get("middlewares", ()))
