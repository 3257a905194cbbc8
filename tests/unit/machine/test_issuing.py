"""Certificates that osvc_ha makes."""

import hashlib
import subprocess

from osvc_ha.machine.certificates import dns_names, is_signed_with_ed25519
from osvc_ha.machine.issuing import Authority, self_signed

ETCD = Authority("osvc_ha-etcd-ca", bytes(range(32)))
# Of the CA that `openssl ca` made from this seed in d596bbc.
RELEASED = "6ac9ce0143031112655d9f56a699f6acb8766e1838126c814090680ba1f7ba37"


def test_etcds_ca_is_that_of_the_releases():
    """So a new member is trusted by members that got their certificates before an upgrade."""
    assert hashlib.sha256(ETCD.certificate().encode()).hexdigest() == RELEASED


def test_openssl_accepts_a_member_for_its_hosts_only(tmp_path):
    """With Python's strict checks."""
    (tmp_path / "ca").write_text(ETCD.certificate())
    (tmp_path / "member").write_text(ETCD.issue("member", ("n1.example.com", "fd00::1"))[0])
    checks = "-verify_hostname n1.example.com", "-verify_ip fd00::1", "-purpose sslclient", "-verify_ip fd00::2"
    codes = [subprocess.call(f"openssl verify -x509_strict -CAfile ca {check} member".split(), cwd=tmp_path) for check in checks]
    assert codes == [0, 0, 0, 2]


def test_names_and_signature_are_read_back():
    """A text without a certificate has neither."""
    texts = ETCD.issue("member", ("n1", "10.0.0.1"))[0], self_signed("lab", ("*.example.com",))[0], "nonsense"
    assert [dns_names(text) for text in texts] == [{"n1"}, {"*.example.com"}, None]
    assert [is_signed_with_ed25519(text) for text in texts] == [True, False, False]
