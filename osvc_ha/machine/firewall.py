"""Closes TCP ports of this node to all but some sources, and remembers what it has closed. chains.py says where the rules are.

Listening only on the node's address would not do, because that address may be public.
On a node with a mesh, routing closes the same ports once more (mesh_routing.py).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_network
from pathlib import Path
from typing import NamedTuple

from osvc_ha.cluster.node_ports import NODES_ONLY, OF_SYSTEM, OPEN, Restriction
from osvc_ha.cluster.types import short_name
from osvc_ha.host import Host
from osvc_ha.machine import chains
from osvc_ha.planner import values
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.planner.records import DamagedRecord, Format
lazy from osvc_ha.cluster.mesh import FORMAT, NodeMesh
lazy from osvc_ha.cluster.mesh_rules import Closed
lazy from osvc_ha.machine import mesh_routing

# A boot ends the rules, and these records with them.
RECORDS = Path("/run/osvc_ha/firewall")
# The copies from which a boot makes the rules again.
COPIES = Path("/var/lib/osvc_ha/firewall")
LOCK = Path("/run/osvc_ha/firewall.lock")
MESH = Path("/etc/osvc_ha/mesh.json")
SECONDS = 20.0
RESOLVE_SECONDS = 2.0


class Record(NamedTuple):
    """Describes the rules of one restriction. networks: those of each source. bridge: of the service's containers, or "".

    path, nodes, relays, only_at: as in Restriction. guests: the bridges of its guests on this node.
    """

    cluster: str
    path: str
    ports: Sequence[int] = ()
    networks: Mapping[str, Sequence[str]] = {}
    bridge: str = ""
    nodes: Sequence[str] = ()
    relays: Sequence[int] = ()
    guests: Sequence[str] = ()
    only_at: Sequence[str] = ()

    @property
    def service(self) -> str:
        """The path of its service."""
        return self.path.partition(OF_SYSTEM)[0]


RECORD_FORMAT = Format(Record, 1, in_status=True)


def close_ports(restrictions: Sequence[Restriction], host: Host, bridge: str = "") -> None:
    """Put restrictions into force. Rules that are right stay untouched. ApplyError when iptables is missing or refuses."""
    resolved = _resolve_sources(restrictions, host)
    with host.lock(LOCK, SECONDS):
        records = [_make_record(restriction, resolved, bridge, host) for restriction in restrictions]
        _enforce_records(records, host)


def restore_rules(host: Host) -> None:
    """Make the rules of all records; after a boot, those of the records before it. ApplyError when iptables is missing or refuses."""
    with host.lock(LOCK, SECONDS):
        records = {record.path: record for folder in (COPIES, RECORDS) for record in _read_records(folder, host)}
        if records:
            _enforce_records(list(records.values()), host)
        else:
            _follow_mesh(host)


def read_mesh(host: Host) -> NodeMesh | None:
    """Return this node's mesh; None without one."""
    text = host.read(MESH)
    return None if text is None else FORMAT.load(text, MESH)


def store_mesh(node: NodeMesh | None, host: Host) -> None:
    """Replace this node's mesh, which the next change of the rules follows. None ends the mesh's rules at once."""
    with host.lock(LOCK, SECONDS):
        if node:
            host.replace(MESH, FORMAT.dump(node), 0o644)
        else:
            host.remove(MESH)
            mesh_routing.enforce_routing(None, (), host)


def admit_bridge(path: str, bridge: str, stores: Sequence[Restriction], host: Host) -> None:
    """Note the bridge of an application, and let it reach the stores that have it as a guest."""
    host.replace(_bridge_file_of(path), bridge)
    try:
        close_ports(stores, host)
    except ApplyError:
        forget_bridge(path, host)
        raise


def read_bridge(path: str, host: Host) -> str:
    """Return what ``admit_bridge`` has noted since the boot."""
    return host.read(_bridge_file_of(path)) or ""


def forget_bridge(path: str, host: Host) -> None:
    """Remove that note."""
    host.remove(_bridge_file_of(path))


def open_ports(path: str, host: Host) -> None:
    """Remove the rules of a restriction, if it has any."""
    if has_record(path, host):
        with host.lock(LOCK, SECONDS):
            chains.write_chains({path: {}}, host)
            host.remove(COPIES / _file_of(path).name)
            host.remove(_file_of(path))
            _follow_mesh(host)


def has_record(path: str, host: Host) -> bool:
    """Have the ports of this service been closed since the boot?"""
    return _read_record(_file_of(path), host) is not None


def list_records(host: Host) -> list[Record]:
    """Return what has been closed since the boot."""
    return _read_records(RECORDS, host)


def find_unenforced(restrictions: Sequence[Restriction], host: Host) -> list[str]:
    """Return the services whose rules in the kernel differ from their restriction. ApplyError when iptables is missing or refuses."""
    resolved = _resolve_sources(restrictions, host)
    records = (_make_record(restriction, resolved, "", host) for restriction in restrictions)
    outdated = chains.find_outdated({record.path: _render_all_rules(record) for record in records}, host)
    return sorted({restriction.service for restriction in restrictions if restriction.path in outdated})


def _file_of(path: str) -> Path:
    return RECORDS / f"{short_name(path)}.json"


def _bridge_file_of(path: str) -> Path:
    return RECORDS / f"{short_name(path)}.bridge"


def _read_records(folder: Path, host: Host) -> list[Record]:
    return [record for name in host.names(folder) if name.endswith(".json") and (record := _read_record(folder / name, host))]


def _read_record(file: Path, host: Host) -> Record | None:
    with suppress(DamagedRecord):
        return RECORD_FORMAT.load(host.read(file) or "", file)
    return None


def _enforce_records(records: Sequence[Record], host: Host) -> None:
    try:
        chains.write_chains({record.path: _render_all_rules(record) for record in records}, host)
    except ApplyError as error:
        remedy = f"or close the ports with another firewall, and set env.{NODES_ONLY}={OPEN} in {records[0].service}"
        raise ApplyError(f"{error}; {remedy}") from error
    for record in records:
        file = _file_of(record.path)
        _save_record(record, file, host)
        # A full disk must not prevent a start, and the next check writes the copy.
        with suppress(ApplyError):
            _save_record(record, COPIES / file.name, host)
    _follow_mesh(host)


def _follow_mesh(host: Host) -> None:
    node = read_mesh(host)
    if node:
        records = list_records(host)
        closed = [Closed(one.ports, [net for nets in one.networks.values() for net in nets], bool(one.only_at)) for one in records]
        mesh_routing.enforce_routing(node, closed, host)


def _save_record(record: Record, file: Path, host: Host) -> None:
    text = RECORD_FORMAT.dump(record)
    if host.read(file, lossy=True) != text:
        host.replace(file, text)


def _make_record(restriction: Restriction, resolved: Mapping[str, Sequence[str]], bridge: str, host: Host) -> Record:
    """Join a restriction with the last record. A name that does not resolve just now keeps its addresses."""
    last = _read_record(_file_of(restriction.path), host) or Record(restriction.cluster, restriction.path)
    ports = set(restriction.ports)
    if OF_SYSTEM in restriction.path and not ports.issuperset(last.ports):
        # A member keeps its former port until it restarts.
        ports.update(port for _, port in host.listening() if port in last.ports)
    return Record(
        restriction.cluster,
        restriction.path,
        sorted(ports),
        {source: resolved[source] or last.networks.get(source, []) for source in restriction.sources},
        bridge or last.bridge,
        restriction.nodes,
        restriction.relays,
        [found for guest in restriction.guests if (found := read_bridge(guest, host))],
        restriction.only_at,
    )


def _resolve_sources(restrictions: Sequence[Restriction], host: Host) -> dict[str, list[str]]:
    sources = {source for restriction in restrictions for source in restriction.sources}
    return {source: _resolve_source(source, host) for source in sources}


def _resolve_source(source: str, host: Host) -> list[str]:
    with suppress(ConfigError):
        return [values.network(source.partition("%")[0])]
    with suppress(ApplyError):
        lines = host.run(["getent", "ahosts", "--", source], RESOLVE_SECONDS).out.splitlines()
        return sorted({line.split()[0].partition("%")[0] for line in lines})
    return []


def _render_all_rules(record: Record) -> chains.Rules:
    return {(version, hook): list(_render_rules(record, version, hook)) for version in chains.PROGRAMS for hook in chains.HOOKS}


def _render_rules(record: Record, version: int, hook: str) -> Iterator[str]:
    """Yield the rules of one chain, spelled as iptables lists them."""
    if not record.ports or (hook == "FORWARD" and not (record.bridge or record.nodes)):
        return

    def list_networks(sources: Iterable[str]) -> list[str]:
        named = sorted({network for source in sources for network in record.networks[source]})
        return [str(network) for network in map(ip_network, named) if network.version == version]

    def drop_forwarded(ports: Sequence[int]) -> list[str]:
        # The engine gives a container's packets the address of its node, so only this node can tell them from its own.
        return [f"-d {node} -p tcp -m tcp --dport {port} -j DROP" for node in list_networks(record.nodes) for port in ports]

    yield from (f"-i {device} -j RETURN" for device in ("lo", record.bridge) if device)
    yield from ("-j RETURN" if network.endswith("/0") else f"-s {network} -j RETURN" for network in list_networks(record.networks))
    yield from drop_forwarded(record.relays) if hook == "FORWARD" else ()
    yield from (f"-i {device} -j RETURN" for device in record.guests)
    if hook == "PREROUTING":
        places = [f"-d {address} " for address in list_networks(record.only_at)] if record.only_at else [""]
        yield from (f"{at}-p tcp -m tcp --dport {port} -m addrtype --dst-type LOCAL -j DROP" for at in places for port in record.ports)
        return
    yield from drop_forwarded(record.ports)
    if record.bridge:
        # Before Docker 28, a neighbour on the provider's network reaches a published port by a route to the container's own address.
        yield f"-o {record.bridge} -m conntrack ! --ctstate DNAT -j DROP"
