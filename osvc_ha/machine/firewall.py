"""Closes ports of this node to all but some sources, in iptables chains of our own.

Publishing on the node's address would not do, because that address may be public. The chains are in the table mangle, which sees a
packet before an engine's NAT does, and which neither the engines nor ufw rewrite. They only drop, so they open nothing that another
firewall closes. iptables comes with Docker; nft does not.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_network
from pathlib import Path
from typing import Dict, List, NamedTuple, Optional

from osvc_ha.cluster.node_ports import NODES_ONLY, OPEN, Restriction
from osvc_ha.cluster.types import short_name
from osvc_ha.host import Host
from osvc_ha.planner import values
from osvc_ha.planner.errors import ApplyError, ConfigError

# A boot ends the rules, and these records with them.
RECORDS, LOCK = Path("/run/osvc_ha/firewall"), Path("/run/osvc_ha/firewall.lock")
HAS_IPV6 = Path("/proc/net/if_inet6")
PROGRAMS = {4: "iptables", 6: "ip6tables"}
HOOKS = ("PREROUTING", "FORWARD")
SECONDS, RESOLVE_SECONDS = 20.0, 2.0


class Record(NamedTuple):
    """Describes the rules of one service. networks: those of each source. bridge: of the service's containers, or "".

    nodes, relays: as in Restriction. guests: the bridges of its guests on this node.
    """

    cluster: str
    path: str
    ports: Sequence[int] = ()
    networks: Mapping[str, Sequence[str]] = {}
    bridge: str = ""
    nodes: Sequence[str] = ()
    relays: Sequence[int] = ()
    guests: Sequence[str] = ()


def close_ports(restrictions: Sequence[Restriction], host: Host, bridge: str = "") -> None:
    """Put restrictions into force. Rules that are right stay untouched. ApplyError when iptables is missing or refuses."""
    resolved = _resolve_sources(restrictions, host)
    with host.lock(LOCK, SECONDS):
        records = [_make_record(restriction, resolved, bridge, host) for restriction in restrictions]
        _write_rules(records, host)
        for record in records:
            if record != _read_record(_file_of(record.path), host):
                host.replace(_file_of(record.path), json.dumps(record._asdict()))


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
    """Remove the rules of a service, if it has any."""
    if record := _read_record(_file_of(path), host):
        with host.lock(LOCK, SECONDS):
            _write_rules([Record(record.cluster, path)], host)
            host.remove(_file_of(path))


def has_record(path: str, host: Host) -> bool:
    """Have the ports of this service been closed since the boot?"""
    return _read_record(_file_of(path), host) is not None


def list_records(host: Host) -> List[Record]:
    """Return what has been closed since the boot."""
    return [record for name in host.names(RECORDS) if name.endswith(".json") and (record := _read_record(RECORDS / name, host))]


def find_unenforced(restrictions: Sequence[Restriction], host: Host) -> List[str]:
    """Return the services whose rules in the kernel differ from their restriction. ApplyError when iptables is missing or refuses."""
    resolved = _resolve_sources(restrictions, host)
    tables = {version: _list_rules(version, host) for version in _list_versions()}
    records = (_make_record(restriction, resolved, "", host) for restriction in restrictions)
    return [record.path for record in records if any(any(_plan_changes(record, *table)) for table in tables.items())]


def _file_of(path: str) -> Path:
    return RECORDS / f"{short_name(path)}.json"


def _bridge_file_of(path: str) -> Path:
    return RECORDS / f"{short_name(path)}.bridge"


def _read_record(file: Path, host: Host) -> Optional[Record]:
    with suppress(ValueError, TypeError):
        return Record(**json.loads(host.read(file) or ""))
    return None


def _make_record(restriction: Restriction, resolved: Mapping[str, Sequence[str]], bridge: str, host: Host) -> Record:
    """Join a restriction with the last record. A name that does not resolve just now keeps its addresses."""
    cluster, path, ports, sources, nodes, relays, guests = restriction
    last = _read_record(_file_of(path), host) or Record(cluster, path)
    networks = {source: resolved[source] or last.networks.get(source, []) for source in sources}
    bridges = [found for guest in guests if (found := read_bridge(guest, host))]
    return Record(cluster, path, ports, networks, bridge or last.bridge, list(nodes), list(relays), bridges)


def _resolve_sources(restrictions: Sequence[Restriction], host: Host) -> Dict[str, List[str]]:
    sources = {source for restriction in restrictions for source in restriction.sources}
    return {source: _resolve_source(source, host) for source in sources}


def _resolve_source(source: str, host: Host) -> List[str]:
    with suppress(ConfigError):
        return [values.network(source.partition("%")[0])]
    with suppress(ApplyError):
        lines = host.run(["getent", "ahosts", "--", source], RESOLVE_SECONDS).out.splitlines()
        return sorted({line.split()[0].partition("%")[0] for line in lines})
    return []


def _render_rules(record: Record, version: int, hook: str) -> Iterator[str]:
    """Yield the rules of one chain, spelled as iptables lists them."""
    if not record.ports or (hook == "FORWARD" and not (record.bridge or record.nodes)):
        return

    def list_networks(sources: Iterable[str]) -> List[str]:
        named = sorted({network for source in sources for network in record.networks[source]})
        return [str(network) for network in map(ip_network, named) if network.version == version]

    def drop_forwarded(ports: Sequence[int]) -> List[str]:
        # The engine gives a container's packets the address of its node, so only this node can tell them from its own.
        return [f"-d {node} -p tcp -m tcp --dport {port} -j DROP" for node in list_networks(record.nodes) for port in ports]

    yield from (f"-i {device} -j RETURN" for device in ("lo", record.bridge) if device)
    yield from ("-j RETURN" if network.endswith("/0") else f"-s {network} -j RETURN" for network in list_networks(record.networks))
    yield from drop_forwarded(record.relays) if hook == "FORWARD" else ()
    yield from (f"-i {device} -j RETURN" for device in record.guests)
    if hook == "PREROUTING":
        yield from (f"-p tcp -m tcp --dport {port} -m addrtype --dst-type LOCAL -j DROP" for port in record.ports)
        return
    yield from drop_forwarded(record.ports)
    if record.bridge:
        # Before Docker 28, a neighbour on the provider's network reaches a published port by a route to the container's own address.
        yield f"-o {record.bridge} -m conntrack ! --ctstate DNAT -j DROP"


def _plan_changes(record: Record, version: int, table: Sequence[str]) -> Iterator[str]:
    """Yield the lines for iptables-restore. There, a chain's declaration also empties it."""
    for hook in HOOKS:
        chain = f"OSVC-HA-{hook[:3]}-{hashlib.sha256(record.path.encode()).hexdigest()[:12]}"
        jump = f"{hook} -m conntrack ! --ctstate RELATED,ESTABLISHED -j {chain}"
        rules = [f"-A {chain} {rule}" for rule in _render_rules(record, version, hook)]
        if rules != [line for line in table if line.startswith(f"-A {chain} ")]:
            yield from (f":{chain} - [0:0]", *rules)
        if rules and f"-A {jump}" not in table:
            yield f"-I {jump}"
        if not rules and f"-N {chain}" in table:
            yield from [f"-D {jump}"] * table.count(f"-A {jump}")
            yield f"-X {chain}"


def _write_rules(records: Sequence[Record], host: Host) -> None:
    """Change each table in one transaction, so that no port is open in between."""
    for version in _list_versions():
        table = _list_rules(version, host)
        if changes := [line for record in records for line in _plan_changes(record, version, table)]:
            _run([f"{PROGRAMS[version]}-restore", "--wait", "--noflush"], host, "\n".join(("*mangle", *changes, "COMMIT", "")))


def _list_versions() -> Sequence[int]:
    return (4, 6) if HAS_IPV6.exists() else (4,)


def _list_rules(version: int, host: Host) -> List[str]:
    # Not at the top, because a status check needs no shutil.
    import shutil

    if not shutil.which(PROGRAMS[version]):
        raise ApplyError(f"{NODES_ONLY} needs iptables, which this node lacks; run `apt-get install iptables`")
    return _run([PROGRAMS[version], "--wait", "-t", "mangle", "-S"], host).splitlines()


def _run(argv: Sequence[str], host: Host, text: str = "") -> str:
    done = host.run(argv, SECONDS, text)
    if done.code:
        raise ApplyError(f"{argv[0]}: {done.words}; repair that, or close the ports with another firewall and set {NODES_ONLY}={OPEN}")
    return done.out
