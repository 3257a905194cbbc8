"""Tries a person's key at a provider, and chooses the values of a service that writes only the projects' names."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from osvc_ha.cluster.site_names import list_public_addresses
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.systems.dns.config import Config
from osvc_ha.systems.dns.plan.addresses import publishable
from osvc_ha.systems.dns.state import Change, Do, Record, txt

from . import provider_of

# No cluster has this id, so a writer that runs leaves the probe alone.
OWNER = "init"
PROBE = "_osvc-ha-init"
PROBE_SECONDS = 60


def name_provider(domain: str, server: str, key_file: Path) -> dict[str, str]:
    """Return the keywords that reach a zone. server: of RFC 2136, or "" for Cloudflare."""
    if server:
        return {"domain": domain, "provider": "rfc2136", "server": server, "tsig_key_file": str(key_file)}
    return {"domain": domain, "provider": "cloudflare", "token_file": str(key_file)}


def choose_records(cluster: Cluster) -> dict[str, str]:
    """Return the keywords that say what is written.

    The zone is its owner's, and often has the servers' names already. Where no node has a public address, the visitors have none either.
    """
    is_public = any(publishable(list_public_addresses(node, cluster), allow_private=False) for node in cluster.nodes)
    return {"node_names": "false", "allow_private": "false" if is_public else "true"}


def try_writing(keywords: Mapping[str, str], host: Host) -> None:
    """Make a record, and delete it. A key that may only read would otherwise fail at the first failover."""
    config = Config.parse(keywords)
    provider = provider_of(config, OWNER, host)
    probe = Record(f"{PROBE}.{config.domain}", "TXT", txt("may be deleted"), PROBE_SECONDS)

    def list_probes() -> tuple[Record, ...]:
        return provider.listing(lambda: [(probe.name, probe.type)]).ours

    if not list_probes():
        provider.write([Change(Do.CREATE, probe)])
    provider.write([Change(Do.DELETE, record) for record in list_probes()])
