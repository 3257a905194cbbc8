"""The certificates of the resolvers that osvc_ha runs. Each node has them all, in Traefik's own format and at the resolver's storage.

So a backup has them as before, and a Traefik under Compose goes on with them after `leave`.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine.certificate_dates import parse_pem
from osvc_ha.planner.values import at
from osvc_ha.systems.traefikd.config import Config
from osvc_ha.systems.traefikd.state import ISSUED, Resolver, render_certificates

from .acme import list_entries, read_document, write_document

LOCK = "acme.lock"
LOCK_SECONDS = 20.0
# Traefik would take any other text for a path or a template.
ONLY_PEM = re.compile(r"\s*-----BEGIN [\w +/=\r\n-]*-----\s*", re.ASCII)
# As Traefik does for the 90 days of Let's Encrypt.
RENEWED_WITH = 1 / 3


class Issued(NamedTuple):
    """Holds a certificate with its chain, and its key. begins, ends: in seconds since the epoch."""

    names: tuple[str, ...]
    chain: str
    key: str
    begins: float
    ends: float

    def is_due(self, now: float) -> bool:
        """Is it time for its renewal?"""
        return self.ends - now < RENEWED_WITH * (self.ends - self.begins)


class Stock(NamedTuple):
    """Holds what a resolver has. account: as Traefik stores it; None before the first order."""

    account: dict[str, Any] | None = None
    certificates: tuple[Issued, ...] = ()


def describe_issued(names: Sequence[str], chain: str, key: str) -> Issued | None:
    """Return a certificate; None if these texts are none."""
    parsed = parse_pem(chain, "") if ONLY_PEM.fullmatch(chain) and ONLY_PEM.fullmatch(key) else []
    return Issued(tuple(name.lower() for name in names), chain, key, parsed[0].begins, parsed[0].ends) if parsed else None


def read_stock(resolver: Resolver, host: Host) -> Stock:
    """Return what this node has. A damaged entry is left out, so another node's or a new one takes its place."""
    section = read_document(resolver.storage, host).get(resolver.name)
    account = at(section, "Account")
    return Stock(account if isinstance(account, dict) else None, tuple(_parse_entries(list_entries(section))))


def _parse_entries(entries: Iterable[Any]) -> Iterator[Issued]:
    for entry in entries:
        with suppress(ValueError, TypeError, AttributeError):
            chain, key = (base64.b64decode(at(entry, part)).decode() for part in ("certificate", "key"))
            if issued := describe_issued((at(entry, "domain.main"), *(at(entry, "domain.sans") or ())), chain, key):
                yield issued


def add_stock(resolver: Resolver, more: Stock, config: Config, host: Host) -> Stock:
    """Store the newer certificate for each set of names, and return the result."""
    with host.lock(config.file(LOCK), LOCK_SECONDS):
        own = read_stock(resolver, host)
        ordered = sorted((*own.certificates, *more.certificates), key=lambda one: (one.begins, one.ends, one.chain))
        newest = {frozenset(one.names): one for one in ordered}
        merged = Stock(own.account or more.account, tuple(sorted(newest.values())))
        if merged.account != own.account or {*merged.certificates} != {*own.certificates}:
            section = {"Account": merged.account, "Certificates": list(map(_spell_entry, merged.certificates))}
            write_document(Path(resolver.storage), {**read_document(resolver.storage, host), resolver.name: section}, host)
        return merged


def _spell_entry(issued: Issued) -> dict[str, Any]:
    main, *others = issued.names
    chain, key = (base64.b64encode(text.encode()).decode() for text in (issued.chain, issued.key))
    return {"domain": {"main": main, **({"sans": others} if others else {})}, "certificate": chain, "key": key, "Store": "default"}


def has_current(resolver: Resolver, names: Sequence[str], host: Host) -> bool:
    """Has a resolver one certificate for these names that is not due?"""
    return any({*names} <= {*one.names} and not one.is_due(host.now()) for one in read_stock(resolver, host).certificates)


def is_served(resolvers: Sequence[Resolver], config: Config, host: Host) -> bool:
    """Has Traefik's folder the certificates of these resolvers, and no others?"""
    return (host.read(config.file(ISSUED), lossy=True) or "") == _render_file(resolvers, host)


def serve_stocks(resolvers: Sequence[Resolver], config: Config, host: Host) -> None:
    """Give Traefik the certificates. It takes them while it runs."""
    with host.lock(config.file(LOCK), LOCK_SECONDS):
        text = _render_file(resolvers, host)
        if not text:
            host.remove(config.file(ISSUED))
        elif text != host.read(config.file(ISSUED), lossy=True):
            host.replace(config.file(ISSUED), text, 0o600, through=config.file(""))


def _render_file(resolvers: Sequence[Resolver], host: Host) -> str:
    issued = [one for resolver in resolvers if resolver.ordering for one in read_stock(resolver, host).certificates]
    # Of two with the same name, Traefik takes the first.
    return render_certificates([(one.chain, one.key) for one in sorted(issued, key=lambda one: -one.ends)]) if issued else ""
