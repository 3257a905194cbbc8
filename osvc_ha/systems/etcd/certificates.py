"""The certificates that etcd uses."""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.certificate_dates import read_files
from osvc_ha.planner.expiry import Certificate

from .config import Config


def find_certificates(config: Config, cluster: Cluster, host: Host) -> Iterator[Certificate]:
    """Yield those of the keywords. etcd reads its own for each connection, and those from ``password_file`` do not expire."""
    if config.tls_cert:
        yield from read_files(config.tls_cert, config.tls_ca, host)
