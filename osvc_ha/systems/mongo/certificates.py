"""The certificates that mongod uses."""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.certificate_dates import fetch_served, read_files
from osvc_ha.planner.expiry import Certificate
from osvc_ha.planner.types import Verb

from .config import Config
from .plan import desired


def find_certificates(config: Config, cluster: Cluster, host: Host) -> Iterator[Certificate]:
    """Yield those of the files, and the one that mongod has loaded, which may be older."""
    if files := config.tls_files:
        yield from read_files(files.cert, files.ca, host)
        if name := desired(config, cluster, Verb.FOLLOW).hosts.get(cluster.local):
            yield from fetch_served("mongod", (name, config.port), files)
