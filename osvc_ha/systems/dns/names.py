"""Gives a project's names back to the user, when the project leaves the cluster."""

from __future__ import annotations

from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError

from . import SYSTEM
from .client import local_addresses, provider_of
from .plan.addresses import describe_unknown_address, publics_of, publishable
from .plan.sites import PLAIN, plan_hand_back


def hand_back_name(name: str, writer: str, cluster: Cluster, host: Host) -> bool:
    """Lead a name to this node alone, without our mark. Return whether it was ours. writer: the DNS service."""
    config = read_config(SYSTEM, cluster.object(writer))
    own = publics_of(cluster, config.allow_private)[cluster.local]
    addresses = publishable(local_addresses(host), config.allow_private) if own.ask else own.addresses
    if not addresses:
        raise ConfigError(describe_unknown_address(cluster.local))
    provider = provider_of(config, cluster.id or cluster.name, host)
    listing = provider.listing(lambda: [(name, type_) for type_ in PLAIN])
    changes = list(plan_hand_back(name, addresses, listing, max(config.service_ttl, listing.lowest_ttl)))
    if changes:
        provider.write(changes)
    return bool(changes)
