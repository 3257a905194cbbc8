"""Container engines of other ages than ours, and containers that do not run just now."""

from __future__ import annotations

import json
import re
import socketserver
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest

from osvc_ha.agents.sources.containers import Engines
from osvc_ha.cluster.labels import Placement, discover
from osvc_ha.cluster.needed_ports import clashes
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host

LABELS = {"osvc.l4.enable": "true", "osvc.l4.port": "8443", "osvc.l4.target_port": "8080"}


def entry(name: str, state: str = "running", made: int = 0, **labels: str) -> dict[str, Any]:
    """One container as an engine lists it."""
    return {"Id": name, "Names": [f"/{name}"], "State": state, "Created": made, "Labels": {**LABELS, **labels}, "Ports": []}


@dataclass
class Engine:
    """Speaks some versions of the API, as Docker's releases do; what it was asked is in ``asked``."""

    path: str
    oldest: tuple[int, int] = (1, 24)
    newest: tuple[int, int] = (1, 41)
    version: str = ""
    listed: list[dict[str, Any]] = field(default_factory=lambda: [entry("blog")])
    bindings: dict[str, Any] = field(default_factory=dict)
    asked: list[str] = field(default_factory=list)

    def answer(self, route: str) -> tuple[int, str]:
        """Status and body, with the refusals in Docker's words."""
        self.asked.append(route)
        found = re.match(r"/v(\d+)\.(\d+)(/.*)", route)
        if route == "/version":
            told = {"ApiVersion": "{}.{}".format(*self.newest), "MinAPIVersion": "{}.{}".format(*self.oldest)}
            return 200, self.version or json.dumps(told)
        if not found or not self.oldest <= (int(found[1]), int(found[2])) <= self.newest:
            return 400, '{"message": "client version is too old or too new"}'
        if found[3] == "/containers/json?all=true":
            return 200, json.dumps(self.listed)
        return 200, json.dumps({"HostConfig": {"PortBindings": self.bindings}})


@pytest.fixture
def engine(tmp_path: Path) -> Iterator[Engine]:
    """On a socket, for as many questions as there are."""
    found = Engine(str(tmp_path / "engine.sock"))

    class Caller(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            route = self.rfile.readline().split()[1].decode()
            while self.rfile.readline().strip():
                pass
            status, body = found.answer(route)
            self.wfile.write(f"HTTP/1.0 {status} X\r\n\r\n{body}".encode())

    with socketserver.ThreadingUnixStreamServer(found.path, Caller) as server:
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        yield found
        server.shutdown()
        thread.join(5)


@pytest.mark.parametrize(
    ("oldest", "newest", "spoken"),
    [
        ((1, 24), (1, 41), "1.41"),
        ((1, 12), (1, 40), "1.40"),
        ((1, 44), (1, 52), "1.44"),
        ((1, 24), (2, 0), "1.41"),
        ((1, 1), (1, 9), "1.9"),
    ],
)
def test_every_release_is_asked_in_a_version_that_it_speaks(
    host: Host, engine: Engine, oldest: tuple[int, int], newest: tuple[int, int], spoken: str
) -> None:
    """Docker 29 refuses what Docker 20.10 speaks; it is found out once, also after an upgrade under a running follower."""
    engines = Engines(host, [engine.path])
    assert len(engines.containers()[0]) == 1
    engine.oldest, engine.newest = oldest, newest
    for _ in range(2):
        containers, problems = engines.containers()
        assert ([one["Id"] for one in containers], problems) == (["blog"], ())
    assert engine.asked[-1] == f"/v{spoken}/containers/json?all=true"
    assert engine.asked.count("/version") == (0 if spoken == "1.41" else 1)


@pytest.mark.parametrize("version", ["[]", "{", "{}", '{"ApiVersion": "new"}', '{"ApiVersion": 7}'])
def test_an_engine_that_refuses_and_does_not_say_why_is_a_problem(host: Host, engine: Engine, version: str) -> None:
    """With its own words."""
    engine.oldest, engine.newest, engine.version = (3, 0), (3, 1), version
    containers, problems = Engines(host, [engine.path]).containers()
    assert containers == ()
    assert [one.message for one in problems] == [
        f'container engine at {engine.path}: HTTP 400: {{"message": "client version is too old or too new"}}'
    ]


@pytest.mark.parametrize("state", ["exited", "restarting", "created", "paused", "dead"])
def test_a_container_that_is_restarted_keeps_its_listener(
    host: Host, engine: Engine, make_cluster: Callable[..., Cluster], state: str
) -> None:
    """It is maint and in its place, so that the config of HAProxy stays the same; others that do not run mean nothing."""
    engine.listed = [entry("a", **{"osvc.l4.port": "1"}), entry("blog"), entry("c", **{"osvc.l4.port": "2"})]
    before = discover(make_cluster({}), Engines(host, [engine.path]).containers()[0]).listeners
    engine.listed[1]["State"] = state
    engine.listed.append({"Id": "x", "Names": ["/x"], "State": "exited", "Labels": {"other": "1"}})
    containers, _ = Engines(host, [engine.path]).containers()
    after = discover(make_cluster({}), containers).listeners
    assert len(containers) == 3
    assert [one.key for one in after] == [one.key for one in before]
    assert [one.nodes for one in after] == [(("n1", Placement.READY),), (("n1", Placement.MAINT),), (("n1", Placement.READY),)]


def test_what_was_left_over_takes_no_port_and_says_nothing(make_cluster: Callable[..., Cluster]) -> None:
    """Engines keep stopped containers for months: who runs comes first, then the newest, then the others."""
    old, older = entry("a", "exited", 20), entry("b", "exited", 10, **{"osvc.l4.check": "nonsense"})
    found = discover(make_cluster({}), [old, older, entry("c", made=1)])
    assert ([one.key for one in found.listeners], found.problems) == (["root/container/c:main"], ())
    found = discover(make_cluster({}), [old, older, entry("c", "restarting", 30)])
    assert ([one.key for one in found.listeners], found.problems) == (["root/container/c:main"], ())
    web = {"prod/svc/web": {"env": LABELS}}
    found = discover(make_cluster(web), [old])
    assert ([one.key for one in found.listeners], found.problems) == (["prod/svc/web:main"], ())


def test_one_name_in_two_engines_is_the_one_that_runs(make_cluster: Callable[..., Cluster]) -> None:
    """Whoever moved from Docker to Podman has it twice."""
    for entries in ([entry("blog", "exited", 9), entry("blog")], [entry("blog"), entry("blog", "exited", 9)]):
        found = discover(make_cluster({}), entries)
        assert ([one.nodes[0][1] for one in found.listeners], found.problems) == ([Placement.READY], ())


def test_the_port_of_a_stopped_container_is_still_its_own(host: Host, engine: Engine, make_cluster: Callable[..., Cluster]) -> None:
    """No engine lists what it will publish; a door there would keep it from starting again."""
    engine.listed = [entry("blog", "exited")]
    engine.bindings = {"80/tcp": [{"HostIp": "", "HostPort": "8443"}], "53/udp": [{"HostIp": "", "HostPort": "53"}], "81/tcp": None}
    engines = Engines(host, [engine.path])
    for _ in range(2):
        cluster = replace(make_cluster({}), containers=engines.containers()[0])
        (problem,) = clashes(cluster, discover(cluster, cluster.containers).listeners)
        assert problem.listener == "root/container/blog:main"
    assert engine.asked.count("/v1.41/containers/blog/json") == 1
