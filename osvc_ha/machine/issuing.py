"""Makes certificates. They never expire, so the nodes' clocks need not agree."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime
from ipaddress import ip_address

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from osvc_ha.cluster.addresses import is_address

BEGIN = datetime(2020, 1, 1, tzinfo=UTC)
END = datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC)
IS_CA = x509.BasicConstraints(ca=True, path_length=None)
SIGNS_CERTIFICATES = x509.KeyUsage(
    False, False, False, False, False, key_cert_sign=True, crl_sign=False, encipher_only=False, decipher_only=False
)


class Authority:
    """A CA that depends only on its name and a seed of 32 bytes, because Ed25519 signs without randomness."""

    def __init__(self, name: str, seed: bytes) -> None:
        self._name = _name(name)
        self._key = ed25519.Ed25519PrivateKey.from_private_bytes(seed)

    def certificate(self) -> str:
        """Return the CA's own certificate, in PEM."""
        public = self._key.public_key()
        draft = x509.CertificateBuilder(self._name, self._name, public, 1).not_valid_before(BEGIN).not_valid_after(END)
        draft = draft.add_extension(IS_CA, True).add_extension(SIGNS_CERTIFICATES, True)
        return _pem(draft.add_extension(x509.SubjectKeyIdentifier.from_public_key(public), False).sign(self._key, None))

    def issue(self, name: str, hosts: Iterable[str]) -> tuple[str, str]:
        """Return a certificate for servers and clients on these hosts, and its new key, in PEM."""
        draft, key = _draft(self._name, name, hosts)
        draft = draft.add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), False)
        return _pem(draft.sign(self._key, None)), _key_pem(key)


def self_signed(name: str, hosts: Iterable[str]) -> tuple[str, str]:
    """Return a certificate that is its own CA, and its new key, in PEM."""
    draft, key = _draft(_name(name), name, hosts)
    return _pem(draft.add_extension(IS_CA, True).sign(key, SHA256())), _key_pem(key)


def _draft(issuer: x509.Name, name: str, hosts: Iterable[str]) -> tuple[x509.CertificateBuilder, ec.EllipticCurvePrivateKey]:
    key = ec.generate_private_key(ec.SECP256R1())
    draft = x509.CertificateBuilder(issuer, _name(name), key.public_key(), x509.random_serial_number())
    for extension in (
        x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]),
        x509.SubjectAlternativeName(x509.IPAddress(ip_address(host)) if is_address(host) else x509.DNSName(host) for host in hosts),
        x509.SubjectKeyIdentifier.from_public_key(key.public_key()),
    ):
        draft = draft.add_extension(extension, False)
    return draft.not_valid_before(BEGIN).not_valid_after(END), key


def _name(common: str) -> x509.Name:
    """A subject may lack a common name, but must not be empty."""
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME if common else NameOID.ORGANIZATION_NAME, common or "osvc_ha")])


def _pem(certificate: x509.Certificate) -> str:
    return certificate.public_bytes(Encoding.PEM).decode()


def _key_pem(key: ec.EllipticCurvePrivateKey) -> str:
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
