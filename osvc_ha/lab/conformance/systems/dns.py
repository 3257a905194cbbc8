"""How ``osvc-ha conformance`` tries dns: the resource writes to a zone of a Knot DNS, which runs on when the resource is stopped."""

from __future__ import annotations

import base64
import contextlib
import os
import secrets
import shutil
import socket
import struct
from collections.abc import Iterator

from osvc_ha.host import Host
from osvc_ha.lab.conformance.bodies import Mark, stopped
from osvc_ha.lab.conformance.subject import Keywords, Place, Subject
from osvc_ha.lab.process import kill_residents
from osvc_ha.planner.errors import ApplyError

ZONE = "example.com"
DOMAIN = "ha.example.com"
KEY = "osvc-ha"
# RFC 1035, 4.1.1 and 3.2: a flag, the four bits of what went wrong, a type, a class.
AUTHORITATIVE = 0x04
REFUSED = 0x0F
SOA = 6
INTERNET = 1
READY_SECONDS = 20.0
CONFIG = """server:
    listen: {address}@{port}
    rundir: {directory}
    background-workers: 1
    udp-workers: 1
    tcp-workers: 2
database:
    storage: {directory}/db
log:
  - target: {directory}/knot.log
    any: info
key:
  - id: {key}
    algorithm: hmac-sha256
    secret: {secret}
acl:
  - id: writers
    key: {key}
    action: [update, transfer]
zone:
  - domain: {zone}
    file: {directory}/{zone}.zone
    acl: writers
"""
BEGINNING = """$ORIGIN {zone}.
$TTL 300
@ SOA ns1 hostmaster 1 3600 600 86400 300
@ NS ns1
ns1 A 192.0.2.1
"""


def _make_keywords(place: Place) -> Keywords:
    host = f"[{place.address}]" if ":" in place.address else place.address
    return {
        "domain": DOMAIN,
        "zone": ZONE,
        "provider": "rfc2136",
        "server": f"{host}:{place.ports[0]}",
        "tsig_key_file": str(place.beside / "tsig.key"),
        "timeout": "3",
        "allow_private": "true",
        "seedlists": str(place.home / "seedlists"),
        "runtime_dir": str(place.home / "run"),
    }


def _find_knotd() -> str:
    """Return the path of knotd. Debian installs it in /usr/sbin, which may be missing in PATH."""
    return shutil.which("knotd", path=f"{os.environ.get('PATH', os.defpath)}:/usr/sbin") or ""


def _find_lack(given: Keywords) -> str:
    return "" if _find_knotd() else "knotd, the DNS server for this test, is not installed: apt-get install knot"


def _start_knot(place: Place, keywords: Keywords) -> None:
    """Start Knot with a fresh zone."""
    _end_knot(place)
    shutil.rmtree(place.beside, ignore_errors=True)
    (place.beside / "db").mkdir(parents=True)
    secret = base64.b64encode(secrets.token_bytes(32)).decode()
    host = Host()
    config = place.beside / "knot.conf"
    host.replace(place.beside / "tsig.key", f"hmac-sha256:{KEY}:{secret}\n", 0o600)
    host.replace(place.beside / f"{ZONE}.zone", BEGINNING.format(zone=ZONE))
    text = CONFIG.format(address=place.address, port=place.ports[0], directory=place.beside, key=KEY, secret=secret, zone=ZONE)
    host.replace(config, text, 0o600)
    begun = host.run([_find_knotd(), "-c", str(config), "--daemonize"])
    if begun.code or not host.wait(lambda: _is_answering(place), READY_SECONDS):
        raise ApplyError(f"knotd does not answer on {place.address}:{place.ports[0]}: {begun.words}; see {place.beside}/knot.log")


def _is_answering(place: Place) -> bool:
    """Does Knot answer for the zone with authority?"""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in ZONE.split("."))
    question = struct.pack("!6H", 1, 0, 1, 0, 0, 0) + labels + b"\0" + struct.pack("!2H", SOA, INTERNET)
    with socket.socket(socket.AF_INET6 if ":" in place.address else socket.AF_INET, socket.SOCK_DGRAM) as peer:
        peer.settimeout(0.2)
        try:
            peer.sendto(question, (place.address, place.ports[0]))
            answer = peer.recv(4096)
        except OSError:
            return False
    return len(answer) > len(question) and bool(answer[2] & AUTHORITATIVE) and not answer[3] & REFUSED


def _end_knot(place: Place) -> None:
    kill_residents(place.beside)


@contextlib.contextmanager
def _pause_knot(place: Place, keywords: Keywords) -> Iterator[Keywords]:
    """Stop the server's process: it accepts questions and answers none."""
    with stopped(place.beside):
        yield {"timeout": "1"}


DNS = Subject(
    system="dns",
    about="writing to a zone by RFC 2136; the suite starts the DNS server, a Knot",
    wants="knotd",
    keywords=_make_keywords,
    programs=(),
    wrong=("grace", "often"),
    owned=("run/memory.json", "run/writes"),
    body=Mark("run/writer"),
    # Removing a lock file would break the lock. The number of the last write holds no secret.
    stays=("write.lock", "writes"),
    never={"missing_program": "the driver starts no program; the DNS server is not under test"},
    lacking=_find_lack,
    prepare=_start_knot,
    finish=_end_knot,
    unready=_pause_knot,
)
SUBJECTS = {"dns": DNS}
