"""Which of Traefik's ACME resolvers osvc_ha runs for the whole cluster. Pure.

A CA sends an HTTP or TLS challenge to any node that the name leads to, and each Traefik knows only its own orders. So these resolvers
are taken out of Traefik. Traefik lets nobody else answer a TLS challenge, so both kinds become HTTP challenges.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

CHALLENGE = re.compile(r"(?i)certificatesresolvers\.([^.]+)\.acme\.(http|tls|dns)challenge\b")
ADDRESS = re.compile(r"(?i)entrypoints\.([^.]+)\.address")
CLOSED = "127.0.0.1:"
Settings = Mapping[str, str]


def find_entry_points(settings: Settings) -> dict[str, str | None]:
    """Map each resolver with an HTTP or TLS challenge to the entry point for its challenges; to None if it stays Traefik's.

    settings: the static ones, by their dotted names. A resolver's name is in lower case.
    """
    lower = {name.lower(): value for name, value in settings.items()}
    kinds = {(match[1], match[2]) for name, value in lower.items() if value != "false" and (match := CHALLENGE.match(name))}
    by_dns = {name for name, kind in kinds if kind == "dns"}
    # Traefik writes such a file as a whole, from its memory.
    held = {lower.get(f"certificatesresolvers.{name}.acme.storage") for name in by_dns}
    found: dict[str, str | None] = {}
    for name in sorted({name for name, _ in kinds} - by_dns):
        named = lower.get(f"certificatesresolvers.{name}.acme.httpchallenge.entrypoint", "")
        is_held = lower.get(f"certificatesresolvers.{name}.acme.storage") in held
        found[name] = None if is_held else next(_list_fitting(settings, named), None)
    return found


def _list_fitting(settings: Settings, named: str) -> Iterator[str]:
    for name, value in settings.items():
        match = ADDRESS.fullmatch(name)
        address = value.removesuffix("/tcp")
        if match and not address.startswith(CLOSED) and (match[1].lower() == named.lower() if named else address.endswith(":80")):
            yield match[1]
