"""The host names of the members, and old names that data from elsewhere brings along. Pure.

Members have names, not addresses: MongoDB's manual asks for them from 5.0 on, and a certificate, a horizon and an SRV record each need one.
Members and clients use the same name, because drivers connect to the names in the set's configuration.

Data from a container or from a single mongod may know a member by an old name, or as localhost. That set cannot go on by itself: a mongod
that does not find itself in the configuration takes no part, and the name localhost leads every other member to itself. Only a person can
say which member has which old name, by `osvc-ha mongo rename`.
"""

from __future__ import annotations

from osvc_ha.cluster.addresses import address_of, is_address, is_loopback, refuse_loopback
from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.planner.errors import ConfigError
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.state import Actual, Desired, SetConfig

from .topology import newest, of_set, place_of, primary, reports, where

Pairs = tuple[tuple[str, str], ...]


def known_hosts(config: Config, cluster: Cluster, scope: tuple[str, ...]) -> tuple[dict[str, str], str]:
    """Map each node to name, and why those cannot be members' names, or "": STOP and UNPROVISION work without."""
    try:
        return member_hosts(config, cluster, scope), ""
    except ConfigError as error:
        return {node: cluster.node(node).address or node for node in scope}, str(error)


def member_hosts(config: Config, cluster: Cluster, scope: tuple[str, ...]) -> dict[str, str]:
    """Map each node to name. ConfigError for a node that has only an address, or a name that leads other nodes to themselves."""
    found = {node: _host(config, cluster.node(node), cluster) for node in scope}
    labelled = {name: node.address for name, node in cluster.nodes.items() if node.address} if not config.domain else {}
    refuse_loopback({**labelled, **found})
    owners: dict[str, str] = {}
    for node, host in found.items():
        other = owners.setdefault(host.lower(), node)
        if other != node:
            raise ConfigError(
                f"service {config.path}: {other} and {node} would both have the member name {host}; give each its own label osvc_ha_address"
            )
    return found


def _host(config: Config, node: Node, cluster: Cluster) -> str:
    if config.domain:
        return node.name if node.name.lower().endswith(f".{config.domain.lower()}") else f"{node.name}.{config.domain}"
    if not node.address and not config.allow_addresses:
        # Raises when the node's name does not resolve.
        address_of(node, cluster.resolved)
        return node.name
    address = address_of(node, cluster.resolved)
    if is_address(address) and not config.allow_addresses:
        raise ConfigError(
            f"service {config.path}: {node.name} has only the address {address}, and members need host names; "
            "set domain, or a name in the node label osvc_ha_address, or allow_addresses=true"
        )
    return address


def old_names(actual: Actual, desired: Desired) -> str:
    """Say that the set has one of our members under an old name, as a sentence with the command that changes it; or ""."""
    config = newest(actual, desired)
    if config is None:
        return ""
    pairs = _of_this_machine(config, actual, desired) if primary(actual, desired) else _gone(config, actual, desired)
    if not pairs:
        return ""
    name = desired.config.replica_set
    reported = " ".join(f"{old}={new}" for old, new in pairs)
    how = "which other nodes cannot reach" if primary(actual, desired) else "which leads nowhere now"
    places = " and ".join(f"the mongod at {new} as {old}" for old, new in pairs)
    return f"{name} knows {places}, {how}; `osvc-ha mongo rename --service {desired.config.path} {reported}` shows how to change that"


def _of_this_machine(config: SetConfig, actual: Actual, desired: Desired) -> Pairs:
    """Members called localhost, in a set that is to have more than one."""
    if len(desired.scope) == 1:
        return ()
    found = ((member.host, where(member, actual, desired)) for member in config.members if is_loopback(_name(member.host)))
    own = ((old, desired.member_at(node)) for old, node in found if node in desired.scope)
    return tuple((old, new) for old, new in own if not is_loopback(_name(new)))


def _gone(config: SetConfig, actual: Actual, desired: Desired) -> Pairs:
    """Return the members that no other reaches and that are on no node of ours, each with a mongod of ours that has the data and is not in
    the set.
    """
    known = {place_of(member.host, actual, desired) for member in config.members}
    left = [view.node for view in of_set(actual, desired) if view.answers and view.node not in known]
    silent = [
        member.host
        for member in config.members
        if where(member, actual, desired) not in desired.scope
        and not member.arbiter
        and not any(peer.healthy for peer in reports(member.host, actual, desired))
    ]
    return tuple((old, desired.member_at(node)) for old, node in zip(silent, left))


def _name(host: str) -> str:
    return host.rpartition(":")[0].strip("[]")
