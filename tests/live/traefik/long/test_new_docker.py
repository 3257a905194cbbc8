"""A Traefik whose API the engine refuses. This machine's Docker still takes 1.24, so the tests move that limit below its own."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from osvc_ha.agents.health import report_health
from osvc_ha.host import Host
from osvc_ha.lab.http_programs import DOMAIN, make_certificate
from osvc_ha.machine.peers import Peer
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.findings import Verdict
from osvc_ha.project.apply import proxy_trial
from osvc_ha.systems.traefikd import SYSTEM, client, doctor
from tests.support.clusters.operated import other_version
from tests.support.nodes.private_engine import running_engine, why_no_engine

pytestmark = [pytest.mark.timeout(600), pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())]
REFUSED_API = "1.11"


@pytest.fixture(scope="module")
def engine():
    with running_engine() as running:
        yield running


def test_the_import_refuses_an_old_image_where_an_engine_would(engine, monkeypatch):
    """The program tells its version, because the tag may not."""
    # The second program brings the loader, which ldd does not name for this Traefik.
    engine.make_bare_image("traefik:latest", other_version("traefik-3.0.0").resolve() / "traefik", "/usr/bin/true")
    cluster = SimpleNamespace(alive=lambda: ["n2"])
    monkeypatch.setenv("DOCKER_HOST", engine.address)
    orders = SimpleNamespace(read=lambda: cluster, host=Host(), seconds=60, reach=lambda node: Peer(node, True, Host()))
    monkeypatch.setattr(proxy_trial, "OLD_API", engine.must("version", "--format={{.Server.MinAPIVersion}}"))
    assert proxy_trial.find_refusing_engines("traefik:latest", orders) == []
    monkeypatch.setattr(proxy_trial, "OLD_API", REFUSED_API)
    (obstacle,) = proxy_trial.find_refusing_engines("traefik:latest", orders)
    assert obstacle.startswith("n2: Docker refuses") and "of Traefik 3.0.0" in obstacle and "use Traefik 3.6.1 or later" in obstacle


def test_the_status_and_the_doctor_name_a_traefik_that_the_engine_refuses(lab, engine, tmp_path, monkeypatch):
    """Docker may be upgraded after the import, and Traefik itself only logs the refusal."""
    certificate, key = make_certificate(tmp_path)
    address = lab.addresses["n1"]
    keywords = {
        "domain": DOMAIN,
        "traefik": str(other_version("traefik-2.11.2") / "traefik"),
        "engine": str(Path(engine.program).with_name("socket")),
        "directory": str(tmp_path / "traefik"),
        "tls_cert": str(certificate),
        "tls_key": str(key),
        "bind": address,
        "port": str(lab.ports[0]),
        "http_port": "0",
        "api": f"{address}:{lab.ports[1]}",
    }
    config = SYSTEM.parse(keywords)
    cluster = lab.cluster("n1")
    host = Host()

    def check_status():
        return report_health(SYSTEM, config, cluster, SYSTEM.observe(config, cluster, host), host)

    try:
        reconcile(SYSTEM, config, cluster, Verb.START, host)
        monkeypatch.setattr(client, "OLD_API", engine.must("version", "--format={{.Server.MinAPIVersion}}"))
        assert not check_status().lines
        assert doctor.examine([keywords], "3", host).verdict is Verdict.OK
        monkeypatch.setattr(client, "OLD_API", REFUSED_API)
        assert "use Traefik 2.11.31 or later" in str(check_status().lines)
        assert doctor.examine([keywords], "3", host).verdict is Verdict.FAIL
    finally:
        reconcile(SYSTEM, config, cluster, Verb.STOP, host)
