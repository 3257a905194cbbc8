"""Each version of Traefik takes the file as it is written for it, and says so."""

from __future__ import annotations

import json

import pytest

from osvc_ha.lab.processes import wait_until
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Status, Verb
from osvc_ha.systems.traefik.client import observe

PATIENCE = 30.0
RULES = {
    "a": "Host(`a.ha.example.com`) && PathPrefix(`/a b`)",
    "b": "Host(`b.ha.example.com`) || Path(`/{{x}}`)",
    "on": "Host(`1e3.ha.example.com`)",
}


@pytest.fixture
def node(lab, door):
    """The same, and the labels of a few services."""
    lab.service("shop", ["n1", "n2"])
    lab.service("web", ["n1"], **{f"traefik.http.routers.{name}.rule": rule for name, rule in RULES.items()})
    lab.service("chat", ["n1", "n2"], **{"traefik.enable": "true", "traefik.http.services.chat.loadbalancer.sticky.cookie": "true"})
    lab.service("grpc", ["n1", "n2"], **{"traefik.enable": "true", "traefik.http.services.grpc.loadbalancer.server.scheme": "h2c"})
    lab.service("none", [], **{"traefik.http.routers.x.rule": "Host(`none.ha.example.com`)", "traefik.http.routers.x.priority": "1"})
    staff = {"rule": "Host(`staff.ha.example.com`)", "middlewares": "office"}
    office = {"traefik.http.middlewares.office.ipallowlist.sourcerange": "127.0.0.0/8"}
    lab.service("staff", ["n2"], **{f"traefik.http.routers.x.{key}": value for key, value in staff.items()}, **office)
    opened = {"enable": "true", "port": str(lab.ports[2]), "target_port": "1", "allow": "127.0.0.0/8", "accept_proxy": "127.0.0.1"}
    tcp = {"traefik.tcp.routers.x.rule": "HostSNI(`cache.ha.example.com`)", "traefik.tcp.routers.x.tls.passthrough": "true"}
    lab.service("cache", ["n1"], env={**tcp, **{f"osvc.l4.{key}": value for key, value in opened.items()}})
    return door


def test_the_file_is_in_force_after_a_start(node) -> None:
    """No key is unknown, no router is refused, and what a name is asked for is answered at once."""
    node.do(Verb.START)
    seen = observe(node.config, node.lab.cluster("n3"), node.host)
    assert (seen.refused, node.health().status) == ({}, Status.UP)
    assert node.ask("none.ha.example.com").status == 503
    assert node.ask("hop.ha.example.com").status in (418, 301, 302, 307, 308)
    node.do(Verb.STOP)
    wait_until("nothing is left of it", lambda: node.ask("none.ha.example.com").status == 404, PATIENCE)
    assert node.health().status is Status.DOWN


def test_t3_a_broken_file_beside_it_is_noticed(node) -> None:
    """Traefik then takes over no change of any file, and says so only in its log."""
    node.do(Verb.START)
    (node.dynamic / "broken.yml").write_text("http: {routers: [}\n")
    node.lab.service("new", ["n1"])
    assert [step.do for step in node.do(Verb.START).steps] == ["write"]
    health = node.health()
    assert health.status is Status.WARN
    assert "one broken file there freezes all others" in json.dumps(health.lines)
    (node.dynamic / "broken.yml").unlink()
    wait_until("the file is in force", lambda: node.health().status is Status.UP, PATIENCE)


def test_a_node_that_does_not_answer_is_named(lab, pair) -> None:
    """Until its Traefik and its resource are up. It gets no requests so long."""
    there, here = pair
    lab.service("shop", ["n1"])
    here.do(Verb.START)

    def complaints() -> list[str]:
        return [line for line in here.health().lines if line.startswith("node n1: its Traefik does not answer")]

    wait_until("n1 is missed", lambda: bool(complaints()), PATIENCE)
    there.serve()
    there.do(Verb.START)
    wait_until("n1 is there", lambda: not complaints(), PATIENCE)


def test_t4_one_file_in_place_of_the_directory_is_refused(pair) -> None:
    """Many Compose files mount only that. It stays as it is."""
    file = pair[1].dynamic / "own.yml"
    before, pair[1].keywords["dynamic_dir"] = file.read_text(), str(file)
    with pytest.raises(UnsafePlan, match="own.yml is a file; give Traefik a directory"):
        pair[1].do(Verb.START)
    assert (pair[1].do(Verb.STOP).steps, file.read_text()) == ((), before)
