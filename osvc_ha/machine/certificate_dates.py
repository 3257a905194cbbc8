"""Reads the names and dates of certificates, from files and from running servers. It verifies nothing.

Every status check does this, and importing cryptography would make each one slower. So the few fields are taken from the DER here.
What cannot be read is left out: the system that needs the file reports that.
"""

from __future__ import annotations

import binascii
import os
import re
import socket
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
lazy import ssl
lazy from datetime import UTC, datetime

from osvc_ha.host import Host
from osvc_ha.machine.tls import readable
from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.expiry import REPLACE, Certificate
from osvc_ha.planner.values import Tls

PEM = re.compile(r"-----BEGIN (?:TRUSTED )?CERTIFICATE-----([^-]+)-----END")
# Tags and object identifiers of RFC 5280.
VERSION = 0xA0
UTC_TIME = 0x17
HOST_NAME = 0x82
COMMON_NAME = bytes.fromhex("0603550403")
ALT_NAMES = bytes.fromhex("0603551d11")
# A file with more CAs is a collection such as the system's, which always has some that expire.
MOST_OWN_CAS = 10
SECONDS = 0.5


def parse_pem(text: str, source: str, remedy: str = REPLACE) -> list[Certificate]:
    """Return the certificates in a text, in their order."""
    found = []
    for body in PEM.findall(text):
        with suppress(ValueError, IndexError):
            found.append(_parse_der(binascii.a2b_base64(body), source, remedy))
    return found


def read_regular(file: str, host: Host) -> str:
    """Return the text of a file; "" for an unreadable one, and for a pipe or a device, which could block."""
    with suppress(ObserveError):
        return host.read(Path(file), lossy=True) or "" if os.path.isfile(file) else ""
    return ""


def read_files(chain: str, ca: str, host: Host, remedy: str = REPLACE) -> list[Certificate]:
    """Return the certificates of a chain, and the CAs that it depends on. chain, ca: files, or ""."""
    own, authorities = (parse_pem(read_regular(file, host), file, remedy) for file in (chain, ca))
    return [*own, *_select_authorities(own, authorities)]


def _select_authorities(chain: Sequence[Certificate], authorities: Sequence[Certificate]) -> list[Certificate]:
    """Return the signers of a chain, or all CAs if those are unknown. A CA that was extended counts with its latest end."""
    by_subject = {ca.subject: ca for ca in sorted(authorities, key=lambda ca: ca.ends)}
    signers = []
    wanted = [certificate.issuer for certificate in chain]
    while wanted:
        if signer := by_subject.pop(wanted.pop(), None):
            signers.append(signer)
            wanted.append(signer.issuer)
    return signers if signers or len(by_subject) > MOST_OWN_CAS else list(by_subject.values())


def fetch_served(server: str, at: tuple[str, int], files: Tls | None = None, name: str | None = None) -> list[Certificate]:
    """Return the certificate that a server on this node shows, also an expired one. files: ours as a client. name: for SNI."""
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    found = []
    client.check_hostname = False
    client.verify_mode = ssl.CERT_NONE
    if files:
        with suppress(OSError, ObserveError), readable(files.cert) as chain, readable(files.key) as key:
            client.load_cert_chain(chain, key, password="")
    remedy = "renew its file if that is still to do, then restart this instance"
    with suppress(OSError, ValueError, IndexError), socket.create_connection(at, SECONDS) as raw:
        raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with client.wrap_socket(raw, server_hostname=name) as session:
            found.append(_parse_der(session.getpeercert(True) or b"", f"the running {server}", remedy))
            # Without an orderly end, the server logs an error.
            session.unwrap()
    return found


def _parse_der(der: bytes, source: str, remedy: str) -> Certificate:
    """Parse a certificate. ValueError or IndexError for anything else."""
    fields = (content for tag, content in _split_der(_unwrap_der(_unwrap_der(der))) if tag != VERSION)
    _serial, _algorithm, issuer, validity, subject, _key, *extensions = fields
    (begins, _), (ends, date) = (_parse_time(*element) for element in _split_der(validity))
    hosts = tuple(_list_host_names(b"".join(extensions)))
    name = _unwrap_der(subject.partition(COMMON_NAME)[2]).decode(errors="replace") or next(iter(hosts), "")
    printable = "".join(filter(str.isprintable, name[:253]))
    return Certificate(printable or "without a name", begins, ends, date, subject, issuer, source, remedy, hosts=hosts)


def _list_host_names(extensions: bytes) -> Iterator[str]:
    for _, extension in _split_der(_unwrap_der(extensions)):
        if extension.startswith(ALT_NAMES):
            *_, (_, names) = _split_der(extension)
            yield from (name.decode(errors="replace") for tag, name in _split_der(_unwrap_der(names)) if tag == HOST_NAME)


def _parse_time(tag: int, digits: bytes) -> tuple[float, str]:
    if tag == UTC_TIME:
        digits = (b"20" if digits < b"50" else b"19") + digits
    month, day, hour, minute, second = (int(digits[place : place + 2]) for place in range(4, 14, 2))
    moment = datetime(int(digits[:4]), month, day, hour, minute, second, tzinfo=UTC)
    return moment.timestamp(), f"{moment:%Y-%m-%d %H:%M} UTC"


def _unwrap_der(der: bytes) -> bytes:
    """Return the content of the first element."""
    return next((content for _, content in _split_der(der)), b"")


def _split_der(der: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the tag and the content of each element."""
    place = 0
    while place < len(der):
        tag = der[place]
        length = der[place + 1]
        start = place + 2
        if length & 0x80:
            start += length & 0x7F
            length = int.from_bytes(der[place + 2 : start], "big")
        place = start + length
        yield tag, der[start:place]
