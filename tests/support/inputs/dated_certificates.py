"""Certificates that expire when a test wants."""

from datetime import UTC, datetime, timedelta
from ipaddress import ip_address

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from osvc_ha.host import Host

KEY = ec.generate_private_key(ec.SECP256R1())
KEY_TEXT = KEY.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()).decode()


def issue(name, days_left, issuer="", lifetime=90, common_name=True):
    """Return a certificate in PEM. All have one key, so the name of an issuer is enough. Without an issuer it is a CA."""
    end = datetime.now(UTC) + timedelta(days_left)
    signer, subject = (x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, text)]) for text in (issuer or name, name))
    draft = x509.CertificateBuilder(signer, subject if common_name else x509.Name([]), KEY.public_key(), x509.random_serial_number())
    host = x509.IPAddress(ip_address(name)) if name[0].isdigit() else x509.DNSName(name)
    draft = draft.add_extension(x509.BasicConstraints(not issuer, None), True)
    draft = draft.add_extension(x509.SubjectAlternativeName([host]), not common_name)
    signed = draft.not_valid_before(end - timedelta(lifetime)).not_valid_after(end).sign(KEY, hashes.SHA256())
    return signed.public_bytes(serialization.Encoding.PEM).decode()


def write_pem(file, *certificates):
    """Write certificates with their key, and return the path."""
    Host().replace(file, "".join(certificates) + KEY_TEXT, 0o600)
    return str(file)
