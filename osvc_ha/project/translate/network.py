"""Gives each container of a project its address and its names, and writes the network service. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from ipaddress import IPv4Network, ip_address, ip_network
from typing import Any, NamedTuple

from osvc_ha.cluster import bindings, site_names
from osvc_ha.cluster.imported import DIGEST, PROJECT
from osvc_ha.cluster.networks import (
    EVERYWHERE,
    NAME,
    NODE,
    NUMBERS,
    ONE,
    PREFIX_LENGTH,
    STORE,
    Member,
    Port,
    Table,
    list_tables,
    name_device,
    parse_subnet,
    write_table,
)
from osvc_ha.cluster.types import Cluster, Sections
from osvc_ha.planner.errors import ConfigError

from .containers import Container
from .groups import NETWORK, Group
from .own_image import AdoptedStore
from .project import Choices, Project, digest, make_allowed_name
from .renaming import OVERRIDE
from .secrets import hide_secrets, list_secrets
from .ties import calls_host, is_forwarded

TEMPLATE = "network"
# Applications often trust 172.16.0.0/12 as the addresses of their proxy, and Docker's own networks begin after this part of it.
RANGES = (IPv4Network("172.16.0.0/16"), IPv4Network("10.216.0.0/14"))
# In the [env] of a service on every node: the first three numbers of its addresses, by node.
NODE_PREFIX = "node_prefix"


class Network(NamedTuple):
    """Holds the network service. public: its config without secrets. members: by container. paths: container -> its service."""

    path: str
    table: Table
    members: Mapping[str, Member]
    paths: Mapping[str, str]
    config: Sections
    public: Sections

    @property
    def names(self) -> list[str]:
        """The site's names in DNS."""
        return self.config["env"].get(site_names.LABEL, "").split()


def locate_network(choices: Choices) -> str:
    """Return the path of a project's network service."""
    return f"{choices.namespace}/svc/{NETWORK}"


def choose_subnet(project: Project, choices: Choices, cluster: Cluster) -> IPv4Network:
    """Return the subnet that is asked for or in use, or else a free one. The project's own are still in use until its import has ended."""
    path = locate_network(choices)
    tables = list_tables(cluster)
    if path in tables and not choices.subnet:
        return tables[path].subnet
    used = dict(_list_used(project, cluster, name_device(path)))
    used.update({table.subnet: other for other, table in tables.items() if other != path})
    if choices.subnet:
        subnet = parse_subnet(choices.subnet)
        for taken, owner in used.items():
            if subnet.overlaps(taken):
                raise ConfigError(f"--subnet {subnet}: it overlaps {taken} of {owner}; choose another one")
        return subnet
    for whole in RANGES:
        subnets = list(whole.subnets(new_prefix=PREFIX_LENGTH))
        first = int(digest(choices.namespace), 16) % len(subnets)
        for subnet in subnets[first:] + subnets[:first]:
            if not any(map(subnet.overlaps, used)):
                return subnet
    raise ConfigError(f"{' and '.join(map(str, RANGES))} are in use; name a free /{PREFIX_LENGTH} with --subnet")


def _list_used(project: Project, cluster: Cluster, bridge: str) -> Iterator[tuple[IPv4Network, str]]:
    yield from ((route, f"the interface {device}") for route, device in project.routes.items() if device != bridge)
    networks = project.document.get("networks", {}).items()
    texts = [(part.get("subnet"), f"networks.{key}") for key, fields in networks for part in fields.get("ipam", {}).get("config", ())]
    texts += ((node.address or cluster.resolved.get(name), f"the node {name}") for name, node in cluster.nodes.items())
    for text, owner in texts:
        with suppress(ValueError):
            found = ip_network(str(text), strict=False)
            if isinstance(found, IPv4Network):
                yield found, owner


def plan_network(
    groups: Sequence[Group],
    stores: Sequence[AdoptedStore],
    proxy: tuple[Container, str] | None,
    project: Project,
    choices: Choices,
    cluster: Cluster,
    template: Sections,
    names: Sequence[str],
) -> Network:
    """Describe the network. Each member keeps the address of the last deploy. proxy: a Traefik on every node, and its path.

    names: the site's, in DNS.
    """
    path = locate_network(choices)
    subnet = choose_subnet(project, choices, cluster)
    if any(file.endswith(OVERRIDE) for file in choices.files):
        project = _part_networks(project)
    earlier = list_tables(cluster).get(path, Table(subnet))
    places = [(one, group.path, EVERYWHERE if group.everywhere else ONE, group.moves) for group in groups for one in group.containers]
    places += [(store.container, f"{choices.namespace}/svc/{store.name}", STORE, False) for store in stores]
    if proxy:
        places.append((*proxy, NODE, False))
    keys = {store.container.name: store.name for store in stores}
    for name in sorted(
        {container.name for container, *_ in places} - keys.keys(), key=lambda name: (make_allowed_name(name) != name, name)
    ):
        keys[name] = make_allowed_name(name, keys.values())
    members = {}
    spare = {kind: iter(_list_free_numbers(kind, earlier)) for kind in NUMBERS}
    for container, service, kind, moves in sorted(places, key=lambda place: place[0].name):
        if kind == NODE or container.fields.get("network_mode", "bridge") in ("bridge", "default"):
            known = earlier.members.get(keys[container.name])
            number = known.number if known and known.kind == kind else next(spare[kind], None)
            if not number:
                raise ConfigError(f"services.{container.name}: a project has addresses for {len(NUMBERS[kind])} of its kind; split it")
            host = choices.home if kind == ONE and calls_host(container, choices) else ""
            member = Member(kind, number, service.rpartition("/")[2], host=host)
            members[container.name] = _describe_member(member, container, moves, project)
    by_key = {keys[name]: member for name, member in members.items()}
    table = Table(subnet, earlier.nodes, by_key, _list_networks(project, "internal"), _list_networks(project, "external"))
    table = table.with_nodes(cluster)
    bound = {bindings.PREFIX + store.name + option: value for store in stores for option, value in (("", store.name), (".login", "false"))}
    named = {site_names.LABEL: " ".join(names)} if names else {}
    config = {**template, "env": {**template["env"], **write_table(table), **bound, **named, PROJECT: project.name}}
    marked = {**config, "env": {**config["env"], DIGEST: digest(repr(config), 16)}}
    paths = {container.name: service for container, service, *_ in places}
    return Network(path, table, members, paths, marked, hide_secrets(config, list_secrets(project), project))


def _part_networks(project: Project) -> Project:
    """Return a restored copy with networks of its own. It may not answer for its original, nor write to that one's neighbours."""
    networks = project.document.get("networks", {})
    own = {key: {name: value for name, value in fields.items() if name not in ("name", "external")} for key, fields in networks.items()}
    return project._replace(document={**project.document, "networks": own})


def _list_free_numbers(kind: str, earlier: Table) -> list[int]:
    """Return the numbers that no earlier member has had. The container of a former member may still run."""
    taken = {member.number for member in earlier.members.values() if member.kind == kind != NODE}
    return [number for number in NUMBERS[kind] if number not in taken]


def _list_networks(project: Project, trait: str) -> tuple[str, ...]:
    return tuple(_name_network(key, project) for key, fields in project.document.get("networks", {}).items() if fields.get(trait))


def _name_network(key: str, project: Project) -> str:
    return re.sub(
        r"[^\w.-]|^\W", "_", project.document.get("networks", {}).get(key, {}).get("name") or f"{project.name}_{key}", flags=re.ASCII
    )


def _describe_member(member: Member, container: Container, moves: bool, project: Project) -> Member:
    fields = container.fields
    networks: dict[str, Any] = {_name_network(key, project): own or {} for key, own in fields.get("networks", {}).items()}
    aliases = {network: _keep_names(own.get("aliases", ())) for network, own in networks.items()}
    local = {alias for several in aliases.values() for alias in several} - {container.name}
    names = _keep_names((*(name for name in container.aliases if name.lower() not in local), f"{project.name}-{container.name}-1"))
    ports = (port for port in fields.get("ports", ()) if moves and is_forwarded(port))
    return member._replace(
        names=names,
        networks=aliases,
        fixed={network: own["ipv4_address"] for network, own in networks.items() if own.get("ipv4_address")},
        ports=tuple(dict.fromkeys(map(_describe_port, ports))),
        mac=fields.get("mac_address", "").lower() if member.kind == ONE else "",
        own_dns=bool(fields.get("dns")) and member.kind != NODE,
    )


def _describe_port(port: Mapping[str, Any]) -> Port:
    only = ip_address(port["host_ip"]).version if port.get("host_ip") else 0
    return Port(port["protocol"], int(port["published"]), int(port["target"]), only)


def _keep_names(names: Sequence[str]) -> tuple[str, ...]:
    """Return the valid host names among these. No resolver would ask for any other."""
    return tuple(dict.fromkeys(name.lower() for name in names if re.fullmatch(NAME, name, re.ASCII)))
