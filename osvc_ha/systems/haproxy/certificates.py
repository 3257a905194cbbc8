"""The certificates that HAProxy shows in its health checks."""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.certificate_dates import read_files
from osvc_ha.planner.expiry import Certificate

from .config import Config


def find_certificates(config: Config, cluster: Cluster, host: Host) -> Iterator[Certificate]:
    """Yield those in ``credentials_dir``."""
    for name in host.names(config.credentials_dir):
        yield from read_files(
            str(config.credentials_dir / name),
            "",
            host,
            "put a new one into that file, or remove the file if no label names it",
        )
