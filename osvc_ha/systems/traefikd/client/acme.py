"""Reads the stores of Traefik's ACME resolvers, and exchanges their content when the CA changes.

Traefik makes a new account at a new CA, but serves the old CA's certificates until they are due. Its store does not say which CA has
issued them, so each start records the CA in SERVERS.
"""

from __future__ import annotations

import binascii
import hashlib
import json
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.certificate_dates import parse_pem, read_regular
from osvc_ha.planner.expiry import Certificate
from osvc_ha.planner.types import Step
from osvc_ha.planner.values import at
from osvc_ha.systems.traefikd.config import Config
from osvc_ha.systems.traefikd.state import LETS_ENCRYPT, RESOLVER, SETTINGS, AcmeStorage, Resolver, parse_document, parse_resolvers

from .paths import locate_file

SERVERS = "acme-servers.json"
EARLIER = "acme-earlier"
# In the name of each CA of Let's Encrypt's staging environment.
STAGING = b"(STAGING)"


def find_resolvers(settings: str, config: Config, cluster: Cluster) -> Iterator[Resolver]:
    """Yield the resolvers of a static configuration, each with the node's path of its store."""
    for resolver in parse_resolvers(settings):
        if file := locate_file(resolver.storage, config, cluster):
            yield resolver._replace(storage=file)


def read_store(resolver: Resolver, config: Config, host: Host) -> AcmeStorage:
    """Describe what a resolver has stored."""
    section = read_document(resolver.storage, host).get(resolver.name)
    recorded = read_document(config.file(SERVERS), host).get(resolver.name)
    entries = list_entries(section)
    return AcmeStorage(
        resolver,
        origin=str(recorded or _infer_origin(resolver, section, config, host)),
        settled=recorded == resolver.server and not _name_earlier(resolver, resolver.server, config).exists(),
        has_staging=any(_is_left_from_staging(entry, resolver) for entry in entries),
        names=tuple(str(at(entry, "domain.main")) for entry in entries),
    )


def read_issued(resolver: Resolver, remedy: str, host: Host) -> Iterator[Certificate]:
    """Yield the certificates of a resolver, with their chains."""
    for entry in list_entries(read_document(resolver.storage, host).get(resolver.name)):
        yield from _parse_entry(entry, resolver.storage, remedy)


def switch_ca(config: Config, step: Step, host: Host) -> None:
    """Set the old CA's account and certificates aside, and bring back those of the new CA. A repetition completes an interrupted run."""
    store: AcmeStorage = step.context
    resolver = store.resolver
    file = Path(store.resolver.storage)
    document = read_document(file, host)
    if store.origin != resolver.server and (section := document.pop(resolver.name, None)):
        write_document(_name_earlier(resolver, store.origin, config), {resolver.name: section}, host)
        write_document(file, document, host)
    write_document(config.file(SERVERS), {**read_document(config.file(SERVERS), host), resolver.name: resolver.server}, host)
    earlier = _name_earlier(resolver, resolver.server, config)
    wanted = {**read_document(earlier, host), **document}
    if entries := list_entries(wanted.get(resolver.name)):
        trusted = [entry for entry in entries if not _is_left_from_staging(entry, resolver)]
        wanted[resolver.name] = {**wanted[resolver.name], "Certificates": trusted}
    if wanted != document:
        write_document(file, wanted, host)
    host.remove(earlier)


def _infer_origin(resolver: Resolver, section: Any, config: Config, host: Host) -> str:
    """Return the CA of a store without a record. An imported resolver keeps the certificates that it came with."""
    last_start = parse_resolvers(read_regular(str(config.file(SETTINGS)), host))
    last = next((other.server for other in last_start if other.name == resolver.name), resolver.server)
    account = _extract_host(str(at(section, "Account.Registration.uri") or ""))
    if not (account and config.acme_provider and resolver.name == RESOLVER):
        return last
    return next((server for server in (last, resolver.server) if _extract_host(server) == account), f"https://{account}/directory")


def _extract_host(url: str) -> str:
    return url.partition("://")[2].partition("/")[0].lower().removesuffix(":443")


def _is_left_from_staging(entry: Any, resolver: Resolver) -> bool:
    return resolver.server == LETS_ENCRYPT and any(STAGING in certificate.issuer for certificate in _parse_entry(entry, "", ""))


def _name_earlier(resolver: Resolver, server: str, config: Config) -> Path:
    return config.file(EARLIER) / f"{hashlib.sha256(f'{resolver.name} {server}'.encode()).hexdigest()[:16]}.json"


def list_entries(section: Any) -> list[Any]:
    """Return the certificates in a resolver's part of its store."""
    entries = at(section, "Certificates")
    return entries if isinstance(entries, list) else []


def _parse_entry(entry: Any, source: str, remedy: str) -> list[Certificate]:
    with suppress(ValueError):
        return parse_pem(binascii.a2b_base64(str(at(entry, "certificate"))).decode(), source, remedy)
    return []


def read_document(file: Path | str, host: Host) -> dict[str, Any]:
    """Return what a store has; nothing for a damaged one."""
    return parse_document(read_regular(str(file), host))


def write_document(file: Path, document: dict[str, Any], host: Host) -> None:
    """Replace a store."""
    host.replace(file, json.dumps(document, indent=2), 0o600)
