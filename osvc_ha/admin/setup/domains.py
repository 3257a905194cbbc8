"""Gives the cluster the service that leads the names in a person's domain to the nodes that serve."""

from __future__ import annotations

import hashlib
import re
from dataclasses import dataclass, field
from pathlib import Path

from osvc_ha.admin.operations.creating import Order, create_service
from osvc_ha.admin.setup.sessions import Person
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.site_names import map_domains, spell_name
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.output import note
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.registry import load_part

KEYS = Path("/etc/osvc_ha/credentials")
KEY_ON_TRIAL = Path("/run/osvc_ha/dns-key-on-trial")
LONGEST_NAME = 36


@dataclass(frozen=True)
class Domain:
    """Holds a zone, and the text of its token or TSIG key. server: of RFC 2136, or "" for Cloudflare."""

    name: str
    server: str
    key: str = field(repr=False)

    @property
    def path(self) -> str:
        """Its service. The digest tells a-b.com from a.b.com."""
        words = re.sub("[^a-z0-9]+", "-", self.name)[:LONGEST_NAME].strip("-")
        return f"osvc-ha/svc/dns-{words}-{hashlib.sha256(self.name.encode()).hexdigest()[:4]}"

    @property
    def key_file(self) -> Path:
        """Where each node has the key."""
        return KEYS / f"dns.{self.name}"

    def name_provider(self, key_file: Path) -> dict[str, str]:
        """Return the values of the template that reach the zone."""
        values: dict[str, str] = load_part("dns", "client.access").name_provider(self.name, self.server, key_file)
        return values


def read_domain(name: str | None, server: str | None, key_file: str | None, person: Person | None, needs_key: bool) -> Domain | None:
    """Return what the options of `init` say. needs_key: a preview asks for none."""
    if name is None:
        if server or key_file:
            raise ConfigError("--dns-key and --dns-server belong to a domain; add --domain example.com")
        return None
    spelled = spell_name(name)
    if spelled is None or spelled.startswith("*"):
        raise ConfigError(f"--domain {name!r}: is no domain; write your zone at the DNS provider, such as example.com")
    wanted = f"the TSIG key of {server}, as ALGORITHM:NAME:SECRET" if server else "a Cloudflare API token that may edit its DNS"
    key = ""
    if key_file:
        key = Host().read(Path(key_file)) or ""
    elif person and needs_key:
        key = person.ask_secret(f"For {spelled}, {wanted}")
    if not key.strip() and (key_file or needs_key):
        # What was given may be the key itself.
        found = "--dns-key: that file is missing or empty" if key_file else f"--domain {spelled}: has no --dns-key"
        raise ConfigError(f"{found}; name a file with {wanted}")
    note(key)
    return Domain(spelled, server or "", key)


def refuse_rivals(domain: Domain, cluster: Cluster) -> None:
    """Raise ConfigError if a service writes this domain in another way. Two writers would delete each other's records."""
    for name, path in map_domains(cluster).items():
        is_related = f".{name}".endswith(f".{domain.name}") or f".{domain.name}".endswith(f".{name}")
        is_same = path == domain.path and cluster.objects[path].env.get("server", "") == domain.server
        if is_related and not is_same:
            raise ConfigError(f"--domain {domain.name}: {path} writes {name} already; leave the option out, or first run: om {path} purge")


@answerable
def try_key(host: Host, domain: Domain) -> None:
    """Raise the provider's refusal if this key cannot change the zone."""
    note(domain.key)
    refuse_rivals(domain, Source(None, "", host).read())
    host.replace(KEY_ON_TRIAL, domain.key, 0o600)
    try:
        load_part("dns", "client.access").try_writing(domain.name_provider(KEY_ON_TRIAL), host)
    finally:
        host.remove(KEY_ON_TRIAL)


@answerable
def store_key(host: Host, domain: Domain) -> None:
    """Keep the key where the service reads it for each call."""
    host.replace(domain.key_file, domain.key, 0o600, 0o700)


@answerable
def create_writer(host: Host, domain: Domain, seconds: float) -> None:
    """Make and start the service. One that exists keeps its values."""
    orders = Orders(seconds, lambda line: None, host)
    cluster = orders.read()
    values = {}
    if domain.path not in cluster.objects:
        values = {**domain.name_provider(domain.key_file), **load_part("dns", "client.access").choose_records(cluster)}
    create_service(Order("dns", domain.path, values), True, "", orders)
