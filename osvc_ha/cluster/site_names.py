"""The names by which visitors reach a project, and the nodes that they lead to. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from ipaddress import ip_address
from typing import NamedTuple

from osvc_ha.cluster.addresses import is_address
from osvc_ha.cluster.bindings import beside
from osvc_ha.cluster.imported import DIGEST
from osvc_ha.cluster.networks import EVERYWHERE, ONE, list_tables
from osvc_ha.cluster.our_resources import list_traefiks, values_of
from osvc_ha.cluster.types import Cluster, Object

# In the [env] of a project's network service.
LABEL = "osvc.site.names"
NAME = re.compile(r"(?=.{1,253}\Z)(\*\.)?([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z][a-z0-9-]{1,62}")
# Traefik 2 takes several names in one matcher. A `!` turns a matcher round.
MATCHER = re.compile(r"(?<![!\w])Host(?:SNI)?\(([^)]*)\)")
QUOTED = re.compile(r"[`\"]([^`\"]+)[`\"]")
# No DNS provider has these.
LOCAL_ENDS = (".localhost", ".local", ".internal", ".invalid")
# A resolver is asked for this name below a wildcard.
ANY_NAME = "osvc-ha-probe"


class Lead(NamedTuple):
    """Says where a name leads. single: the node without which some visitors are lost. down: its nodes that are down.

    strange: its addresses that no node is known to have.
    """

    single: str = ""
    down: tuple[str, ...] = ()
    strange: tuple[str, ...] = ()


def spell_name(text: str) -> str | None:
    """Return a name as DNS has it; None if it is none that visitors could use."""
    with suppress(UnicodeError):
        name = text.strip().removesuffix(".").lower().encode("idna").decode()
        if NAME.fullmatch(name) and not name.endswith(LOCAL_ENDS):
            return name
    return None


def list_rule_names(rule: str) -> Iterator[str]:
    """Yield the host names in a rule of Traefik, as they are written."""
    for names in MATCHER.findall(rule):
        yield from QUOTED.findall(names)


def read_names(service: Object) -> tuple[str, ...]:
    """Return the names in the label of a network service."""
    return tuple(filter(None, map(spell_name, service.env.get(LABEL, "").split())))


def list_serving_nodes(path: str, cluster: Cluster) -> tuple[str, ...]:
    """Return the nodes that take a project's visitors now: its network runs there, and its Traefik if it has one."""
    namespace = path.partition("/")[0]
    needed = [cluster.objects[path], *(one for one in list_traefiks(cluster) if one.path.startswith(f"{namespace}/"))]
    if _is_being_imported(path, cluster):
        return ()
    return tuple(node for node in cluster.alive() if all(node in one.placed() and not one.instances[node].leaving for one in needed))


def _is_being_imported(path: str, cluster: Cluster) -> bool:
    """The network starts while Compose still serves, and the import may yet fail. The applications get their version when it counts."""
    table = list_tables(cluster).get(path)
    members = table.members.values() if table else ()
    paths = {beside(path, member.service) for member in members if member.kind in (ONE, EVERYWHERE)}
    return bool(paths) and not any(DIGEST in cluster.objects[one].env for one in paths & cluster.objects.keys())


def is_import_under_way(namespace: str, cluster: Cluster) -> bool:
    """Do a project's names not lead to the cluster yet, because of that?"""
    return any(_is_being_imported(path, cluster) for path in list_tables(cluster) if path.startswith(f"{namespace}/"))


def map_domains(cluster: Cluster) -> dict[str, str]:
    """Map each domain that the cluster writes to its DNS service."""
    return {domain.strip(".").lower(): path for path, one in cluster.objects.items() for domain in values_of(one, "dns", "domain")}


def find_writer(name: str, cluster: Cluster) -> str | None:
    """Return the DNS service whose domain has a name."""
    domains = map_domains(cluster)
    return next((domains[domain] for domain in sorted(domains, key=len, reverse=True) if f".{name}".endswith(f".{domain}")), None)


def list_public_addresses(node: str, cluster: Cluster) -> list[str]:
    """Return where visitors reach a node, as far as the cluster knows."""
    labelled = (cluster.nodes[node].public_address or "").replace(",", " ").split()
    own = cluster.nodes[node].address or cluster.resolved.get(node, "")
    return [str(ip_address(word)) for word in labelled or [own] if is_address(word)]


def follow_addresses(addresses: Iterable[str], cluster: Cluster) -> Lead:
    """Return where a name with these addresses leads. A visitor may have only one version of IP, so each counts alone."""
    owners: dict[str, list[str]] = {}
    for node in cluster.nodes:
        for address in list_public_addresses(node, cluster):
            owners.setdefault(address, []).append(node)
    single = ""
    for family in ([one for one in addresses if ":" in one], [one for one in addresses if ":" not in one]):
        nodes = {node for address in family for node in owners.get(address, ())}
        if len(nodes) == 1 < len(cluster.nodes) and all(address in owners for address in family):
            single = nodes.pop()
    down = {node for address in addresses for node in owners.get(address, ()) if not cluster.nodes[node].alive}
    return Lead(single, tuple(sorted(down)), tuple(address for address in addresses if address not in owners))


def list_records(name: str, cluster: Cluster) -> Iterator[str]:
    """Yield the records that lead a name to all nodes, for any provider."""
    for node in sorted(cluster.nodes):
        labelled = cluster.nodes[node].public_address
        addresses = [one for one in list_public_addresses(node, cluster) if labelled or ip_address(one).is_global]
        for address in addresses or [f"<the public address of {node}>"]:
            yield f"{name} 60 {'AAAA' if ':' in address else 'A'} {address}"


def spell_remedy(name: str, cluster: Cluster) -> str:
    """Return what leads a name to all nodes."""
    if writer := find_writer(name, cluster):
        return f"osvc-ha status {writer}  # it writes that name; resolvers keep the old record for its TTL"
    return f"make these records at your DNS provider: {'; '.join(list_records(name, cluster))}"


def describe_names(names: Sequence[str], cluster: Cluster) -> Iterator[str]:
    """Yield what an import does for each name."""
    for name in names:
        if writer := find_writer(name, cluster):
            yield f"{name}: {writer} leads it to the nodes that serve, and takes over a record that leads to one of them"
        else:
            yield f"! {name}: no DNS service has its domain; run `osvc-ha init --domain DOMAIN`, or {spell_remedy(name, cluster)}"
