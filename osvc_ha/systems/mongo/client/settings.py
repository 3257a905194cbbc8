"""The settings of this node's running mongod: its parameters, its options and its certificate."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.certificates import renewed
from osvc_ha.machine.tuner import Tuner
from osvc_ha.planner.renewal import Renewal
from osvc_ha.planner.types import Step
from osvc_ha.planner.values import at
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.state import Desired
from osvc_ha.systems.mongo.state.replies import CONNECTION_LINES

from .folder import configuration, copy_secrets
from .link import Fault, Trouble, session
from .peers import member_peer, own_peer

# ``mongod.<parameter>`` of a service, on this node's mongod.


class Parameters(Tuner):
    """Reads and sets mongod's parameters by getParameter and setParameter. Names are compared in lower case, as agents may pass them on."""

    prefix = "mongod."
    reserved = f"password|^(tls|ssl|clusterauth)mode$|^quiet$|^{CONNECTION_LINES.lower()}$"

    def __init__(self, wanted: Desired, host: Host) -> None:
        super().__init__(Path(wanted.config.directory), host)
        self._peer = own_peer(wanted.config, wanted.member_at(wanted.local), host)

    def read(self, names: Collection[str]) -> tuple[str, Mapping[str, str]]:
        """Return the values as JSON."""
        with session(self._peer) as talk:
            process = talk.hello().get("topologyVersion", {}).get("processId")
            every = talk.ask("getParameter", "*")
        return str(process), {name.lower(): json.dumps(value, default=str) for name, value in every.items() if name.lower() in names}

    def write(self, name: str, value: str) -> str:
        """Return what is no JSON is a text."""
        typed: object = value
        with suppress(ValueError):
            typed = json.loads(value)
        try:
            with session(self._peer) as talk:
                spelled, old = next(pair for pair in talk.ask("getParameter", "*").items() if pair[0].lower() == name)
                if isinstance(old, bool) and not isinstance(typed, bool):
                    # mongod would take "no" for true.
                    return "write true or false"
                talk.ask("setParameter", 1, "admin", **{spelled: typed})
        except OverflowError:
            return "the number is too large"
        except Trouble as trouble:
            if trouble.fault is not Fault.COMMAND:
                raise
            return trouble.words
        return ""


def _apply(config: Config, step: Step, host: Host) -> None:
    Parameters(step.context, host).apply(step)


# Reads from this node's mongod what it has made of the keywords.

MB = 1024 * 1024
# Keyword -> its place in mongod.conf.
OPTIONS = {
    "bind": "net.bindIp",
    "keyfile": "security.keyFile",
    "tls_ca": "net.tls.CAFile",
    "tls_cert_key": "net.tls.certificateKeyFile",
}


def in_force(wanted: Desired, host: Host) -> Mapping[str, str]:
    """Map each keyword to value. What mongod does not tell is missing."""
    config = wanted.config
    found: dict[str, str] = {}
    with suppress(Trouble), session(own_peer(config, wanted.member_at(wanted.local), host)) as talk:
        found["election_timeout"] = str(at(talk.ask("replSetGetConfig"), "config.settings.electionTimeoutMillis"))
        options = talk.ask("getCmdLineOpts").get("parsed", {})
        # A mongod that a person has started has options of its own.
        if options.get("config") == str(configuration(config)):
            found.update({keyword: str(at(options, place) or "") for keyword, place in OPTIONS.items()})
            found["quiet"] = str(bool(at(options, "systemLog.quiet"))).lower()
            found["cache_mb"] = str(round(1024 * (at(options, "storage.wiredTiger.engineConfig.cacheSizeGB") or 0)) or "auto")
        if config.oplog_mb:
            found["oplog_mb"] = str(int(talk.ask("collStats", "oplog.rs", "local").get("maxSize", 0)) // MB)
    return found


# A renewed certificate, on this node's mongod. Its connections go on.

SECONDS = 10.0


def renewals(wanted: Desired, host: Host) -> tuple[Renewal, ...]:
    """Return nothing while it shows the certificate of ``tls_cert_key``, and where somebody else has configured it."""
    config = wanted.config
    text = host.read(configuration(config), lossy=True) if config.tls else None
    files = config.tls_files
    if not files or not text or config.named("tls_cert_key") not in text:
        return ()
    mutual = "tlsWithholdClientCertificate" not in text
    return tuple(renewed("mongod", (wanted.hosts[wanted.local], config.port), files, mutual, host))


def _renew_certificates(config: Config, step: Step, host: Host) -> None:
    copy_secrets(config, host)
    with session(member_peer(config, step.context.member_at(step.context.local), host), SECONDS) as talk:
        talk.ask("rotateCertificates")


DO = {"tune": _apply, "untune": _apply, "renew": _renew_certificates}
