"""The certificates of this node's services, and that of its agent."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress

from osvc_ha.admin.doctor.used import Keywords
from osvc_ha.agents.health import has_certificates, list_certificates
from osvc_ha.agents.sockets import find_agent
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.certificate_dates import read_files
from osvc_ha.planner.errors import ConfigError, HaError
from osvc_ha.planner.expiry import Certificate
from osvc_ha.planner.registry import load_system


def gather_certificates(cluster: Cluster, services: Mapping[str, Mapping[str, tuple[Keywords, ...]]], host: Host) -> Iterator[Certificate]:
    """Yield each certificate, also those of a stopped instance. services: as in ``Used``."""
    for system in map(load_system, filter(has_certificates, services)):
        defaults = {(keyword.name, keyword.default) for keyword in system.keywords}
        for path, resources in services[system.name].items():
            for keywords in resources:
                given = dict(keywords.items() - defaults)
                if "path" in dict(defaults):
                    given["path"] = path
                # The resource's own status reports a wrong keyword.
                with suppress(ConfigError):
                    found = list_certificates(system, system.parse(given), cluster, host)
                    yield from (certificate._replace(owner=path) for certificate in found)
    if cluster.agent == "3":
        with suppress(HaError):
            chain = find_agent().socket.parents[1] / "certs" / "certificate_chain"
            yield from read_files(str(chain), "", host, "renew it in system/sec/cert or system/sec/ca, then restart each agent in turn")
