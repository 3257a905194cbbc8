"""Three real Traefiks share the certificates of a real ACME server, which asks whichever node a name leads to."""

import contextlib
import json
import os
import shutil
import socket
import ssl
from dataclasses import replace

import pytest

from osvc_ha.cluster.types import Instance, Object
from osvc_ha.host import Host
from osvc_ha.lab.http_programs import DOMAIN, find_traefik, why_no_traefik
from osvc_ha.lab.processes import reserve, wait_until
from osvc_ha.machine.peers import Unreached
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.systems.traefikd import SYSTEM
from osvc_ha.systems.traefikd.client.sharing import Sharing
from osvc_ha.systems.traefikd.client.wanted import list_wanted
from osvc_ha.systems.traefikd.node import Keeper
from tests.support.dns.dns_servers import ZONE, make_server, why_not
from tests.support.dns.pebble import make_ca_certificate, start_pebble
from tests.support.sites.compose_project import cluster_with, convert_resolved

WHY_NOT = why_no_traefik() or why_not("knot") or ("" if shutil.which("pebble") else "no pebble")
pytestmark = [pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT), pytest.mark.timeout(300)]
PATIENCE = 40.0
NODES = ("n1", "n2", "n3")
PATH = "shop/svc/traefik"
ACME = "certificatesResolvers.le.acme"
DAY = 86400


class Later(Host):
    """Both clocks are ahead by so many seconds."""

    ahead = 0.0

    def now(self):
        return super().now() + self.ahead

    def monotonic(self):
        return super().monotonic() + self.ahead


class Site:
    """The name `at-NODE` leads to that node alone, and `nowhere` to none."""

    def __init__(self, lab, home, ca_ports):
        self.lab, self.home, self.ca_ports = lab, home, ca_ports
        self.host, self.down, self.starts = Later(), (), 0
        self.others = {}
        records = "".join(f"at-{node} A {address}\n" for node, address in lab.addresses.items())
        self.knot = make_server("knot", lab.run, extra=records)
        self.knot.start()
        make_ca_certificate(home, "127.0.0.1")
        self.configs = {node: SYSTEM.parse(self._list_keywords(node)) for node in NODES}
        self.keepers = {node: Keeper(config, self.host) for node, config in self.configs.items()}

    def list_options(self, node):
        server = f"https://127.0.0.1:{self.ca_ports[0]}/dir"
        own = {"storage": self.home / node / "store.json", "caServer": server, "email": "ops@example.com", "keyType": "EC256"}
        return [f"{ACME}.{name}={value}" for name, value in {**own, "httpChallenge.entryPoint": "web"}.items()]

    def _list_keywords(self, node):
        Host().replace(self.home / "variables", f"LEGO_CA_CERTIFICATES={self.home}/ca.pem\n", 0o600)
        address, ports = self.lab.addresses[node], self.lab.ports
        places = {"bind": address, "port": str(ports[0]), "http_port": str(ports[2]), "api": f"{address}:{ports[1]}"}
        files = {"directory": self.home / node, "tls_cert": self.lab.certificate, "tls_key": self.lab.key}
        more = {"environment_file": self.home / "variables", "options": " ".join(self.list_options(node)), "path": PATH}
        given = {"domain": DOMAIN, "traefik": find_traefik(), "engine": "none", **places, **files, **more}
        return {name: str(value) for name, value in given.items()}

    def start_ca(self):
        self.pebble, self.root = start_pebble(
            self.lab.run, self.home, "127.0.0.1", self.ca_ports, self.knot.server, httpPort=self.lab.ports[2]
        )

    def count_orders(self):
        return self.pebble.log.read_text().count("Added order")

    def cluster(self, local):
        cluster = self.lab.cluster(local)
        nodes = {name: replace(node, alive=name not in self.down) for name, node in cluster.nodes.items()}
        traefik = Object(PATH, NODES, {node: Instance(node, "up") for node in NODES}, "flex")
        return replace(cluster, nodes=nodes, objects={PATH: traefik, **self.others})

    def do(self, node, verb):
        return reconcile(SYSTEM, self.configs[node], self.cluster(node), verb, self.host)

    def reach(self, node):
        if node in self.down:
            raise Unreached("no answer")
        return Sharing(self.configs[node], self.cluster(node), self.host, self.reach)

    def attend(self, *nodes):
        for node in nodes:
            self.keepers[node].attend(self.reach(node), node)

    def write_route(self, folder, name):
        router = {"rule": f"Host(`{name}`)", "service": "api@internal", "entryPoints": ["websecure"], "tls": {"certResolver": "le"}}
        Host().replace(folder / f"{name}.yml", json.dumps({"http": {"routers": {name.partition(".")[0]: router}}}))

    def add_route(self, name, *nodes):
        for node in nodes:
            self.write_route(self.home / node / "dynamic", name)
            wait_until("the route", lambda node=node: (name,) in list_wanted("le", self.configs[node], self.host), PATIENCE, 0.1)

    def fetch_certificate(self, node, name):
        """Its serial number, if a client who has the CA's root takes it."""
        client = ssl.create_default_context(cadata=self.root)
        end = self.lab.addresses[node], self.lab.ports[0]
        with contextlib.suppress(OSError), client.wrap_socket(socket.create_connection(end, 5), server_hostname=name) as secure:
            return secure.getpeercert()["serialNumber"]
        return None

    def await_certificate(self, name, nodes=NODES, other_than=None):
        def find_all():
            return {self.fetch_certificate(node, name) for node in nodes}

        wait_until(f"one certificate for {name}", lambda: len(found := find_all()) == 1 and not found & {None, other_than}, PATIENCE, 0.1)
        return find_all().pop()

    @contextlib.contextmanager
    def running_plain_traefik(self, name):
        """As under Compose, on n1."""
        address, ports = self.lab.addresses["n1"], self.lab.ports
        self.write_route(self.home / "plain", name)
        (self.home / "n1").mkdir(exist_ok=True)
        entries = f"entryPoints.web.address={address}:{ports[2]}", f"entryPoints.websecure.address={address}:{ports[0]}"
        options = ("api", f"providers.file.directory={self.home}/plain", *entries, *self.list_options("n1"))
        self.starts += 1
        env = {**os.environ, "LEGO_CA_CERTIFICATES": f"{self.home}/ca.pem"}
        plain = self.lab.run.start(f"plain-{self.starts}", [find_traefik(), *(f"--{option}" for option in options)], env=env)
        try:
            yield
        finally:
            plain.kill()


@pytest.fixture
def site(lab, tmp_path):
    with reserve(0, 2) as reserved:
        made = Site(lab, tmp_path, reserved.ports)
        yield made
        for node in NODES:
            made.do(node, Verb.STOP)
        made.pebble.kill()
        made.knot.stop()


def start_all(site):
    for node in NODES:
        site.do(node, Verb.START)


def test_a_certificate_is_ordered_once_through_whichever_node_the_ca_asks(site):
    """The route may be on one node or on all, and port 80 redirects. A name that another certificate has is not ordered."""
    site.start_ca()
    start_all(site)
    site.add_route(f"shop.{DOMAIN}", "n2")
    for name, nodes in ((f"at-n1.{ZONE}", ["n3"]), (f"at-n2.{ZONE}", NODES), (f"at-n3.{ZONE}", ["n1"])):
        site.add_route(name, *nodes)
    site.attend("n3", "n2", "n1", *NODES)
    for node in NODES:
        site.await_certificate(f"at-{node}.{ZONE}")
        assert site.do(node, Verb.FOLLOW).steps == () and not list((site.home / node / "dynamic").glob("*challenges*"))
    assert site.count_orders() == 3


def test_nothing_is_ordered_before_the_import_has_led_the_names_here(site, monkeypatch):
    """A refusal would put the next order off."""
    name = f"at-n2.{ZONE}"
    monkeypatch.chdir(site.home)
    project = convert_resolved({"web": {}})
    site.others = {path: one for path, one in cluster_with(project).objects.items() if path == project.network.path}
    site.start_ca()
    start_all(site)
    site.add_route(name, *NODES)
    site.attend(*NODES)
    assert site.count_orders() == 0
    site.others = cluster_with(project).objects
    site.host.ahead += 60
    site.attend(*NODES)
    site.await_certificate(name)


@pytest.mark.parametrize("lost", ["n1", "n3"])
def test_it_is_renewed_without_any_one_node_which_then_catches_up(site, lost):
    """n1 has ordered it. A node alone orders nothing."""
    name = f"at-n2.{ZONE}"
    site.start_ca()
    start_all(site)
    site.add_route(name, *NODES)
    site.attend(*NODES)
    first = site.await_certificate(name)
    site.do(lost, Verb.STOP)
    site.host.ahead = 4 * 365 * DAY
    site.down = ("n1", "n3")
    site.attend("n2")
    assert site.count_orders() == 1
    site.down = (lost,)
    site.host.ahead += DAY
    living = [node for node in NODES if node != lost]
    site.attend(*living)
    renewed = site.await_certificate(name, living, first)
    site.down, site.host.ahead, site.keepers[lost] = (), 0.0, Keeper(site.configs[lost], site.host)
    site.do(lost, Verb.START)
    site.attend(lost)
    assert (site.await_certificate(name, other_than=first), site.count_orders()) == (renewed, 2)


def test_a_ca_that_is_away_or_refuses_is_asked_again_after_a_pause(site):
    """The status has its words, and the other names get their certificates."""
    good, bad = f"at-n3.{ZONE}", f"nowhere.{ZONE}"
    start_all(site)
    site.add_route(good, *NODES)
    site.attend(*NODES)
    assert f"the last order for {good} has failed" in (said := site.do("n1", Verb.FOLLOW).notes[0]) and "does not answer" in said
    site.start_ca()
    site.add_route(bad, *NODES)
    site.attend(*NODES, *NODES)
    assert site.count_orders() == 1
    site.host.ahead = 61
    site.attend(*NODES, *NODES)
    site.await_certificate(good)
    [said] = site.do("n1", Verb.FOLLOW).notes
    assert bad in said and "refuses" in said and site.count_orders() == 3


def test_a_traefik_under_compose_hands_its_store_over_and_takes_it_back(site):
    """Neither side orders again what the other one has, and the account stays the same."""
    old, new = f"at-n1.{ZONE}", f"at-n2.{ZONE}"
    site.start_ca()
    with site.running_plain_traefik(old):
        first = site.await_certificate(old, ["n1"])
        wait_until("its store", lambda: old in (site.home / "n1/store.json").read_text(), PATIENCE, 0.1)
    start_all(site)
    assert site.await_certificate(old, ["n1"]) == first
    site.add_route(old, *NODES)
    site.add_route(new, *NODES)
    site.attend("n2", "n3", "n1")
    second = site.await_certificate(new)
    assert site.await_certificate(old) == first
    site.do("n1", Verb.STOP)
    with site.running_plain_traefik(new):
        assert (site.await_certificate(old, ["n1"]), site.await_certificate(new, ["n1"])) == (first, second)
    assert site.count_orders() == 2 and "There are now 2 accounts" not in site.pebble.log.read_text()
