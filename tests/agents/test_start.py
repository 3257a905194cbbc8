"""docs/start.md, pasted: three machines with an agent, the commands of the page in their order, and what clients then have."""

from __future__ import annotations

import json
import re
import shlex
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from osvc_ha.lab.mongo_program import find_mongod, why_no_mongod
from tests.support.calls.pasted import NODES, PAGE, Block, blocks
from tests.support.clients import mongo_outsider
from tests.support.clusters.agent_lab import OSVC_HA, Agent, Blueprint, Lab
from tests.support.dns.dns_servers import why_not as why_no_dns
from tests.support.dns.outside_knot import OutsideKnot, outside_knot
from tests.support.nodes import containers

pytestmark = pytest.mark.timeout(1500)
REDIS = "prod/svc/redis"
LOGIN = ("/etc/osvc_ha/secrets", "/etc/osvc_ha/credentials", "/etc/opensvc/namespaces/prod/sec")
FIRST_WRITE = "redis-cli -h n2 set hello world"
MOST = 12
# In place of the virtualenv that the page makes: the one that runs this.
PROGRAM = "/opt/osvc-ha/bin/osvc-ha"
PATIENCE = 300.0
# Where the package mongodb-org-server has its program.
MONGOD = "/usr/bin/mongod"
# Of those that nothing outside has; the nodes' own are private, as behind many a provider's firewall.
PUBLIC = {name: f"203.0.113.{name[1:]}" for name in NODES}
# The images that the page names, made here because nothing can be fetched. Any web server does for the last.
IMAGES = (
    containers.Image("docker.io/library/redis:7", containers.REDIS.find, containers.REDIS.programs),
    containers.Image("docker.io/library/nginx", lambda: "/usr/bin/busybox", ("httpd",), '["httpd", "-f", "-p", "80"]'),
)


@pytest.mark.parametrize("version", ["2.1", "3"])
def test_the_way_is_short(version: str) -> None:
    """Nobody counts to thirteen before the first write."""
    commands = [command for one in blocks(version) for command in one.commands]
    first = next(number for number, command in enumerate(commands, 1) if command.endswith(FIRST_WRITE))
    assert first <= MOST


def begin(lab: Lab) -> None:
    """Three machines, each with an agent that knows of no other, and the page pasted up to its first write."""
    lab.boot_spare()
    began = time.monotonic()
    assert paste(lab, "1. The agent", "2. osvc_ha", "3. Redis").strip() == "OK"
    print(f"agent {lab.agent.version}: the first write after {time.monotonic() - began:.0f} s")


@pytest.fixture
def started(agent: Agent, bench: Any) -> Lab:
    """Whoever goes on reading has Redis."""
    lab: Lab = bench.take(f"start {agent.version}", lambda: Lab(agent, Blueprint(nodes=NODES[:1], spare=NODES[1:])), begin)
    return lab


def test_redis_is_closed_to_strangers(started: Lab) -> None:
    """The server, Sentinel and the door want the password, and none of them runs as root."""
    for port, question in (("6379", ("get", "hello")), ("16379", ("config", "get", "*")), ("26379", ("sentinel", "masters"))):
        stranger = started.machines.run("n1", ["redis-cli", "-h", "n3", "-p", port, *question])
        assert "NOAUTH" in stranger.out + stranger.err, f"{port}: {stranger}"
    assert "root" not in accounts(started, "redis-server", "redis-sentinel")


def test_mongodb_takes_writes_of_who_has_the_password(started: Lab) -> None:
    """By the URI on the page."""
    if why_no_mongod():
        pytest.skip(why_no_mongod())
    install_mongod(started)
    password = paste(started, "MongoDB").strip()
    started.wait("members that take writes", lambda: writes_mongo(started, f"admin:{password}@"))
    assert not writes_mongo(started, "")
    assert "requires authentication" in started.seen
    assert "root" not in accounts(started, "mongod")


@pytest.fixture
def knot(started: Lab) -> Iterator[OutsideKnot]:
    """ns1.example.com, with its key on every node."""
    if why_no_dns("knot"):
        pytest.skip(why_no_dns("knot"))
    with outside_knot(started.machines, 53) as (server, key):
        for name in NODES:
            line = f"umask 077; mkdir -p /etc/osvc_ha/credentials; echo {shlex.quote(key)} >/etc/osvc_ha/credentials/tsig"
            done = started.machines.run(name, ["sh", "-c", f"{line}; echo {server.address} ns1.example.com >>/etc/hosts"])
            assert done.code == 0, done.words
            started.order(name, "label", key="osvc_ha_public_address", value=PUBLIC[name])
        yield server


def test_the_name_leads_to_all_nodes(started: Lab, knot: OutsideKnot) -> None:
    """redis.ha.example.com, at a provider of one's own."""
    paste(started, "DNS")
    try:
        started.wait("redis.ha.example.com leads to all nodes", lambda: knot.addresses("redis") == sorted(PUBLIC.values()))
    except AssertionError as error:
        said = [sh(started, name, "om mon; osvc-ha status; tail -n 20 /run/osvc_ha/prod.dns/*.log") for name in NODES]
        raise AssertionError("\n".join((f"it leads to {knot.addresses('redis')}", *said))) from error


def test_servers_in_docker_are_behind_the_same_doors(started: Lab) -> None:
    """Redis, and a container of one's own; and a purge takes the login away."""
    if containers.why_not_docker():
        pytest.skip(containers.why_not_docker())
    install_docker(started)
    # The first write may come before the last instance is in its place, and 2.1 takes no order until then.
    started.wait("all instances idle", lambda: idle(started))
    paste(started, "Your servers run in Docker")
    started.wait("a write to Redis in Docker", lambda: "OK" in sh(started, "n1", first_write(started.agent.version)))
    started.wait("the container of one's own", lambda: "nginx" in sh(started, "n1", "busybox wget -q -O - http://n2:8080/"))
    started.wait("all instances idle", lambda: idle(started))
    done = started.machines.run("n1", ["om", REDIS, "purge", "--wait"], seconds=PATIENCE)
    assert done.code == 0, done.words
    started.wait("nothing left of the login", lambda: all(left(started, name) == "" for name in NODES))


def first_write(version: str) -> str:
    """The command that the page has people try, and try again."""
    return next(command for one in blocks(version) for command in one.commands if command.endswith(FIRST_WRITE))


def install_mongod(lab: Lab) -> None:
    """What MongoDB's package brings: the program, and an account."""
    line = f"useradd --system mongodb && touch {MONGOD} && mount --bind {find_mongod()} {MONGOD}"
    for name in NODES:
        done = lab.machines.run(name, ["sh", "-c", line])
        assert done.code == 0, done.words


def install_docker(lab: Lab) -> None:
    """The daemon, and the images."""
    for name in NODES:
        containers.run_docker(lab.machines, name)
        for image in IMAGES:
            containers.build(lab.machines, name, "docker", image)


def writes_mongo(lab: Lab, login: str) -> bool:
    """Does a client with this login write by the URI that the page shows?"""
    shown = re.search(r"`(mongodb://)admin:PASSWORD@([^`]+)`", PAGE)
    assert shown is not None
    uri = f"{shown[1]}{login}{shown[2]}"
    # A new one each time: what was not acknowledged may be there all the same.
    number = str(time.time_ns())
    done = lab.machines.run("n1", [sys.executable, mongo_outsider.__file__, "write", uri, "page", number, number], seconds=60.0)
    lab.seen = done.words
    return done.code == 0 and json.loads(done.out) == [int(number)]


def accounts(lab: Lab, *programs: str) -> list[str]:
    """Who runs these on the nodes, of which each has them all."""
    found = [sh(lab, name, f"ps -o user= -C {program}").split() for name in NODES for program in programs]
    assert all(found), found
    return sorted({account for one in found for account in one})


def idle(lab: Lab) -> bool:
    """Is the service on all nodes, and does no agent work on it?"""
    found = lab.cluster("n1").object(REDIS).instances
    return len(found) == len(NODES) and all(one.up and one.state == "idle" for one in found.values())


def left(lab: Lab, name: str) -> str:
    """Files on a node with a password of the service: the copies, and what the agent keeps."""
    lab.seen = sh(lab, name, f"find {' '.join(LOGIN)} -name '*redis*' 2>/dev/null")
    return lab.seen


def sh(lab: Lab, name: str, line: str) -> str:
    """What a line of shell prints on a node, however it ends."""
    done = lab.machines.run(name, ["sh", "-c", line])
    lab.seen = done.words
    return done.out


def paste(lab: Lab, *sections: str) -> str:
    """All that these sections of the page have, for this agent; what the last command printed."""
    told = ""
    for block in blocks(lab.agent.version):
        if block.section not in sections:
            continue
        if block.why_not:
            # Installing packages takes longer than the restart of a daemon that has joined.
            for name in block.nodes:
                lab.wait(f"the agent on {name}", lambda name=name: lab.osvc_ha(name, "snapshot").code == 0)
        if block.file:
            on_each(lab, block, f"cat >{block.file} <<'END'\n{block.text}END\n")
        for command in block.commands if not block.why_not else ():
            text, at = command.replace(PROGRAM, OSVC_HA).replace("TOKEN", told.strip()), time.monotonic()
            if lab.agent.version == "2.1" and text.endswith(FIRST_WRITE):
                # Its `provision --wait` may return before anything runs; the page says to repeat the write.
                lab.wait("a write", lambda text=text, name=block.nodes[0]: "OK" in sh(lab, name, text))
            told = on_each(lab, block, text)
            print(f"{time.monotonic() - at:5.1f} s: {' '.join(block.nodes)}: {command}", flush=True)
    return told


def on_each(lab: Lab, block: Block, text: str) -> str:
    """Run it on each of the block's nodes, one after the other where a node joins, else at once; what the last one printed."""

    def run(name: str) -> str:
        done = lab.machines.run(name, ["sh", "-c", text], seconds=PATIENCE)
        assert done.code == 0, f"{name}: {text}: {done.words}\n{done.out}"
        return done.out

    if " join " in text:
        return [run(name) for name in block.nodes][-1]
    with ThreadPoolExecutor() as pool:
        return list(pool.map(run, block.nodes))[-1]
