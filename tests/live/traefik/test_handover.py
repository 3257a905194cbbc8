"""An import compares the certificates of a new node's real Traefik with those of the project's old one."""

import json
from types import SimpleNamespace

import pytest

from osvc_ha.admin.operations.asking import Answer, ask
from osvc_ha.admin.operations.questions import Question
from osvc_ha.host import Host
from osvc_ha.lab.http_programs import find_traefik
from osvc_ha.lab.processes import Run, reserve
from osvc_ha.machine.issuing import self_signed
from osvc_ha.planner.errors import ApplyError
from osvc_ha.project.apply import handover
from osvc_ha.project.translate.proxy import DOMAIN
from osvc_ha.systems.traefikd import state

pytestmark = pytest.mark.skipif(not find_traefik(), reason="there is no Traefik here")
SHOP = "shop.example.com"
OWN = dict(zip(("certFile", "keyFile"), self_signed(SHOP, [SHOP])))
# Files that only the old container has.
ABSENT = {"certFile": "/absent/shop.pem", "keyFile": "/absent/shop.key"}


@pytest.fixture
def serve(tmp_path):
    """Starts a node's Traefik with the hop certificate and this section `tls` of the project. Returns the question for the shop."""
    with reserve(1, 1) as reserved, Run("osvc-ha-") as run:

        def start(tls):
            address, port = reserved.addresses[0], reserved.ports[0]
            dynamic = tmp_path / state.TRAEFIK_DYNAMIC
            dynamic.mkdir()
            (tmp_path / state.CERTIFICATE).write_text(state.certificate_text(*self_signed("osvc_ha", [f"*.{DOMAIN}"])))
            routers = {"all": {"rule": "PathPrefix(`/`)", "service": "ping@internal", "tls": {}}}
            (dynamic / "compose.yml").write_text(json.dumps({"tls": tls, "http": {"routers": routers}}))
            settings = (f"--entryPoints.websecure.address={address}:{port}", f"--providers.file.directory={dynamic}")
            quiet = ("--global.checkNewVersion=false", "--global.sendAnonymousUsage=false")
            traefik = run.start("traefik", [find_traefik(), *settings, *quiet, "--ping.manualRouting=true"])
            hop = Question("prod/svc/shop", f"https://{SHOP}/", "n2", address, port, f"n2.{DOMAIN}", (f"n2.{DOMAIN}", "/"))
            traefik.await_ready(lambda: (answer := ask(hop)).certificate and not answer.refusal, 30.0)
            return hop._replace(tls=SHOP, url=(SHOP, "/"))

        yield start


@pytest.fixture(autouse=True)
def no_patience(monkeypatch):
    """Traefik has read its files before the comparison begins."""
    monkeypatch.setattr(handover, "LOAD_SECONDS", 0.0)


def compare(question, earlier=b"of the project"):
    """earlier: the certificate that the old container has shown, at another address."""
    proxy = SimpleNamespace(path="prod/svc/traefik", container=SimpleNamespace(name="traefik"))
    before = [Answer(question._replace(node="n1", address="127.0.0.1"), certificate=earlier)]
    handover.refuse_other_certificates(proxy, before, "n2", question.address, SimpleNamespace(orders=SimpleNamespace(host=Host())))


@pytest.mark.parametrize("tls", [{"certificates": [OWN]}, {"stores": {"default": {"defaultCertificate": OWN}}}], ids=["named", "default"])
def test_a_node_with_the_projects_certificate_is_accepted(serve, tls):
    """The project's default certificate comes before ours."""
    compare(serve(tls))


@pytest.mark.parametrize(
    ("tls", "shown"),
    [
        ({"certificates": [ABSENT]}, DOMAIN.encode()),
        ({"certificates": [ABSENT], "options": {"default": {"sniStrict": True}}}, b""),
        ({"stores": {"default": {"defaultGeneratedCert": {"resolver": "acme", "domain": {"main": SHOP}}}}}, handover.MADE_UP),
    ],
    ids=["hop", "none", "made-up"],
)
def test_a_node_without_the_projects_certificate_is_refused(serve, tls, shown):
    """Unless the old container had none either. Traefik makes one up while ACME has not supplied the project's default certificate."""
    question = serve(tls)
    certificate = ask(question).certificate
    assert shown in certificate if shown else not certificate
    with pytest.raises(ApplyError, match=f"has no certificate for https://{SHOP}/; `docker logs` of its container on n2 .* --keep traefik"):
        compare(question)
    compare(question, handover.MADE_UP)
    compare(question, b"")
