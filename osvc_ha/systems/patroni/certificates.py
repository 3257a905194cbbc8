"""The certificates that Patroni and its PostgreSQL use."""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.certificate_dates import read_files
from osvc_ha.planner.expiry import Certificate
from osvc_ha.planner.values import at

from .client.given import in_force
from .config import ETCD_CA, ETCD_CERT, TLS_CA, TLS_CERT, Config


def find_certificates(config: Config, cluster: Cluster, host: Host) -> Iterator[Certificate]:
    """Yield those of the keywords and of ``settings``, and Patroni's copies, which stay in force after a wrong renewal."""
    for chain, ca, copies in (
        (config.tls_cert, config.tls_ca, (TLS_CERT, TLS_CA)),
        (config.etcd_cert, config.etcd_ca, (ETCD_CERT, ETCD_CA)),
    ):
        if ca:
            yield from read_files(chain, ca, host)
            chain_copy, ca_copy = (str(config.file(name)) for name in copies)
            yield from read_files(chain and chain_copy, ca_copy, host, f"this is the last good copy, so check {chain or ca}")
    settings = in_force(config, host) if config.settings else {}
    for chain, ca in (("restapi.certfile", "restapi.cafile"), ("postgresql.parameters.ssl_cert_file", "postgresql.parameters.ssl_ca_file")):
        yield from read_files(str(at(settings, chain) or ""), str(at(settings, ca) or ""), host)
