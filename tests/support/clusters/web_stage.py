"""The templates for HTTP on the nodes of a real agent, with Docker, and a web service in a container. Visitors are outside."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator

from osvc_ha.host import Host
from osvc_ha.lab.http_programs import DOMAIN, find_traefik, make_certificate, why_no_traefik
from osvc_ha.lab.load import Client, start_module
from osvc_ha.lab.processes import Run
from tests.support.clients.writers import OutsideRun
from tests.support.clusters.agent_lab import OSVC_HA
from tests.support.clusters.ha_lab import HaLab
from tests.support.nodes import containers

HTTP, SHOP, VIP = "prod/svc/http", "prod/svc/shop", "prod/svc/vip"
ADDRESS = "10.77.0.100"
WEB = containers.Image("localhost/web:lab", lambda: "/usr/bin/busybox", ("httpd", "sh"))
TRAEFIK = containers.Image("docker.io/library/traefik:v3.7", find_traefik, ("traefik",))
FILES = f"--env domain={DOMAIN} --env tls_cert=/etc/ha/cert.pem --env tls_key=/etc/ha/key.pem --env ca=/etc/ha/cert.pem"
# Its page is the name of its node.
SHOP_CONF = f"""[DEFAULT]
nodes = n1 n2
topology = flex
flex_min = 2
flex_max = 2
orchestrate = no

[container#1]
type = docker
image = {WEB.name}
command = httpd -f -p 80 -h /www
rm = true
start_timeout = 30s
pre_stop = /bin/sleep 1
volume_mounts = /var/www:/www:ro
run_args = --net bridge --stop-signal KILL -l traefik.enable=true -l traefik.http.services.shop.loadbalancer.server.port=80 \
-l traefik.http.routers.shop.entrypoints=websecure -l "traefik.http.routers.www.rule=Host(`www.{{env.zone}}`) || Host(`m.{{env.zone}}`)"

[sync#i0]
disable = true

[env]
zone = {DOMAIN}
"""


def why_not() -> str:
    """Why this cannot run here; empty when it can."""
    return why_no_traefik() or containers.why_not_docker()


class Web:
    """What an operator and a visitor do."""

    def __init__(self, lab: HaLab, run: Run) -> None:
        self.lab, self.run = lab, run
        self.certificate, key = make_certificate(run.directory)
        for name in lab.names:
            containers.run_docker(lab.machines, name)
            containers.build(lab.machines, name, "docker", WEB)
            self.write(name, "/var/www/index.html", name)
            for file in (self.certificate, key):
                self.write(name, f"/etc/ha/{file.name}", file.read_text())

    def sh(self, name: str, line: str, *words: str) -> str:
        """A line of shell on a node."""
        done = self.lab.machines.run(name, ["sh", "-ec", line, "sh", *words], seconds=60.0)
        assert done.code == 0, f"{name}: {line}: {done.words}"
        return done.out.strip()

    def write(self, name: str, path: str, text: str) -> None:
        """A file of mode 0600 on a node."""
        self.sh(name, 'umask 077; mkdir -p "$(dirname "$1")"; printf %s "$2" >"$1"', path, text)

    def deploy_traefik(self, values: str = "") -> None:
        """As a process, unless the values say otherwise."""
        self.lab.open_ssh()
        self.lab.shell("n1", f"{OSVC_HA} create traefik {HTTP} {FILES} {values or f'--env traefik={find_traefik()}'} --yes")

    def deploy_shop(self) -> None:
        """On n1 and n2."""
        self.write("n1", "/tmp/shop.conf", SHOP_CONF)
        self.lab.make(SHOP, "/tmp/shop.conf", width=2)
        self.start_shop("n1", "n2")

    def start_shop(self, *names: str) -> None:
        """Until n3 leads to both instances."""
        for name in names:
            self.lab.order(name, "start", seconds=90.0, path=SHOP)
        self.lab.wait("n3 leads to both", lambda: {self.ask("n3") for _ in range(4)} == {"n1", "n2"})

    def ask(self, door: str, name: str = "shop") -> str:
        """The node that answers a visitor of this node or address; else the status, which is 000 without an answer."""
        address, host = self.lab.machines.addresses.get(door, door), f"{name}.{DOMAIN}"
        argv = ["curl", "-s", "-m", "2", "--noproxy", "*", "--cacert", str(self.certificate), "--resolve", f"{host}:443:{address}"]
        text = Host().run(self.lab.machines.outside([*argv, "-w", "%{http_code}", f"https://{host}/"])).out
        self.lab.seen = text
        return text[:-3] if text.endswith("200") else text[-3:]

    def client(self, door: str, rate: float) -> Client:
        """Visitors of a node or an address."""
        words = (self.lab.machines.addresses.get(door, door), "443", f"shop.{DOMAIN}", str(self.certificate), str(rate), "GET", "/")
        return start_module(self.run, f"{door}-{time.monotonic_ns()}", "osvc_ha.lab.http_client", words)


@contextlib.contextmanager
def web_on(lab: HaLab) -> Iterator[Web]:
    """Docker, an image and a certificate on each node of a cluster that has no services."""
    with OutsideRun(lab.machines) as run:
        yield Web(lab, run)
