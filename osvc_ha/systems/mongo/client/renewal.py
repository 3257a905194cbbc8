"""A renewed certificate, on this node's mongod. Its connections go on."""

from __future__ import annotations

from typing import Tuple

from osvc_ha.host import Host
from osvc_ha.machine.certificates import renewed
from osvc_ha.planner.renewal import Renewal
from osvc_ha.planner.types import Step
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.state import Desired

from .folder import configuration, copy_secrets
from .link import session
from .peers import member_peer

SECONDS = 10.0


def renewals(wanted: Desired, host: Host) -> Tuple[Renewal, ...]:
    """Empty while it shows the certificate of ``tls_cert_key``, and where somebody else has configured it."""
    config = wanted.config
    text = host.read(configuration(config), lossy=True) if config.tls else None
    files = config.tls_files
    if not files or not text or config.named("tls_cert_key") not in text:
        return ()
    mutual = "tlsWithholdClientCertificate" not in text
    return tuple(renewed("mongod", (wanted.hosts[wanted.local], config.port), files, mutual, host))


def _renew(config: Config, step: Step, host: Host) -> None:
    copy_secrets(config, host)
    with session(member_peer(config, step.context.member_at(step.context.local), host), SECONDS) as talk:
        talk.ask("rotateCertificates")


DO = {"renew": _renew}
