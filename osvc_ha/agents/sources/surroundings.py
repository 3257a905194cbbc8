"""Reads what belongs to a Cluster but is not in the agent's status: containers, node addresses, and snapshot files."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from ipaddress import ip_address
from pathlib import Path
from typing import Any

from osvc_ha.agents.sources.containers import SECONDS, SOCKETS, Containers, Engines
from osvc_ha.cluster.addresses import is_loopback
from osvc_ha.cluster.listeners import Problem
from osvc_ha.cluster.reading import parse_json, refuse_heavy, refuse_large
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ObserveError

MOST_RESOLVING_SECONDS = 5.0


def list_containers(host: Host, sockets: Sequence[str] = SOCKETS, seconds: float = SECONDS) -> tuple[Containers, tuple[Problem, ...]]:
    """Return this node's containers, read once."""
    return Engines(host, sockets, seconds).containers()


def resolve_addresses(names: Iterable[str], host: Host) -> dict[str, str]:
    """Map node name to address, for names that resolve: from Tailscale, else from the system's resolver."""
    wanted = sorted(set(names))
    if not wanted:
        return {}
    found = {name: address for name, address in _ask_tailscale(host).items() if name in wanted}
    give_up = host.monotonic() + MOST_RESOLVING_SECONDS
    for name in wanted:
        left = give_up - host.monotonic()
        if name not in found and left > 0:
            address = _resolve_name(name, host, min(left, SECONDS))
            if address:
                found[name] = address
    return found


def _ask_tailscale(host: Host) -> dict[str, str]:
    try:
        done = host.run(("tailscale", "status", "--json"), seconds=SECONDS)
        document = parse_json(done.out, "tailscale status") if done.code == 0 else {}
    except ApplyError, ObserveError:
        # Tailscale is not installed, or does not answer. The resolver is next.
        return {}
    peers = document.get("Peer")
    entries = [document.get("Self"), *(peers.values() if isinstance(peers, Mapping) else ())]
    found: dict[str, str] = {}
    for entry in entries:
        if isinstance(entry, Mapping):
            name = str(entry.get("DNSName") or entry.get("HostName") or "").partition(".")[0].lower()
            address = _choose_address(entry.get("TailscaleIPs") or ())
            if name and address:
                found.setdefault(name, address)
    return found


def _resolve_name(name: str, host: Host, seconds: float) -> str | None:
    """Resolve with getent. It uses the same resolver as getaddrinfo, but a child process can have a deadline."""
    try:
        done = host.run(("getent", "ahosts", "--", name), seconds=seconds)
    except ApplyError:
        return None
    return _choose_address(line.split()[0] for line in done.out.splitlines() if line.split())


def _choose_address(addresses: Iterable[Any]) -> str | None:
    """Choose one address, independently of their order: no loopback address if possible (Debian's installer maps a machine's own name to
    127.0.1.1), IPv4 before IPv6, then the lowest. Link-local addresses are excluded, because they need an interface."""
    usable = []
    for text in addresses:
        try:
            parsed = ip_address(str(text))
        except ValueError:
            continue
        if not parsed.is_link_local:
            usable.append(parsed)
    usable.sort(key=lambda address: (is_loopback(str(address)), address.version, int(address)))
    return str(usable[0]) if usable else None


def load_cluster(path: Path, host: Host, local: str = "") -> tuple[Cluster, Containers]:
    """Return a snapshot file: the cluster, and the containers of the node where it was taken.

    ObserveError when the file is missing, or is not a snapshot of a supported version.
    """
    return load_snapshot(path, host, local)[:2]


def load_snapshot(path: Path, host: Host, local: str = "") -> tuple[Cluster, Containers, str]:
    """Return a snapshot's cluster, containers and time ("" if it has none). It is read once, because the file may be a pipe."""
    from osvc_ha.cluster.snapshot import containers_from_snapshot

    cluster, document = read_snapshot_file(path, host, local)
    return cluster, containers_from_snapshot(document), str(document.get("taken") or "")


def read_snapshot_file(path: Path, host: Host, local: str = "") -> tuple[Cluster, dict[str, Any]]:
    """Return the Cluster of a snapshot, and the whole document."""
    from osvc_ha.cluster.snapshot import cluster_from_snapshot

    document = load_json(path, host)
    if document is None:
        raise ObserveError(f"{path}: no such file; create one with `osvc-ha snapshot`")
    try:
        return cluster_from_snapshot(document, local), document
    except ObserveError as error:
        raise ObserveError(f"{path}: {error}") from error
    except RecursionError as error:
        raise ObserveError(f"{path}: not a snapshot: it is nested too deeply") from error


def load_json(path: Path, host: Host) -> dict[str, Any] | None:
    """Return the JSON object in a file from outside; None without the file.

    ObserveError for a file that is too large, before it is read.
    """
    # A pipe has no size. Host.read stops at the same limit.
    refuse_large(path.stat().st_size if path.exists() else 0, str(path))
    try:
        text = host.read(path)
        refuse_heavy(text or "", str(path))
        return None if text is None else parse_json(text, str(path))
    except MemoryError:
        raise ObserveError(f"{path}: does not fit into this process's memory; is it a snapshot?") from None
