"""Checks certificates. Whether a client would accept one is tried by a TLS handshake, because the servers' clients use OpenSSL, too.

ssl and cryptography are imported where they are used, because that is slow.
"""

from __future__ import annotations

import base64
import re
import socket
import warnings
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any
lazy import ssl

lazy from cryptography import x509
lazy from cryptography.x509.oid import SignatureAlgorithmOID

from osvc_ha.host import Host
from osvc_ha.machine.tls import NoCa, client_context, in_memory, readable
from osvc_ha.planner.errors import ObserveError, Unfit
from osvc_ha.planner.renewal import Renewal
from osvc_ha.planner.values import Tls

CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----")
ROUND_TRIPS = 3
SECONDS = 1.0


def refuse_unfit(chain: str, key: str, name: str, ca: str = "") -> None:
    """Raise Unfit when these PEM texts do not belong together, are not valid now, or not for this name. ca: a file; "" for any signer."""
    _names(chain, key, name, ca, False)


def first_in(pem: str) -> x509.Certificate | None:
    """Parse the first certificate of a text; None when there is none."""
    with suppress(ValueError, x509.InvalidVersion), warnings.catch_warnings():
        # A warning about a serial number would become a line of the status.
        warnings.simplefilter("ignore")
        return x509.load_pem_x509_certificate(pem.encode())
    return None


def dns_names(pem: str) -> frozenset[str] | None:
    """Return the host names of a certificate; None when it has no such extension, or cannot be read."""
    names = _extension(pem, x509.SubjectAlternativeName)
    return None if names is None else frozenset(names.get_values_for_type(x509.DNSName))


def for_clients(pem: str) -> bool:
    """May a client show this certificate? Public CAs issue them for servers only. True for a text that its loader will refuse anyway."""
    usages = _extension(pem, x509.ExtendedKeyUsage)
    kinds = x509.oid.ExtendedKeyUsageOID
    return usages is None or kinds.CLIENT_AUTH in usages or kinds.ANY_EXTENDED_KEY_USAGE in usages


def is_signed_with_ed25519(pem: str) -> bool:
    """Has a CA with an Ed25519 key signed this certificate?"""
    certificate = first_in(pem)
    return certificate is not None and certificate.signature_algorithm_oid == SignatureAlgorithmOID.ED25519


def _extension(pem: str, kind: Any) -> Any:
    with suppress(ValueError, x509.ExtensionNotFound, x509.DuplicateExtension, x509.UnsupportedGeneralNameType):
        return certificate.extensions.get_extension_for_class(kind).value if (certificate := first_in(pem)) else None
    return None


def ca_trouble(keyword: str, file: str) -> str:
    """Return why no certificate can be verified by this file, as a sentence; "" when one can."""
    try:
        client_context(file)
    except NoCa as error:
        return f"{keyword}={error}"
    except OSError as error:
        return f"{keyword}={file}: {error.strerror}"
    return ""


def renewed(server: str, at: tuple[str, int], files: Tls, mutual: bool, host: Host) -> Iterator[Renewal]:
    """Yield nothing while the server shows the certificate of the files, or cannot be asked.

    mutual: the server shows that certificate as a client, too.
    """
    ca, certificate, key = files
    try:
        chain, secret = (host.read(Path(file)) or "" for file in (certificate, key))
        shown, before = _shown(at, files, mutual)
    except ObserveError, OSError:
        return
    if base64.b64encode(shown).decode() in "".join(chain.split()):
        return
    try:
        lost = ", ".join(sorted(before - _names(chain, secret if key != certificate else "", "", ca, mutual)))
        yield Renewal(server, certificate, lost and f"lacks the name {lost}; get one with it, or restart the instance if that is meant")
    except Unfit as error:
        yield Renewal(server, certificate, str(error))


def _shown(at: tuple[str, int], files: Tls, mutual: bool) -> tuple[bytes, set[str]]:
    client = client_context(files.ca)
    client.check_hostname = False
    if mutual:
        with suppress(OSError), readable(files.cert) as chain, readable(files.key) as key:
            client.load_cert_chain(chain, key, password="")
    with socket.create_connection(at, SECONDS) as raw, client.wrap_socket(raw) as talk:
        found = talk.getpeercert(True) or b"", _names_in(talk.getpeercert())
        with suppress(OSError):
            # Without an orderly end, the server logs an error.
            talk.unwrap()
    return found


def _names(chain: str, key: str, name: str, ca: str, mutual: bool) -> set[str]:
    """Return the names that a client sees in it, by a handshake in memory."""
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname = bool(name)
    server.verify_mode = ssl.CERT_REQUIRED if mutual else ssl.CERT_NONE
    for context in (server, client):
        try:
            _load(context, f"{chain}\n{key}\n", ca)
        except Unfit:
            _refuse_disorder(chain, key)
            raise
    up = ssl.MemoryBIO()
    down = ssl.MemoryBIO()
    sides = client.wrap_bio(down, up, server_hostname=name or None), server.wrap_bio(up, down, server_side=True)
    try:
        for side in sides * ROUND_TRIPS:
            with suppress(ssl.SSLWantReadError):
                side.do_handshake()
    except ssl.SSLError as error:
        why = getattr(error, "verify_message", str(error)).rstrip(".")
        who = "the other members" if side.server_side else "a client"
        raise Unfit(f"would be refused by {who} ({why}); get one that is valid for {name or 'this use'}") from error
    return _names_in(sides[0].getpeercert())


def _load(context: ssl.SSLContext, text: str, ca: str) -> None:
    context.verify_flags |= 0 if ca else ssl.VERIFY_X509_PARTIAL_CHAIN
    # Python reads a key only from a file, and this one is on no disk.
    with in_memory(text) as pair, readable(ca) as authority:
        try:
            context.load_cert_chain(pair, password="")
        except OSError as error:
            raise Unfit("does not fit its key; both have to be PEM, of the same issue, and without a passphrase") from error
        try:
            context.load_verify_locations(authority or pair)
        except OSError as error:
            raise Unfit(f"cannot be verified, because {ca} has no certificate in PEM; put the CA's certificate there") from error


def _names_in(reported: Any) -> set[str]:
    common = [pair for part in reported.get("subject", ()) for pair in part if pair[0] == "commonName"]
    return {str(value).strip().lower() for _, value in reported.get("subjectAltName") or common}


def _refuse_disorder(chain: str, key: str) -> None:
    """Raise Unfit when the key belongs to another certificate of the chain than its first."""
    for place, certificate in enumerate(CERTIFICATE.findall(chain), 1):
        try:
            _load(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), f"{certificate}\n{chain}\n{key}\n", "")
        except Unfit:
            continue
        if place > 1:
            raise Unfit(f"has the certificate of its key in place {place}; put that one first, and the CA's certificates after it")
        return
