"""TLS without anything to distribute: each node computes the CA's key from the service's password, and signs its own certificate.

An Ed25519 key is any 32 bytes, and its signatures use no randomness. So every node makes the same CA. Nothing expires: whoever has
the password can make new certificates anyway, and the nodes' clocks need not agree.
"""

from __future__ import annotations

import hashlib
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.accounts import own_folder
from osvc_ha.machine.etcd_api import ROOT
from osvc_ha.machine.secret_files import read_password, trouble, write_secret
from osvc_ha.machine.tls import utf16_trouble
from osvc_ha.planner.types import Step
from osvc_ha.systems.etcd.config import CA, CLIENT, DATA, MEMBER, MEMBERS, ROOT_CERT, ROOT_PASSWORD, Config
from osvc_ha.systems.etcd.state import Desired

MARK = "# Written by osvc_ha: "
# Every client sees a signature of the CA, and could try passwords against it at home.
SHORTEST = 32


def unfit(config: Config, host: Host) -> str:
    """Return what is wrong with the files that the keywords name; "" when nothing is."""
    if not config.issues:
        files = config.tls_files or ()
        missing = (f"{file}: no such file; etcd needs it for TLS" for file in files if host.read(Path(file), lossy=True) is None)
        return next(missing, "") or next(filter(None, map(utf16_trouble, ("tls_ca", "tls_cert", "tls_key"), files)), "")
    there = [config.file(name) for name in (MEMBER, CA) if name in host.names(config.file(""))]
    if there and not are_ours(config, host):
        return f"{there[0]} was not written by osvc_ha, so it stays; move it, or name it in tls_cert and tls_ca"
    found = trouble("password_file", config.password_file, host)
    if not found and len(read_password(config.password_file, host)) < SHORTEST:
        return f"password_file={config.password_file}: has fewer than {SHORTEST} characters; make one with `openssl rand -hex 20`"
    return found


def are_ours(config: Config, host: Host) -> bool:
    """Has osvc_ha written the certificates in the folder? The member's is written first, and removed last."""
    return (host.read(config.file(MEMBER), lossy=True) or "").startswith(MARK)


def _seed(config: Config, host: Host) -> bytes:
    return hashlib.sha256(f"osvc_ha etcd CA {read_password(config.password_file, host)}".encode()).digest()


def _stamp(desired: Desired, authority: str, member: str, host: Host) -> str:
    """Return the first line of the member's file. It changes with everything that calls for new certificates, damage included."""
    facts = f"{desired.addresses[desired.local]} {desired.config.user} {authority} {member}"
    if desired.config.logins:
        facts += " logins"
    return f"{MARK}{hashlib.sha256(_seed(desired.config, host) + facts.encode()).hexdigest()[:16]}"


def is_issued(desired: Desired, host: Host) -> bool:
    """Has this node the certificates that it needs from us?"""
    config = desired.config
    stamp, _, member = (host.read(config.file(MEMBER), lossy=True) or "").partition("\n")
    return not config.issues or stamp == _stamp(desired, host.read(config.file(CA), lossy=True) or "", member, host)


def issue(desired: Desired, step: Step, host: Host) -> None:
    """Write the CA's certificate, and the member's with its key. The CA's key is not kept."""
    # Not at the top: a status check does not need cryptography.
    from osvc_ha.machine.issuing import Authority

    config = desired.config
    signer = Authority("osvc_ha-etcd-ca", _seed(config, host))
    authority = signer.certificate()
    member = "".join(signer.issue(MEMBERS, (desired.addresses[desired.local], "127.0.0.1")))
    own_folder(config.file(DATA), config.user)
    write_secret(config.file(MEMBER), f"{_stamp(desired, authority, member, host)}\n{member}", config.user, host)
    if config.logins:
        # The gateway refuses a client with a common name, and etcdctl logs in by it.
        for file, name in ((CLIENT, ""), (ROOT_CERT, ROOT)):
            host.replace(config.file(file), "".join(signer.issue(name, ("127.0.0.1",))), 0o600)
        host.replace(config.file(ROOT_PASSWORD), hashlib.sha256(b"root" + _seed(config, host)).hexdigest() + "\n", 0o600)
    host.replace(config.file(CA), authority, 0o644)
