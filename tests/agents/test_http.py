"""http-traefik.conf and ingress-vip.conf on the real agents, with Docker: a web service is reached through every node."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.clusters.ha_lab import HaLab
from tests.support.clusters.web_stage import ADDRESS, HTTP, SHOP, TRAEFIK, VIP, WEB, Web, web_on, why_not
from tests.support.nodes import containers

pytestmark = [pytest.mark.only_on("3"), pytest.mark.timeout(900)]


@pytest.fixture
def web(agent, bench) -> Iterator[Web]:
    """A cluster of its own, because Docker stays on its nodes."""
    if why_not():
        pytest.skip(why_not())
    with web_on(bench.take(f"web {agent.version}", lambda: HaLab(agent))) as found:
        yield found
    bench.clear()


def test_a_service_is_reached_through_every_node_and_one_address(web: Web) -> None:
    """Also through n3, which is outside of its scope. Traefik returns after a kill, and the address after a power cut."""
    lab = web.lab
    web.deploy_traefik()
    web.deploy_shop()
    assert [web.ask("n1"), web.ask("n2", "shop.n2")] == ["n1", "n2"]
    lab.wait("no warning", lambda: {one.overall for one in lab.cluster("n1").object(SHOP).instances.values()} == {"up"})
    lab.order("n1", "stop", seconds=90.0, path=SHOP)
    lab.wait("n2 answers for all", lambda: {web.ask(node, name) for node in lab.names for name in ("shop", f"shop.{node}", "m")} == {"n2"})

    web.sh("n3", "kill -9 $(pidof traefik)")
    lab.wait("Traefik is back", lambda: web.ask("n3") == "n2")

    lab.deploy(VIP, "ingress-vip", f"--env address={ADDRESS}", up=1)
    assert (lab.placed(VIP), web.ask(ADDRESS)) == (("n1",), "n2")
    lab.cut_power("n1")
    lab.wait("the address has moved", lambda: web.ask(ADDRESS) == "n2")

    lab.order("n2", "stop", seconds=90.0, path=SHOP)
    lab.wait("nobody has it", lambda: web.ask("n2") == web.ask("n3") == "503")


def test_t11_traefik_in_a_container_reaches_containers_without_opensvc(web: Web) -> None:
    """In the network that the keyword names, and only while they are healthy. A purge leaves no copy of the key."""
    lab = web.lab
    for name in lab.names:
        containers.build(lab.machines, name, "docker", TRAEFIK)
    mounts = "'container_mounts=/var/run/docker.sock:/var/run/docker.sock:ro /etc/ha/cert.pem:/etc/ha/cert.pem:ro'"
    web.deploy_traefik(f"--env processes=false --env {mounts} --env search=true --env engine_network=front")
    labels = "-l traefik.enable=true -l traefik.http.services.wiki.loadbalancer.server.port=80"
    for name in ("n1", "n2"):
        health = "--health-cmd 'test -e /www/ready' --health-interval 1s" if name == "n1" else ""
        web.sh(name, "docker network create --subnet 172.30.0.0/24 front")
        web.sh(name, f"docker create --name wiki -v /var/www:/www {health} {labels} {WEB.name} httpd -f -p 172.30.0.9:80 -h /www")
        web.sh(name, "docker network connect --ip 172.30.0.9 front wiki; docker start wiki")
    lab.wait("n2 answers for all", lambda: {web.ask(name, "wiki") for name in lab.names} == {"n2"})
    web.write("n1", "/var/www/ready", "")
    lab.wait("n1 is healthy", lambda: web.ask("n1", "wiki") == "n1")

    lab.order("n1", "purge", seconds=90.0, path=HTTP)
    lab.wait("no file is left", lambda: not any(web.sh(name, "find /var/lib/osvc_ha/traefik -type f -size +0") for name in lab.names))
    assert web.ask("n2", "wiki") == "000"
