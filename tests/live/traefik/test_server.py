"""The Traefik that osvc_ha runs itself: its settings, and its certificate from files and from a real ACME server."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import shutil
import socket
import ssl
from collections.abc import Iterator
from pathlib import Path

import pytest

from osvc_ha.agents.health import report_health
from osvc_ha.host import Host
from osvc_ha.lab.http_programs import DOMAIN, find_traefik, make_certificate, why_no_traefik
from osvc_ha.lab.processes import wait_until
from osvc_ha.lab.programs import find_program
from osvc_ha.machine.traefik_api import ask_api
from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.planner.reconcile import Health, Outcome, reconcile
from osvc_ha.planner.types import Status, Verb
from osvc_ha.systems.traefik import SYSTEM as ROUTES
from osvc_ha.systems.traefikd import SYSTEM
from tests.support.dns.dns_servers import KEY, ZONE, make_server, why_not
from tests.support.dns.pebble import make_ca_certificate, start_pebble
from tests.support.inputs.dated_certificates import issue, write_pem

pytestmark = pytest.mark.skipif(bool(why_no_traefik()), reason=why_no_traefik())
PATIENCE = 40.0


class Server:
    """The resource on n1."""

    def __init__(self, lab, home: Path) -> None:
        self.lab, self.home, self.address = lab, home, lab.addresses["n1"]
        self.directory = home / "traefik"
        self.certificate, self.key = make_certificate(home)
        places = {"bind": self.address, "port": str(lab.ports[0]), "http_port": str(lab.ports[2]), "api": f"{self.address}:{lab.ports[1]}"}
        files = {"directory": str(self.directory), "tls_cert": str(self.certificate), "tls_key": str(self.key)}
        self.keywords = {"domain": DOMAIN, "traefik": find_traefik(), "engine": "none", **places, **files}

    def do(self, verb: Verb) -> Outcome:
        """One reconcile."""
        return reconcile(SYSTEM, SYSTEM.parse(self.keywords), self.lab.cluster("n1"), verb, Host())

    def health(self) -> Health:
        """What OpenSVC would be told."""
        config, cluster = SYSTEM.parse(self.keywords), self.lab.cluster("n1")
        return report_health(SYSTEM, config, cluster, SYSTEM.observe(config, cluster, Host()), Host())

    def ask_api(self, route: str):
        """Ask with the login."""
        return ask_api(self.keywords["api"], route, self.directory / "dynamic", Host())

    def is_trusted(self, ca: str, name: str = f"shop.{DOMAIN}") -> bool:
        """Does a client who has this CA take its certificate?"""
        with contextlib.suppress(OSError), socket.create_connection((self.address, self.lab.ports[0]), 5) as raw:
            ssl.create_default_context(cadata=ca).wrap_socket(raw, server_hostname=name).close()
            return True
        return False


@pytest.fixture
def server(lab, tmp_path: Path) -> Iterator[Server]:
    """Not started yet."""
    found = Server(lab, tmp_path)
    yield found
    found.do(Verb.STOP)


def test_a_renewed_certificate_is_taken_over_and_a_wrong_one_is_not(server: Server) -> None:
    """Without a restart. The last good one also outlives one."""
    server.do(Verb.START)
    make_certificate(server.home)
    renewed = server.certificate.read_text()
    assert not server.is_trusted(renewed)
    server.do(Verb.FOLLOW)
    wait_until("the new certificate", lambda: server.is_trusted(renewed), PATIENCE)
    make_certificate(server.home, "other.example.org")
    assert "get one that is valid for hop.ha.example.com; the last good copy stays" in server.do(Verb.FOLLOW).notes[0]
    server.certificate.write_text(renewed)
    assert "does not fit its key" in server.do(Verb.FOLLOW).notes[0]
    server.do(Verb.STOP)
    server.do(Verb.START)
    wait_until("the last good certificate", lambda: server.is_trusted(renewed), PATIENCE)


def test_the_served_certificates_count_when_their_files_have_later_ones(server: Server) -> None:
    """The last good copy after a wrong renewal, and a file of the operator that Traefik has not read again."""
    own, bought = write_pem(server.certificate, issue(f"*.{DOMAIN}", 3)), issue("shop.example.org", 3)
    server.keywords["tls_key"], file = own, write_pem(server.home / "shop.pem", bought)
    Host().replace(server.directory / "dynamic/shop.yml", f"tls:\n certificates:\n - certFile: {file}\n   keyFile: {file}\n")
    server.do(Verb.START)
    wait_until("the operator's certificate", lambda: server.is_trusted(bought, "shop.example.org"), PATIENCE)
    assert server.health().status is Status.UP and [" expires on " in line for line in server.health().lines] == [True, True]
    for renewed in (own, file):
        write_pem(Path(renewed), issue("shop.example.org", 80))
    assert "osvc_ha_tls.yml expires on" in str(server.health().lines)
    wait_until("the warning", lambda: "shop.example.org of the running Traefik expires on" in str(server.health().lines), PATIENCE)


def test_new_settings_wait_for_a_restart(server: Server) -> None:
    """All nodes get them at the same moment. An option wins over ours, in any case of letters."""

    def redirection() -> int:
        with contextlib.closing(http.client.HTTPConnection(server.address, server.lab.ports[2], timeout=5)) as plain:
            plain.request("GET", "/")
            return plain.getresponse().status

    server.do(Verb.START)
    server.keywords["options"] = "--entrypoints.web.http.redirections.entrypoint.permanent=false accessLog=true"
    assert server.do(Verb.START).steps == server.do(Verb.FOLLOW).steps == ()
    assert (server.health().status, redirection()) == (Status.UP, 301)
    assert "restart this service on one node after the other" in server.health().lines[0]
    server.do(Verb.STOP)
    server.do(Verb.START)
    assert (server.health().lines, redirection()) == ((), 302)


def test_traefik_takes_the_settings_of_an_imported_container(server: Server) -> None:
    """Its entry point has another name, a list has an index, and the nodes are trusted beside a CDN."""
    options = "entrypoints.https.http.tls.domains[0].main=example.com entrypoints.https.forwardedheaders.trustedips=198.51.100.0/24,nodes"
    server.keywords.update(entry_point="https", options=options)
    server.do(Verb.START)
    told = server.ask_api("/api/entrypoints/https")
    assert told["http"]["tls"]["domains"] == [{"main": "example.com"}]
    assert set(told["forwardedHeaders"]["trustedIPs"]) == {"198.51.100.0/24", *server.lab.addresses.values()}


def test_a_request_may_take_as_long_as_read_timeout_says(server: Server) -> None:
    """An hour by default, where Traefik's own minute cuts uploads off. With a second, a request that stalls is ended."""
    server.do(Verb.START)
    told = server.ask_api("/api/entrypoints/websecure")
    assert told["transport"]["respondingTimeouts"]["readTimeout"] == "1h0m0s"
    assert set(told["proxyProtocol"]["trustedIPs"]) == set(server.lab.addresses.values())
    server.do(Verb.STOP)
    server.keywords["read_timeout"] = "1"
    server.do(Verb.START)
    with socket.create_connection((server.address, server.lab.ports[0]), PATIENCE) as stalled:
        stalled.sendall(b"PUT / HTTP/1.1\r\nHost: shop\r\nContent-Length: 9\r\n\r\n")
        assert stalled.makefile("rb").read().startswith(b"HTTP/1.1 404")


@pytest.mark.parametrize("program", ["traefik", "traefik-2.11.2"])
def test_only_root_reads_the_api(server: Server, program: str) -> None:
    """It shows the passwords in the routes' headers. Our routes still read it, and a removed login comes back as another one."""
    if program != "traefik":
        server.keywords["traefik"] = find_program(program) or pytest.skip(f"no {program}")
    server.do(Verb.START)
    for page in ("/api/rawdata", "/dashboard/"):
        assert Host().request(server.keywords["api"], "GET", page)[0] == 401
    login = server.directory / "dynamic/osvc_ha_api.yml"
    assert login.stat().st_mode & 0o077 == 0

    routes = ROUTES.parse({"domain": DOMAIN, "dynamic_dir": str(login.parent), "api": server.keywords["api"]})
    done = reconcile(ROUTES, routes, server.lab.cluster("n1"), Verb.START, Host())
    assert done.actual.loaded
    assert not [note for note in done.notes if "API" in note or "osvc-api" in note]

    first = login.read_text()
    login.unlink()
    server.do(Verb.FOLLOW)
    wait_until("the new login", lambda: server.ask_api("/api/version"), PATIENCE)
    assert login.read_text() != first


def test_a_start_names_the_file_that_keeps_traefik_from_loading_its_folder(server: Server) -> None:
    """Traefik then has neither the certificate, nor the routes, nor the API."""
    Host().replace(server.directory / "dynamic/mine.yml", "http: [\n")
    server.keywords["ready_timeout"] = "5"
    with pytest.raises(ApplyError, match="mine.yml"):
        server.do(Verb.START)


def test_a_start_names_who_has_its_port(server: Server) -> None:
    """A web server that a distribution has started, for example."""
    with socket.create_server((server.address, server.lab.ports[0])), pytest.raises(ApplyError, match=f"in use.*process {os.getpid()}"):
        server.do(Verb.START)


def test_what_it_has_not_written_stays(server: Server) -> None:
    """The settings of a Traefik that somebody has set up in the same directory, and its log."""
    server.directory.mkdir()
    for name in ("traefik.yml", "traefik.log"):
        (server.directory / name).write_text("api: {}\n")
    with pytest.raises(UnsafePlan, match="traefik.yml was not written by osvc_ha"):
        server.do(Verb.START)
    server.do(Verb.UNPROVISION)
    assert [file.read_text() for file in server.directory.iterdir()] == ["api: {}\n"] * 2


def test_a_bare_token_is_refused_and_not_shown(server: Server) -> None:
    """The dns system takes such a file, so people will try it here."""
    Host().replace(server.home / "token", "hunter2\n", 0o600)
    server.keywords["environment_file"] = str(server.home / "token")
    with pytest.raises(UnsafePlan, match="has no NAME=VALUE in line 1") as refusal:
        server.do(Verb.START)
    assert "hunter2" not in str(refusal.value)


@pytest.mark.skipif(not shutil.which("pebble") or bool(why_not("knot")), reason="needs pebble and knot")
@pytest.mark.timeout(300)
def test_t9_a_node_orders_its_wildcards_by_dns_also_after_a_failure(lab, server: Server) -> None:
    """One order for all names, into its own store, which outlives a purge. A change of the CA takes effect, and can be taken back."""
    home, domain, ca, knot = server.home, f"ha.{ZONE}", lab.addresses["n2"], make_server("knot", lab.run)
    knot.start()
    real = lab.addresses["n3"]
    make_ca_certificate(home, ca, real)
    algorithm, secret = knot.keys[KEY]
    told = {"NAMESERVER": knot.server, "TSIG_KEY": KEY, "TSIG_ALGORITHM": algorithm, "TSIG_SECRET": secret, "SEQUENCE_INTERVAL": "1"}
    lines = [*(f'export RFC2136_{name}="{value}"' for name, value in told.items()), f"LEGO_CA_CERTIFICATES={home}/ca.pem  # Pebble"]
    Host().replace(home / "dns", "\r\n".join(lines), 0o600)
    challenge = "certificatesResolvers.acme.acme.dnsChallenge"
    server.keywords.update(domain=domain, tls_cert="", tls_key="", environment_file=f"{home}/dns", acme_provider="rfc2136")
    server.keywords.update(acme_email="ops@example.com", acme_server=f"https://{ca}:{lab.ports[0]}/dir")
    server.keywords["options"] = f"{challenge}.resolvers={knot.server} {challenge}.propagation.disableChecks=true"
    server.keywords["options"] += " certificatesResolvers.acme.acme.keyType=EC256"
    server.do(Verb.START)
    routes = ROUTES.parse({"domain": domain, "dynamic_dir": f"{server.directory}/dynamic", "api": server.keywords["api"]})
    reconcile(ROUTES, routes, lab.cluster("n1"), Verb.START, Host())
    wait_until("a failed order", lambda: "Unable to obtain" in (server.directory / "traefik.log").read_text(), PATIENCE)
    assert server.do(Verb.FOLLOW).steps == ()
    assert server.health().lines[0].startswith(f"ACME has not issued a certificate for *.{domain} yet")

    _, root = start_pebble(lab.run, home, ca, lab.ports[:2], knot.server)
    os.utime(server.directory / "dynamic/osvc_ha_tls.yml", (0, 0))
    server.do(Verb.FOLLOW)
    wait_until("both names", lambda: all(server.is_trusted(root, f"{name}.{domain}") for name in ("hop", "shop.n1")), PATIENCE, every=0.3)
    wait_until("no warning", lambda: server.health().lines == (), PATIENCE)
    first = server.health().certificates
    assert f"*.{domain}" in [certificate.name for certificate in first]

    def restart_with(address: str, trusted: str) -> None:
        server.keywords["acme_server"] = f"https://{address}:{lab.ports[0]}/dir"
        server.do(Verb.STOP)
        server.do(Verb.START)
        wait_until("that CA's certificate", lambda: server.is_trusted(trusted, f"hop.{domain}"), 3 * PATIENCE, every=0.3)

    restart_with(real, start_pebble(lab.run, home, real, lab.ports[:2], knot.server)[1])
    restart_with(ca, root)
    assert server.health().certificates == first, "nothing is ordered twice"
    server.do(Verb.UNPROVISION)
    assert len(json.loads((server.directory / "acme.json").read_text())["acme"]["Certificates"]) == 1
