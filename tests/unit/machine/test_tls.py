"""Our clients accept the CAs that the servers accept, and a refusal names the right file."""

from __future__ import annotations

import ssl
import subprocess
from contextlib import suppress

import pytest

from osvc_ha.machine.psql import Login
from osvc_ha.machine.tls import client_context
from osvc_ha.plugins.sentinel import endpoints
from osvc_ha.systems.patroni import config as patroni
from osvc_ha.systems.patroni.client.given import read_given
from osvc_ha.systems.redis import config as redis
from osvc_ha.systems.redis.client.folders import obstacle

NEW = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"


@pytest.fixture(scope="module")
def pem(tmp_path_factory):
    """A CA without keyUsage, also in UTF-16 and PKCS #7, and a certificate from it."""
    folder = tmp_path_factory.mktemp("pem")
    script = f"""umask 077; {NEW} -subj /CN=ca -keyout ca.key -out ca
    {NEW} -subj /CN=node -CA ca -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1 -keyout key -out crt
    cat crt key >node; echo secret >password; : >empty; openssl crl2pkcs7 -nocrl -certfile ca -out p7b"""
    subprocess.run(["sh", "-ec", script], cwd=folder, check=True, capture_output=True)
    (folder / "wide").write_text((folder / "ca").read_text().replace("\n", "\r\n"), "utf-16")
    return folder


def shake_hands(client, pem):
    server, up, down = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.MemoryBIO(), ssl.MemoryBIO()
    server.load_cert_chain(pem / "node")
    sides = client.wrap_bio(down, up, server_hostname="127.0.0.1"), server.wrap_bio(up, down, server_side=True)
    for side in sides * 3:
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    return sides[0].getpeercert()


@pytest.mark.parametrize("ca", ["ca", "wide"])
def test_a_ca_without_key_usage_is_accepted_with_the_defaults_of_python_3_13(pem, monkeypatch, ca):
    """Also in UTF-16. Another CA is still refused."""
    usual = ssl.create_default_context

    def strict(**named):
        context = usual(**named)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", strict)
    with pytest.raises(ssl.SSLError, match="key usage"):
        shake_hands(strict(cafile=pem / "ca"), pem)
    assert shake_hands(client_context(str(pem / ca)), pem) and shake_hands(endpoints.load_context((str(pem / ca), "", "")), pem)
    with pytest.raises(ssl.SSLCertVerificationError):
        shake_hands(client_context(""), pem)


@pytest.mark.parametrize(("ca", "refused"), [("wide", False), ("empty", True), ("p7b", True)])
def test_patroni_takes_a_ca_in_utf16_and_names_an_unfit_one(pem, host, tmp_path, ca, refused):
    """The certificate is not blamed."""
    files = {"password_file": pem / "password", "tls_ca": pem / ca, "tls_cert": pem / "node", "directory": tmp_path}
    config = patroni.parse({"path": "prod/svc/pg", "tls": "true", **{key: str(file) for key, file in files.items()}})
    trouble = read_given(config, host, "127.0.0.1").trouble
    assert trouble.startswith(f"tls_ca={pem / ca}: has no certificate in PEM") if refused else not trouble


def test_psql_gets_a_ca_that_it_can_read(pem, host, tmp_path):
    """libpq cannot read UTF-16."""
    host.replace(tmp_path / "psql", '#!/bin/sh\ncat "$PGSSLROOTCERT"\n', 0o700)
    told = Login(str(tmp_path / "psql"), "postgres", "", ca=str(pem / "wide")).ask("127.0.0.1", 1, "", host)
    assert told == (pem / "ca").read_text().strip()


def test_redis_names_a_file_that_its_server_cannot_read(pem, host):
    """Before the server is started."""
    files = {"tls_ca": str(pem / "wide"), "tls_cert": str(pem / "crt"), "tls_key": str(pem / "key")}
    config = redis.parse({"path": "prod/svc/cache", "tls": "true", "launch": "false", **files})
    assert obstacle(config, host).startswith(f"tls_ca={pem / 'wide'}: is UTF-16")
