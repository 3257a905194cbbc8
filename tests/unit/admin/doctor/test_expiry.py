"""Certificates that expire soon, wherever a service has them."""

import base64
import json
import ssl
import time

import pytest
from cryptography import x509
from hypothesis import given
from hypothesis import strategies as st

from osvc_ha.admin.doctor.certificates import gather_certificates
from osvc_ha.cli import page
from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.host import Host
from osvc_ha.machine.certificate_dates import parse_pem
from tests.support.inputs.dated_certificates import issue, write_pem

PATH = "prod/svc/own"
SAMPLE = ssl.PEM_cert_to_DER_cert(issue("shop", 1, common_name=False))


def make_cluster(config):
    return Cluster("", "", "n1", {"n1": Node("n1", True)}, {PATH: Object(PATH, ("n1",), {}, config=config)})


@pytest.fixture
def examine(spoilt, finding):
    def run(system, config=None, **keywords):
        services = {system: {PATH: ({name: str(value) for name, value in keywords.items()},)}}
        found = tuple(gather_certificates(make_cluster(config or {}), services, Host()))
        result = finding("expiry", spoilt(certificates=found, now=time.time()))
        return f"{result.verdict.value}: {result.found}"

    return run


@pytest.mark.parametrize(
    ("system", "keywords"),
    [
        ("etcd", "tls_cert={old} tls_key={old} tls_ca={new}"),
        ("etcd", "tls_cert={new} tls_key={new} tls_ca={old}"),
        ("patroni", "password_file=/p tls=true tls_cert={old} tls_ca={new}"),
        ("patroni", "password_file=/p tls=true tls_cert={new} tls_ca={new} directory={folder}"),
        ("patroni", "password_file=/p etcd_ca={old}"),
        ("patroni", "password_file=/p settings=/s directory={folder}"),
        ("haproxy", "credentials_dir={folder}"),
        ("traefik", "domain=example.com ca={old}"),
        ("traefikd", "tls_cert={old} tls_key={old} directory={folder}"),
    ],
)
def test_the_doctor_names_each_file(examine, tmp_path, system, keywords):
    """Also a CA, and Patroni's copy of a file that is renewed already."""
    old, new = write_pem(tmp_path / "server.pem", issue("old", 3)), write_pem(tmp_path / "new.pem", issue("new", 80))
    (tmp_path / "patroni.yml").write_text(json.dumps({"restapi": {"certfile": old}}))
    said = examine(system, **dict(word.split("=") for word in keywords.format(old=old, new=new, folder=tmp_path).split()))
    assert said.startswith(f"warn: {PATH}: the certificate old of {old} expires on") and said.count("expires") == 1


@pytest.mark.parametrize(
    ("chain", "authorities", "verdict"),
    [
        ([("own", 29, "ca")], [("ca", 80)], "ok"),
        ([("own", -1, "ca")], [("ca", 80)], "fail"),
        ([("own", 0.5, "ca", 1)], [("ca", 80)], "ok"),
        ([("own", 0.2, "ca", 1)], [("ca", 80)], "warn"),
        ([("own", 80, "middle"), ("middle", 3, "ca")], [("ca", 80)], "warn"),
        ([("own", 80, "middle")], [("middle", 80, "ca"), ("ca", 3)], "warn"),
        ([("own", 80, "ca")], [("ca", 80), ("ca", -1), ("unrelated", -1)], "ok"),
    ],
)
def test_only_what_a_client_depends_on_counts(examine, tmp_path, chain, authorities, verdict):
    """A short-lived certificate that is renewed in time gives no warning, and neither does an unused CA."""
    own, ca = (write_pem(tmp_path / name, *(issue(*row) for row in rows)) for name, rows in (("own", chain), ("ca", authorities)))
    assert examine("etcd", tls_cert=own, tls_key=own, tls_ca=ca).startswith(verdict)


def test_an_imported_traefik_has_its_certificates_in_mounts(examine, tmp_path):
    """In the store of its own resolver, and in files that its dynamic configuration names. A link out of a mount is not followed."""
    entry = {"certificate": base64.b64encode(issue("ordered", 3, common_name=False).encode()).decode()}
    write_pem(tmp_path / "copy/shop.pem", issue("bought", 3))
    (tmp_path / "copy/link.pem").symlink_to(write_pem(tmp_path / "outside.pem", issue("outside", 3)))
    (tmp_path / "copy/le.json").write_text(json.dumps({"le": {"Certificates": [None, {"certificate": "?"}, entry]}}))
    (tmp_path / "traefik.yml").write_text(json.dumps({"certificatesresolvers": {"le": {"acme": {"storage": "tls/le.json"}}}}))
    Host().replace(tmp_path / "dynamic/compose/tls.yml", "tls:\n certificates:\n - certFile: /tls/shop.pem\n - certFile: /tls/link.pem\n")
    config = {
        "container#1": {"volume_mounts": "{env.mounts}"},
        "env": {"mounts": "{env.directory}/copy:/tls:rw", "directory": str(tmp_path)},
    }
    said = examine("traefikd", config, directory=tmp_path, launch="false")
    assert "certificate ordered of" in said and "certificate bought of" in said and "outside" not in said


def test_the_page_of_the_status_has_the_warning(tmp_path):
    """Although the service still serves."""
    section = {"type": "hatraefik", "domain": "example.com", "ca": write_pem(tmp_path / "ca.pem", issue("hop", 3))}
    (said,) = page.warnings(make_cluster({"app#1": section}), lambda path, rid: section, Host())
    assert said.startswith(f"{PATH}: the certificate hop of")


@given(st.integers(-15_000, 100_000), st.booleans())
def test_dates_are_read_as_cryptography_reads_them(days, common_name):
    """They have another format from 2050 on."""
    text = issue("shop", days, common_name=common_name)
    (ours,), theirs = parse_pem(text, ""), x509.load_pem_x509_certificate(text.encode())
    assert ours[:3] == ("shop", theirs.not_valid_before_utc.timestamp(), theirs.not_valid_after_utc.timestamp())


@given(st.integers(0, 250), st.binary(max_size=3))
def test_a_damaged_certificate_hides_no_other(place, damage):
    """And raises nothing."""
    text = "".join(map(ssl.DER_cert_to_PEM_cert, (SAMPLE[:place] + damage + SAMPLE[place + 1 :], SAMPLE)))
    assert parse_pem(text, "")[-1].name == "shop"
