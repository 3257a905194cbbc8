"""The certificates that the hop between nodes depends on."""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.certificate_dates import read_files
from osvc_ha.planner.expiry import Certificate

from .config import Config


def find_certificates(config: Config, cluster: Cluster, host: Host) -> Iterator[Certificate]:
    """Yield the CAs by which this node verifies the others."""
    if config.tls:
        yield from read_files("", config.ca, host)
