"""Finds the ports that the firewall closes for a DRBD resource. agents/closing.py describes this file."""

from __future__ import annotations

from collections.abc import Mapping

from osvc_ha.cluster import member_ports
from osvc_ha.host import Completed, Host
from osvc_ha.planner import values
from osvc_ha.planner.errors import ObserveError
from osvc_ha.systems.drbd.client.programs import ask, message
from osvc_ha.systems.drbd.client.steps import ADDRESS

KEYWORDS = ("res", "render", "drbdadm")


def read_ports(path: str, keywords: Mapping[str, str], host: Host) -> tuple[set[int], set[str]]:
    """Return the ports, and the peers' addresses. A .res that somebody else has written may use a network of its own.

    ObserveError while drbdadm does not know the resource.
    """
    if values.truth(keywords.get("render") or "false"):
        return member_ports.read_ports(path, "drbd", keywords), set()
    done = _dump(keywords, host)
    if done.code:
        raise ObserveError(f"{path}: the port of DRBD cannot be read: {message(done)}")
    ends = [end.rpartition(":") for end in ADDRESS.findall(done.out)]
    return {int(port) for _, _, port in ends}, {address.strip("[]") for address, _, _ in ends}


def may_listen(keywords: Mapping[str, str], host: Host) -> bool:
    """Does drbdadm still know the resource? A connected one does not listen, but begins to when it loses its peer."""
    return not _dump(keywords, host).code


def _dump(keywords: Mapping[str, str], host: Host) -> Completed:
    return ask(host, (keywords.get("drbdadm") or "drbdadm", "dump", keywords.get("res", "")))
