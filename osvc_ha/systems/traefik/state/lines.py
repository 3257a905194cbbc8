"""The lines of the file. Pure.

Each entry is one line of JSON, which is YAML, too: every text stands in quotes, so no word becomes a number or a date. Traefik reads the
file as a Go template first, so ``{{`` may stand nowhere.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator, Mapping
from dataclasses import fields
from typing import Any, Dict, Tuple

from .parts import Route

PLACED = ("nodes", "absent", "leaving", "here", "passed", "via", "unheard")
# A silent node fails its check within 1.5 s. The third try of a request begins later, so it goes to another node.
CHECK_EVERY = "500ms"

Entry = Mapping[str, Any]
Entries = Dict[str, Entry]


def section(protocol: str, parts: Mapping[str, Entries], remarks: Mapping[str, str]) -> Iterator[str]:
    """Traefik refuses a title with nothing below it."""
    yield f"{protocol}:\n" if parts["routers"] else ""
    for title, entries in parts.items():
        yield f"  {title}:\n" if entries else ""
        for name, entry in entries.items():
            yield remarks.get(name, "") if title == "routers" else ""
            yield line(name, entry)


def name_of(route: Route) -> str:
    """Its router's name in the file."""
    return f"osvc-{route.path.replace('/svc/', '_').replace('/', ':')}_{route.name}"


def options_of(route: Route) -> Dict[str, Any]:
    """What the router takes over from the labels."""
    found: Dict[str, Any] = {"priority": route.priority}
    found.update({"entryPoints": list(route.entry_points)} if route.entry_points else {})
    found.update({"tls": route.tls} if route.tls is not None else {})
    return found


def allow_list(addresses: str) -> Tuple[str, Entry]:
    """The name and the entry of a middleware that lets in only these networks."""
    return f"osvc-allow-{short(addresses)}", {"ipAllowList": {"sourceRange": addresses.split(",")}}


def short(text: str) -> str:
    """What stands for a text in a name."""
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def line(name: str, entry: Entry) -> str:
    """One router, middleware, service or transport."""
    return f'    "{name}": {as_json(entry)}\n'


def remark(route: Route) -> str:
    """The route as a comment, for ``reading``; without what is as usual, and without the placement, which changes."""
    told = {one.name: value for one in fields(Route) if (value := getattr(route, one.name)) != one.default and one.name not in PLACED}
    return f"    # {as_json(told)}\n"


def as_json(value: Any) -> str:
    """On one line."""
    # Between two braces of JSON there is a quote, so two together stand in a text.
    return json.dumps(value, ensure_ascii=False).replace("{{", "{\\u007b")


def time_outs(round_trip: int) -> Tuple[str, str]:
    """How long a connection to another node may take, and a check. Far apart both cover a lost request, which TCP repeats after 1 s."""
    return (f"{1200 + 2 * round_trip}ms", f"{1400 + 5 * round_trip}ms") if round_trip else ("800ms", "1s")
