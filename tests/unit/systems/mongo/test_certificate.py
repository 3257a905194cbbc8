"""What a certificate says of its use."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from osvc_ha.machine.certificates import for_clients


@pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is not installed")
@pytest.mark.parametrize(
    ("usage", "good"),
    (("", True), ("serverAuth", False), ("serverAuth,clientAuth", True), ("clientAuth", True), ("anyExtendedKeyUsage", True)),
)
def test_a_certificate_for_servers_only_is_known(tmp_path: Path, usage: str, good: bool) -> None:
    """One without that extension is good for everything; the key may stand before the certificate."""
    key, made = tmp_path / "key.pem", tmp_path / "made.pem"
    limits = ["-addext", f"extendedKeyUsage={usage}"] if usage else []
    new = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=n1", "-days", "2"]
    subprocess.run([*new, *limits, "-keyout", str(key), "-out", str(made)], check=True, capture_output=True, timeout=60)
    assert for_clients(key.read_text() + made.read_text()) is good


def test_what_is_no_certificate_is_for_the_server_to_refuse() -> None:
    """Its words are better than a guess."""
    assert for_clients("") and for_clients("-----BEGIN CERTIFICATE-----\nx\n-----END CERTIFICATE-----")
