"""The import of a project's Traefik, with the real Compose and no agent. tests/agents/journey runs the result."""

import configparser
import json
from pathlib import Path

import pytest
import yaml

from osvc_ha.systems.traefikd import SYSTEM
from osvc_ha.systems.traefikd.state import settings_text
from tests.support.calls.command_line import bare_node, osvc_ha  # noqa: F401
from tests.support.sites.compose_project import cluster_with, convert_file
from tests.support.sites.compose_stack import COMPOSE

pytestmark = pytest.mark.skipif(not Path(COMPOSE).exists(), reason="no docker-compose")
SOCKET = "/var/run/docker.sock:/var/run/docker.sock:ro"
SETTINGS = {
    "providers.docker.exposedbydefault": "false",
    "entrypoints.http.address": ":8000",
    "entrypoints.http.http.redirections.entrypoint.to": "https",
    "entrypoints.https.address": ":8443",
    "entrypoints.https.http.tls.domains[0].main": "example.com",
    "entrypoints.https.forwardedheaders.trustedips": "198.51.100.0/24",
    "entrypoints.metrics.address": ":9100",
}
AS_FILE = """
providers: {docker: {exposedbydefault: false}}
entrypoints:
  http: {address: ":8000", http: {redirections: {entrypoint: {to: https}}}}
  https: {address: ":8443", http: {tls: {domains: [{main: example.com}]}}, forwardedheaders: {trustedips: [198.51.100.0/24]}}
  metrics: {address: ":9100"}
"""
OPTIONS = [f"--{name}={value}" for name, value in SETTINGS.items()]
VARIABLES = {f"TRAEFIK_{name.upper().replace('[0]', '.0').replace('.', '_')}": value for name, value in SETTINGS.items()}
ACME = ["--certificatesresolvers.le.acme.storage=/acme/acme.json", "--certificatesresolvers.le.acme.dnschallenge.provider=cloudflare"]
RULE = {"traefik.enable": "true", "traefik.http.routers.web.rule": "Host(`shop.example.com`)"}


@pytest.fixture
def run(osvc_ha, tmp_path, monkeypatch):  # noqa: F811
    """Imports a Traefik with these fields, and one application."""
    (tmp_path / "shop").mkdir()
    monkeypatch.chdir(tmp_path / "shop")

    def import_project(*words, web=(), **fields):
        proxy = {"image": "traefik:v3.6", "command": OPTIONS, "ports": ["80:8000", "443:8443"], "volumes": [SOCKET], **fields}
        services = {"proxy": proxy, "web": {"image": "shop:1", "labels": RULE, **dict(web)}}
        Path("compose.yml").write_text(yaml.safe_dump({"services": services, "volumes": {"acme": None}}))
        return osvc_ha("import", "compose", "--agent=3", "--home=n1", *words)

    return import_project


def read_values():
    parser = configparser.RawConfigParser(default_section="none")
    parser.read("opensvc/svc/proxy.conf")
    return parser["env"]


def read_report():
    return Path("opensvc/report.txt").read_text()


def test_the_option_for_a_kept_traefik_is_advised_only_where_it_works(run):
    """The second import gives the reason of the first one."""
    for _ in range(2):
        assert "because the nodes need Traefik 2.11" in run(image="traefik:v2.4").out


@pytest.mark.parametrize(
    "fields",
    [{}, {"command": [], "environment": VARIABLES}, {"command": [], "volumes": [SOCKET, "./traefik.yml:/etc/traefik/traefik.yml:ro"]}],
    ids=["options", "variables", "file"],
)
def test_the_entry_points_keep_their_names_and_get_the_published_ports(run, fields):
    """One that was not published stays closed. The nodes are trusted beside the user's CDN."""
    Path("traefik.yml").write_text(AS_FILE)
    assert run(**fields).code == 0 and "shop/svc/proxy (proxy): runs on every node" in read_report()
    keywords = {name: read_values()[name] for name in ("domain", "entry_point", "port", "http_port", "options")}
    text = settings_text(SYSTEM.parse({**keywords, "tls_cert": "/a.pem", "tls_key": "/a.key"}), "n1", ["10.0.0.1"])
    points = json.loads(text[text.index("{") :])["entryPoints"]
    addresses = {name: point["address"] for name, point in points.items() if name != "traefik"}
    assert addresses == {"http": ":80", "https": ":443", "metrics": "127.0.0.1:9100"}
    assert points["https"]["forwardedHeaders"]["trustedIPs"] == ["198.51.100.0/24", "10.0.0.1"]
    assert points["https"]["http"]["tls"]["domains"] == [{"main": "example.com"}]


def test_the_acme_account_is_carried_over_and_its_token_is_in_no_file_for_git(run):
    """The report says who answers a TLS challenge."""
    command = [
        *OPTIONS,
        *ACME,
        "--certificatesresolvers.old.acme.tlschallenge=true",
        "--certificatesresolvers.le.acme.eab.hmacencoded=hunter3",
    ]
    run(command=command, volumes=[SOCKET, "acme:/acme"], environment={"CF_DNS_API_TOKEN": "hunter2"})
    assert ":/acme:rw" in read_values()["container_mounts"] and "dnschallenge.provider=cloudflare" in read_values()["options"]
    assert "changed services.proxy.settings.certificatesresolvers.old: osvc_ha orders each certificate once" in read_report()
    assert not [file for file in Path("opensvc").rglob("*") if file.is_file() and "hunter" in file.read_text()]


def test_a_middleware_of_traefik_s_own_labels_goes_with_the_service_that_uses_it(run):
    """Another node knows it too then."""
    labels = {"traefik.enable": "true", "traefik.http.middlewares.zip.compress": "true"}
    run(labels=labels, web={"labels": {**RULE, "traefik.http.routers.web.middlewares": "zip"}})
    assert "traefik.http.middlewares.zip.compress=true" in Path("opensvc/svc/web.conf").read_text()


@pytest.mark.parametrize(
    ("fields", "why"),
    [
        ({"image": "traefik:v1.7"}, "the nodes need Traefik 2.11 or later"),
        ({"command": ["--entrypoints.web.address=:80"]}, "it does not read the labels"),
        ({"command": [*OPTIONS, *ACME]}, "ACME's /acme/acme.json is in no volume"),
        ({"command": [*OPTIONS, "--providers.file.directory=/rules"]}, "its /rules is a part of its image"),
        ({"ports": ["192.0.2.1:443:8443"]}, "its entry point https is published on 192.0.2.1"),
        ({"entrypoint": ["/start.sh"]}, "it has an entrypoint or a command of its own"),
    ],
)
def test_a_traefik_that_would_no_longer_work_stays_a_container(run, fields, why):
    """It is an error only for a user who has asked for it."""
    refusal = run("--proxy=proxy", **fields)
    assert refusal.code == 2 and why in refusal.err and not Path("opensvc").exists()
    run(**fields)
    assert f"it stays a container, because {why}" in read_report()


def test_a_traefik_that_an_earlier_import_has_kept_stays_until_it_is_asked_for(run):
    """A deployed service has it."""
    run()
    cluster = cluster_with(convert_file("compose.yml", None, keep=("proxy",)))
    assert "`--proxy proxy` runs it on every node" in convert_file("compose.yml", cluster).files()["report.txt"]
    assert convert_file("compose.yml", cluster, proxy="proxy").proxy


@pytest.mark.parametrize(("folder", "fields"), [("", {}), ("/srv", {"working_dir": "/srv"})])
def test_relative_paths_begin_where_traefik_starts(run, folder, fields):
    """That holds for its own file, the dynamic files and ACME's account."""
    Path("conf/rules").mkdir(parents=True)
    acme = "certificatesresolvers: {le: {acme: {storage: ./certs/acme.json}}}"
    Path("conf/main.yml").write_text(AS_FILE.replace("{docker:", "{file: {directory: certs/../conf/rules/}, docker:") + acme)
    volumes = [SOCKET, f"./conf:{folder}/conf:ro", f"acme:{folder}/certs"]
    assert run("--proxy=proxy", command=["--configFile=conf/main.yml"], volumes=volumes, **fields).code == 0
    assert f"acme.storage={folder}/certs/acme.json" in read_values()["options"]
    assert ("--workdir=/srv" in Path("opensvc/svc/proxy.conf").read_text()) == bool(folder)
