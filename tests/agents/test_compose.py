"""docs/compose.md and docs/folders.md on the real agents, with Docker and Compose."""

import json
import re

import pytest

from osvc_ha.admin.audit.forecast import spell_supply
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from tests.support.calls.pasted import lines
from tests.support.clusters.agent_lab import OSVC_HA
from tests.support.clusters.ha_lab import TEMPLATES, HaLab
from tests.support.nodes import containers
from tests.support.sites import compose_stack
from tests.support.sites.compose_stack import COMPOSE, HOME, PASSWORD, seen_by

pytestmark = [
    pytest.mark.only_on("3"),
    pytest.mark.timeout(2400),
    pytest.mark.skipif(bool(containers.why_not_docker()), reason="no dockerd"),
]
WEB, NOTES = "shop/svc/web", "shop/svc/notes"
WIKI = """services:
  setup: {image: "shop:1", command: [sh, -c, "echo started >>/www/page"], volumes: [/usr:/usr:ro, ./pages:/www]}
  wiki:
    image: shop:1
    init: true
    ports: ["8082:80"]
    volumes: [/usr:/usr:ro, ./pages:/www, /cache]
    depends_on: {setup: {condition: service_completed_successfully}}
"""
BROKEN_RSYNC = """#!/bin/sh
docker ps -qf name=shop-web-1 | grep -q . || exit 1
exec /usr/bin/rsync "$@"
"""
# Only agent 3 gives a container these variables, so the new one never becomes healthy.
SLOW = """services:
  slow:
    image: shop:1
    init: true
    restart: always
    ports: ["8083:80"]
    volumes: [/usr:/usr:ro, ./pages:/www]
    healthcheck: {test: [CMD-SHELL, "! env | grep -q ^OPENSVC_"], interval: 1s, start_period: 1h}
"""


def typed(lab, line, folder=HOME):
    return lab.shell("n1", f"cd {folder}; {line.replace('osvc-ha', OSVC_HA)} 2>>/root/progress || ! tail /root/progress", 1500)


def assert_serves(lab, node, new):
    """Everything written so far is in PostgreSQL, Redis, the uploads and SQLite."""
    lab.written = sorted({*lab.written, new})

    def words(port, page):
        return sorted(lab.machines.run(node, ["curl", "-sm9", f"http://{node}:{port}/cgi-bin/{page}?{new}"]).out.split())

    wait_until("both applications", lambda: words(8080, "order").count(new) == 3 and new in words(8081, "note"), 180)
    assert (words(8080, "order"), words(8081, "note")) == (sorted(lab.written * 3), lab.written)


def add_docker(lab):
    compose_stack.start_engines(lab)
    compose_stack.prepare(lab, "n1")


def under_compose(lab):
    typed(lab, f"{COMPOSE} up -d")
    lab.written, lab.worker = [], seen_by(lab, "n1", "shop-worker-1")
    assert_serves(lab, "n1", "first")


def fail_a_copy(lab, line):
    """rsync fails once the old containers are stopped, and the stores are copied. What Compose writes afterwards must move too."""
    lab.shell("n1", f"mkdir /root/broken; echo '{BROKEN_RSYNC}' >/root/broken/rsync; chmod +x /root/broken/rsync")
    printed = typed(lab, f"(! PATH=/root/broken:$PATH {line} 2>&1)")
    assert "rsync" in printed and "starting the containers of Compose again" in printed
    policies = "docker inspect -f '{{.Name}} {{.HostConfig.RestartPolicy.Name}}' $(docker ps -q) | grep -c always"
    assert lab.shell("n1", policies) == "3\n"


def move_in(lab):
    for number, line in enumerate(line.replace("auto", "copies") for line in lines("compose", "Step by step")):
        if "--yes" in line:
            fail_a_copy(lab, line)
        assert_serves(lab, "n1", f"before{number}")
        print(printed := typed(lab, line))
    assert "none of 8 services would stop" in printed


@pytest.fixture
def lab(agent, bench):
    return bench.take(f"compose {agent.version}", lambda: HaLab(agent), add_docker, under_compose, move_in)


def settled(lab):
    def is_whole():
        services = lab.cluster("n3").objects.values()
        states = [(service.topology, sorted(seen.avail + seen.state for seen in service.instances.values())) for service in services]
        return all(found == (["upidle"] * 3 if topology == "flex" else ["downidle", "downidle", "upidle"]) for topology, found in states)

    assert Host().wait(is_whole, 240, 2), lab.seen
    return lab.placed(WEB)[0]


def test_the_containers_have_their_data_and_the_same_text_as_under_compose(lab):
    """The originals stay, and no secret is in the folder."""
    node = settled(lab)
    assert_serves(lab, "n3", "imported")
    assert seen_by(lab, node, "shop.worker") == lab.worker
    assert "first" in lab.shell(node, "docker exec shop.worker psql -c 'TABLE orders'")
    assert PASSWORD not in typed(lab, "grep -r . opensvc /root/progress") and typed(lab, "ls uploads | tail -1") == "first\n"
    assert not typed(lab, "docker ps -qf label=com.docker.compose.project")


def test_a_second_import_updates_only_what_has_changed(lab):
    """It refuses to lead a service back to its original folder."""
    node = settled(lab)
    before = lab.shell(node, "docker inspect -f {{.Id}} shop.web")
    typed(lab, "sed -i '/^  notes:/a\\    environment: {COLOR: blue}' compose.yml")
    assert "+    --env=COLOR=blue" in typed(lab, "osvc-ha import compose --deploy")
    assert lab.shell(lab.placed(NOTES)[0], "docker exec shop.notes printenv COLOR") == "blue\n"
    assert lab.shell(node, "docker inspect -f {{.Id}} shop.web") == before
    assert "would be left behind" in typed(lab, "(! osvc-ha import compose --deploy --replicate no 2>&1)")
    assert_serves(lab, "n2", "updated")


def test_a_drain_loses_nothing(lab):
    """The thawed node starts no second copy."""
    node = settled(lab)
    assert_serves(lab, node, "undrained")
    lab.shell(node, "om node drain")
    wait_until("a drained node", lambda: not any(node in service.placed() for service in lab.cluster(node).objects.values()), 180, 2)
    assert_serves(lab, lab.others(node)[0], "drained")
    assert "aside" not in lab.shell(node, "ls /var/lib/osvc_ha/folders/*")
    lab.order(node, "thaw_node")
    assert settled(lab) != node and not lab.shell(node, "docker ps -qf name=shop.web -f name=shop.notes")


def test_a_purge_leaves_the_data_and_nothing_else(lab, bench):
    """Also on the nodes where the service has run before."""
    lab.shell("n1", f"om {WEB} purge")
    wait_until("no service and no login", lambda: not re.search("svc/web|web-bind", lab.shell("n1", "om '**' ls")), 120, 3)
    for node in lab.names:
        assert "shop.web" not in lab.shell(node, "ip netns; docker network ls; ps ax")
        assert "first" in lab.shell(node, "ls /var/lib/osvc_ha/folders/shop.web/data/uploads")
    bench.clear()


@pytest.fixture
def empty(agent, bench):
    """Without the stack, whose seven services keep two cores busy."""
    return bench.take(f"docker {agent.version}", lambda: HaLab(agent), add_docker)


def test_a_project_with_a_job_stays_on_its_node_and_is_replicated_later(empty):
    """The job runs once for each version. Data in an anonymous volume is an obstacle."""

    def wiki(line):
        return typed(empty, line, "/root/wiki")

    def starts():
        return empty.shell("n2", "curl -sf --retry 60 --retry-delay 1 --retry-all-errors http://n1:8082/page").count("started")

    empty.shell("n1", f"mkdir /root/wiki; echo '{WIKI}' >/root/wiki/compose.yml")
    wiki(f"{COMPOSE} up -d && docker exec wiki-wiki-1 touch /cache/file")
    [path] = re.findall(r"(wiki/svc/\w+) .*: stays on n1", wiki("osvc-ha import compose --deploy --replicate no"))
    assert "wiki has data in /cache" in wiki("(! osvc-ha import data --yes 2>&1)")
    assert re.search(r"\b1 of \d services would stop", wiki("docker exec wiki-wiki-1 rm /cache/file; osvc-ha import data --yes"))
    assert (pinned := starts()) > 1
    wiki("osvc-ha import compose --deploy --replicate copies")
    wiki("osvc-ha import data --yes")
    assert (replicated := starts()) > pinned
    empty.order("n1", "switch", 180, path=path, to=empty.others(*empty.placed(path))[0])
    assert starts() == replicated and wiki("cat pages/page").count("started") == pinned


def test_many_new_services_are_taken_back_deployed_spread_and_purged_together(empty):
    """No container of Compose runs. One service cannot start at first."""

    def deploy(count, program):
        services = {f"web{n}": {"image": "shop:1", "init": True, "restart": "always", "volumes": ["/usr:/usr:ro"]} for n in range(count)}
        services["web0"]["entrypoint"] = [program, "600"]
        empty.shell("n1", f"mkdir -p /root/many; echo '{json.dumps({'services': services})}' >/root/many/compose.yml")
        return typed(empty, "(osvc-ha import compose --deploy --no-backup 2>&1; echo exit=$?)", "/root/many")

    def count_containers():
        return [empty.shell(node, "docker ps --format {{.Names}}").count("many.") for node in empty.names]

    printed = deploy(2, "/missing")
    assert "everything runs as before" in printed and "exit=5" in printed and count_containers() == [0, 0, 0]
    printed = deploy(6, "sleep")
    assert "starting: 6 of 6 services" in printed and "exit=0" in printed and count_containers() == [2, 2, 2]
    empty.shell("n1", "om 'many/svc/*' purge --wait")
    for node in empty.names:
        assert "many." not in empty.shell(node, "ip netns; docker network ls; docker ps -a")


def test_after_the_time_limit_the_container_of_compose_runs_again(empty):
    """It has its port and its restart policy back."""
    empty.shell("n1", f"mkdir -p /root/slow/pages; echo kept >/root/slow/pages/page; echo '{SLOW}' >/root/slow/compose.yml")
    typed(empty, f"{COMPOSE} up -d --wait && osvc-ha import compose --deploy", "/root/slow")
    printed = typed(empty, "(! osvc-ha import data --yes --within 20 2>&1)", "/root/slow")
    assert "stopping slow-slow-1" in printed and "not serving after 20 s" in printed
    assert empty.shell("n2", "curl -sf http://n1:8083/page") == "kept\n"
    assert empty.shell("n1", "docker inspect -f {{.HostConfig.RestartPolicy.Name}} $(docker ps -qf name=slow)") == "always\n"


def test_one_command_replicates_the_folder_of_a_service(empty):
    """The service was on one node, and can move afterwards."""
    empty.shell("n1", "mkdir -p /var/uploads; echo kept >/var/uploads/file")
    for node in ("n2", "n3"):
        empty.shell("n1", spell_supply("docker image shop:1", "n1", node, empty.cluster("n1")))
    values = "--env image=shop:1 --env nodes=n1 --env port=8090 --env container_args=--init"
    empty.make(
        "prod/svc/shop",
        f"{TEMPLATES}/{empty.agent.version}/app.conf",
        f"{values} --env 'container_mounts=/usr:/usr:ro /var/uploads:/www'",
        1,
    )
    typed(empty, lines("folders")[2])
    empty.order("n1", "switch", 90, path="prod/svc/shop", to="n3")
    assert empty.shell("n1", "curl -s --retry 9 --retry-all-errors http://n3:18090/file; cat /var/uploads/file") == "kept\nkept\n"
