"""Three nodes with a real Traefik each, on loopback addresses, and real containers as the services, whose labels Traefik reads from Podman.

``TRAEFIK`` in the environment names another program than the one on the path or in the virtualenv.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import shutil
import socket
import ssl
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Host
from osvc_ha.lab.http_programs import DOMAIN, find_traefik, make_certificate
from osvc_ha.lab.processes import Reserved, Run, reserve, wait_until
from osvc_ha.lab.programs import find_program
from osvc_ha.planner.reconcile import Health, Outcome, reconcile, status
from osvc_ha.planner.types import Verb
from osvc_ha.systems.traefik import SYSTEM

PATIENCE = 30.0
CLIENT = "127.0.99.9"
# A proxy in front of the nodes.
PROXY = "127.0.66.6"
NODES = ("n1", "n2", "n3")
VERSIONS = ("2.11.2", "3.0.0", "3.6.12", "3.7.1", "3.7.15")
# Answers what it was asked, and where it runs.
SCRIPT = """#!/bin/sh
[ "$REQUEST_METHOD" = GET ] || body=$(wc -c)
[ "$QUERY_STRING" != slow ] || sleep 2
echo "Content-Type: text/plain"
echo
echo "node=$NODE host=$HTTP_HOST hop=$HTTP_X_OSVC_HOP from=$HTTP_X_FORWARDED_FOR body=$body"
"""


def program(version: str = "") -> str:
    """Traefik's path, "" when this machine has none. version: one of the older ones that the tests' virtualenv may have."""
    if version and version != VERSIONS[-1]:
        return find_program(f"traefik-{version}")
    return os.environ.get("TRAEFIK") or find_traefik()


class Answer(NamedTuple):
    """What came back: the status, the words of the service, and its cookies as a browser sends them back."""

    status: int
    words: dict[str, str]
    cookies: str


class Door:
    """One node's Traefik, its directory, and the resource that writes there."""

    def __init__(self, lab: Lab, node: str, traefik: str) -> None:
        self.lab, self.node, self.traefik = lab, node, traefik
        self.address = lab.addresses[node]
        self.port, self.api = lab.ports[0], lab.ports[1]
        self.home = Path(tempfile.mkdtemp(prefix=f"{node}-", dir=lab.run.directory))
        self.dynamic = self.home / "dynamic"
        self.dynamic.mkdir(parents=True)
        store = {"certFile": str(lab.certificate), "keyFile": str(lab.key)}
        # A file of the user's own, as nearly everybody has one.
        own = {"stores": {"default": {"defaultCertificate": store}}, "options": {"strict": {"minVersion": "VersionTLS12"}}}
        (self.dynamic / "own.yml").write_text(json.dumps({"tls": own}))
        self.keywords = {
            "domain": DOMAIN,
            "dynamic_dir": str(self.dynamic),
            "port": str(self.port),
            "ca": str(lab.certificate),
            "api": f"{self.address}:{self.api}",
        }
        self.host = Host()
        self.process: Any = None

    @property
    def config(self) -> Any:
        """The parsed keywords."""
        return SYSTEM.parse(self.keywords)

    def serve(self, *more: str) -> None:
        """Start Traefik."""
        settings = {
            "global.checkNewVersion": "false",
            "global.sendAnonymousUsage": "false",
            "entryPoints.websecure.address": f"{self.address}:{self.port}",
            **({"entryPoints.websecure.http.tls": "true"} if self.config.tls else {}),
            # What a node has as its address when it connects to another one here. Clients have others.
            "entryPoints.websecure.forwardedHeaders.trustedIPs": f"127.0.0.1/32,{PROXY}",
            "entryPoints.traefik.address": f"{self.address}:{self.api}",
            "api.insecure": "true",
            "accessLog.filePath": str(self.log),
            "accessLog.format": "json",
            "providers.providersThrottleDuration": "100ms",
            "providers.file.directory": str(self.dynamic),
        }
        argv = [self.traefik, *(f"--{name}={value}" for name, value in settings.items()), *more]
        self.process = self.lab.run.start(f"traefik-{self.node}", argv)
        self.process.await_ready(lambda: bool(SYSTEM.observe(self.config, self.lab.cluster(self.node), self.host).answers), PATIENCE)

    @property
    def log(self) -> Path:
        """A line for each request."""
        return self.home / "access.log"

    def requests(self, path: str) -> int:
        """How many requests for a path this Traefik has had."""
        lines = self.log.read_text().splitlines() if self.log.exists() else []
        return sum(json.loads(line)["RequestPath"] == path for line in lines)

    def do(self, verb: Verb) -> Outcome:
        """One reconcile of the resource on this node."""
        return reconcile(SYSTEM, self.config, self.lab.cluster(self.node), verb, self.host)

    def health(self) -> Health:
        """What OpenSVC would be told."""
        return status(SYSTEM, self.config, self.lab.cluster(self.node), self.host)

    def ask(
        self, name: str, path: str = "/cgi-bin/who", method: str = "GET", body: bytes | None = None, client: str = CLIENT, **headers: str
    ) -> Answer:
        """A request to this node for a name. client: its address. The header Host may be another name."""
        context = ssl.create_default_context(cafile=str(self.lab.certificate))
        connected = socket.create_connection((self.address, self.port), PATIENCE, (client, 0))
        with connected as raw, context.wrap_socket(raw, server_hostname=name) as peer:
            connection = http.client.HTTPConnection(name)
            connection.sock = peer
            named = {key.replace("_", "-"): value for key, value in headers.items()}
            connection.request(method, path, body, {"Host": name, "Connection": "close", **named})
            answer = connection.getresponse()
            text = answer.read().decode(errors="replace")
        cookies = "; ".join(one.partition(";")[0] for one in answer.headers.get_all("Set-Cookie", ()))
        return Answer(answer.status, dict(word.partition("=")[::2] for word in text.split() if "=" in word), cookies)


class Lab:
    """The nodes, and what OpenSVC knows of them."""

    def __init__(self, run: Run, reserved: Reserved, certificate: Path, key: Path) -> None:
        self.run, self.ports = run, reserved.ports
        self.addresses = dict(zip(NODES, reserved.addresses))
        self.certificate, self.key = certificate, key
        self.objects: dict[str, Object] = {}

    def cluster(self, local: str) -> Cluster:
        """As one node sees it."""
        nodes = {name: Node(name, True, labels={"osvc_ha_address": address}) for name, address in self.addresses.items()}
        return Cluster("id", "lab", local, nodes, dict(self.objects))

    def service(self, name: str, up: Sequence[str], env: dict[str, str] | None = None, **labels: str) -> None:
        """A service whose container has these labels, on the nodes where OpenSVC runs it. Without labels it is only exposed.

        env: the labels of a service that is no container.
        """
        args = " ".join(f'-l "{key}={value}"' for key, value in (labels or {"traefik.enable": "true"}).items())
        config = {"env": env} if env else {"container#1": {"type": "podman", "run_args": args}}
        instances = {node: Instance(node, "up" if node in up else "down") for node in NODES}
        path = f"prod/svc/{name}"
        self.objects[path] = Object(path, NODES, instances, config=config)


@pytest.fixture(scope="session")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Path]:
    """A certificate for every name of the domain, which is its own CA, and its key."""
    if shutil.which("openssl") is None:
        pytest.skip("openssl is not installed")
    return make_certificate(tmp_path_factory.mktemp("certificate"))


@pytest.fixture(scope="module")
def lab(certificate: tuple[Path, Path]) -> Iterator[Lab]:
    """Addresses and ports for three nodes, without any program."""
    with reserve(3, 4) as reserved, Run("osvc-ha-") as run:
        yield Lab(run, reserved, *certificate)


class Containers:
    """Real containers under Podman, whose API Traefik reads as Docker's. All nodes share the engine; a label says whose each one is."""

    def __init__(self, lab: Lab, argv: list[str], socket_file: Path) -> None:
        self.lab, self.argv, self.socket_file = lab, argv, socket_file

    def settings(self, node: str) -> tuple[str, ...]:
        """What Traefik has to be told to read the labels of one node's containers."""
        own = '{{ index .Labels "com.opensvc.name" }}'
        return (
            f"--providers.docker.endpoint=unix://{self.socket_file}",
            "--providers.docker.exposedByDefault=false",
            f"--providers.docker.constraints=Label(`lab.node`, `{node}`)",
            f"--providers.docker.defaultRule=Host(`{own}.{DOMAIN}`) || Host(`{own}.{node}.{DOMAIN}`)",
        )

    def run(self, service: str, node: str, **labels: str) -> int:
        """Start the container of a service on a node, and wait until it answers. Returns its port on 127.0.0.1."""
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            port = free.getsockname()[1]
        named = {"traefik.enable": "true", **labels, "com.opensvc.name": service, "lab.node": node}
        named[f"traefik.http.services.{service}.loadbalancer.server.port"] = str(port)
        words = [word for name, value in named.items() for word in ("--label", f"{name}={value}")]
        limits = ["--ulimit", "nofile=1024:1024", "--ulimit", "nproc=4096:4096"]
        serve = ["httpd", "-f", "-p", f"127.0.0.1:{port}", "-h", "/www"]
        made = [*self.argv, "run", "-d", "--name", f"{service}-{node}", "--network", "host", "-e", f"NODE={node}", *limits, *words]
        done = subprocess.run([*made, "localhost/web", *serve], capture_output=True, text=True, timeout=PATIENCE)
        assert done.returncode == 0, done.stderr

        def answers() -> bool:
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 1.0):
                return True
            return False

        wait_until(f"{service} answers on {node}", answers, PATIENCE)
        return port

    def kill(self, service: str, node: str) -> None:
        """As a crash does."""
        subprocess.run([*self.argv, "rm", "-f", "-t", "0", f"{service}-{node}"], check=True, capture_output=True, timeout=PATIENCE)

    def busy(self) -> set[str]:
        """The nodes on which a container works on a slow request: the page's process has the query and the node in its environment."""
        found = set()
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                words = (process / "environ").read_bytes().split(b"\0")
                if b"QUERY_STRING=slow" in words:
                    found.update(word[len(b"NODE=") :].decode() for word in words if word.startswith(b"NODE="))
        return found

    def kill_all(self) -> None:
        """Every one of them."""
        subprocess.run([*self.argv, "rm", "-af", "-t", "0"], check=True, capture_output=True, timeout=PATIENCE)


@pytest.fixture(scope="module")
def containers(lab: Lab) -> Iterator[Containers]:
    """Podman with an image of a small web server, and its API. Nothing is left of it."""
    if os.geteuid() or not all(map(shutil.which, ("podman", "runc", "busybox"))):
        pytest.skip("needs root, podman, runc and busybox")
    home = Path(tempfile.mkdtemp(prefix="osvc-ha-", dir="/var/tmp"))
    argv = ["podman", "--root", f"{home}/root", "--runroot", f"{home}/run", "--storage-driver", "vfs"]
    argv += ["--runtime", "runc", "--cgroup-manager", "cgroupfs"]
    try:
        page = home / "image/root/www/cgi-bin/who"
        page.parent.mkdir(parents=True)
        page.write_text(SCRIPT)
        page.chmod(0o755)
        (home / "image/root/bin").mkdir()
        shutil.copy(shutil.which("busybox") or "", home / "image/root/bin/busybox")
        for name in ("sh", "wc", "httpd", "sleep"):
            (home / "image/root/bin" / name).symlink_to("busybox")
        (home / "image/Containerfile").write_text("FROM scratch\nCOPY root /\nENV PATH=/bin\n")
        built = subprocess.run([*argv, "build", "-q", "-t", "web", str(home / "image")], capture_output=True, text=True, timeout=PATIENCE)
        if built.returncode:
            pytest.skip(f"podman cannot build here: {built.stderr[-200:]}")
        file = lab.run.directory / "podman.sock"
        served = lab.run.start("podman", [*argv, "system", "service", "--time", "0", f"unix://{file}"])
        served.await_ready(file.is_socket, PATIENCE)
        yield Containers(lab, argv, file)
    finally:
        subprocess.run([*argv, "rm", "-af", "-t", "0"], capture_output=True, timeout=PATIENCE)
        subprocess.run(["umount", f"{home}/root/vfs"], capture_output=True)
        shutil.rmtree(home, ignore_errors=True)


@pytest.fixture(scope="module")
def started(lab: Lab, containers: Containers) -> dict[str, Door]:
    """Each node's Traefik, with its resource started."""
    if not program():
        pytest.skip("there is no Traefik here")
    found = {node: Door(lab, node, program()) for node in NODES}
    for node, door in found.items():
        door.serve(*containers.settings(node))
        door.do(Verb.START)
    return found


@pytest.fixture
def doors(lab: Lab, containers: Containers, started: dict[str, Door]) -> Iterator[dict[str, Door]]:
    """The same, without any service, before each test."""
    keywords = {node: dict(door.keywords) for node, door in started.items()}
    yield started
    containers.kill_all()
    lab.objects.clear()
    for node, door in started.items():
        door.keywords = keywords[node]
        door.do(Verb.FOLLOW)


@pytest.fixture(params=("true", "false"), ids=("tls", "plain"))
def pair(request: pytest.FixtureRequest, lab: Lab) -> Iterator[tuple[Door, Door]]:
    """n1 and n3, whose Traefiks speak TLS to each other, or not. Only that of n3 runs."""
    if not program():
        pytest.skip("there is no Traefik here")
    found = Door(lab, "n1", program()), Door(lab, "n3", program())
    for door in found:
        door.keywords["tls"] = request.param
    found[1].serve()
    yield found
    for door in found:
        if door.process is not None:
            door.process.terminate()
    lab.objects.clear()


@pytest.fixture
def make_door(lab: Lab) -> Iterator[Callable[[str, str], Door]]:
    """Makes a node's Traefik of one version, which the test starts."""
    made: list[Door] = []

    def make(node: str, version: str) -> Door:
        if not program(version):
            pytest.skip(f"there is no Traefik {version} here")
        made.append(Door(lab, node, program(version)))
        return made[-1]

    yield make
    for door in made:
        if door.process is not None:
            door.process.kill()


@pytest.fixture(params=VERSIONS)
def door(request: pytest.FixtureRequest, lab: Lab) -> Iterator[Door]:
    """n3 with one version of Traefik, and no containers."""
    if not program(request.param):
        pytest.skip(f"there is no Traefik {request.param} here")
    found = Door(lab, "n3", program(request.param))
    found.serve()
    yield found
    found.process.terminate()
    lab.objects.clear()
