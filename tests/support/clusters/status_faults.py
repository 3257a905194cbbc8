"""The faults that a lab can make under an imported project. Each lasts as long as its context, and yields the words that name it."""

from __future__ import annotations

import time
from contextlib import contextmanager
from typing import NamedTuple

from osvc_ha.cluster.agent_words import spelled
from osvc_ha.node.sickness.checkup import RULES_COPY
from tests.support.calls.pasted import NODES

LIMIT_SECONDS = 15.0
FILL = "for size in 1G 64M 1M 4k; do while fallocate -l $size $(mktemp /var/lib/full.XXXXXX); do :; done; done; true"
NO_SSH = "OUTPUT -p tcp --dport 22 -j DROP"


class Project(NamedTuple):
    """plain: a service without a folder, with a container of the same name. files: one with a folder. store: the path of any store."""

    name: str
    plain: str
    files: str
    store: str


def find_nodes(lab, project, service):
    """The node that runs it, and then its standbys."""
    instances = lab.status("n1", project.name)[1]["services"][f"{project.name}/svc/{service}"]["instances"]
    return sorted(NODES, key=lambda node: instances[node] != "up")


def read_image(lab, project, node):
    return lab.shell(node, f"docker inspect -f {{{{.Config.Image}}}} {project.name}.{project.plain}").strip()


@contextmanager
def block_senders(lab, project):
    home, standby, _ = find_nodes(lab, project, project.files)
    lab.shell(home, f"iptables -I {NO_SSH}")
    yield f"the copy on {standby} is not current"
    lab.shell(home, f"iptables -D {NO_SSH}")


@contextmanager
def start_twice(lab, project):
    home, standby, _ = find_nodes(lab, project, project.plain)
    name = f"{project.name}.{project.plain}"
    lab.shell(standby, f"docker rm -f {name}; docker run -d --name {name} --entrypoint sleep {read_image(lab, project, home)} 1000")
    yield f"the container {name} runs twice"
    (advice,) = (one["command"] for one in lab.status(home, project.name)[1]["reasons"] if "runs twice" in one["why"])
    lab.shell(standby, advice)


@contextmanager
def remove_image(lab, project):
    """The standby cannot fetch it from another node meanwhile."""
    home, standby, _ = find_nodes(lab, project, project.plain)
    image = read_image(lab, project, home)
    lab.shell(standby, f"docker tag {image} kept:1 && iptables -I {NO_SSH} && docker rmi {image}")
    yield f"this standby lacks the docker image {image}"
    lab.shell(standby, f"docker tag kept:1 {image} && docker rmi kept:1 && iptables -D {NO_SSH}")


@contextmanager
def freeze_standby(lab, project):
    standby = find_nodes(lab, project, project.plain)[1]
    path = f"{project.name}/svc/{project.plain}"
    lab.shell(standby, spelled(lab.agent.version, "freeze_instance", path=path))
    yield "frozen, so the agent starts nothing of it there"
    lab.shell(standby, spelled(lab.agent.version, "thaw_instance", path=path))


@contextmanager
def flush_rules(lab, project):
    """Without its copy the node cannot restore them."""
    standby = find_nodes(lab, project, project.plain)[-1]
    lab.shell(standby, f"nft flush ruleset; rm -f {RULES_COPY}")
    yield "Docker's firewall rules are gone"
    lab.shell(standby, "systemctl restart docker")


@contextmanager
def fill_disk(lab, project):
    """That of the store's leader."""
    leader = lab.status("n1", project.store)[1]["stores"][0]["leader"]
    lab.shell(leader, FILL)
    yield "the disk / is full"
    lab.shell(leader, "rm /var/lib/full.*")


@contextmanager
def close_store(lab, project):
    """Its servers run, and no client reaches its listener."""
    port = lab.status("n1", project.store)[1]["listeners"][0]["port"]
    rule = f"INPUT -p tcp --dport {port} -j REJECT --reject-with tcp-reset"
    for node in NODES:
        lab.shell(node, f"iptables -I {rule}")
    yield "does not serve clients"
    for node in NODES:
        lab.shell(node, f"iptables -D {rule}")


@contextmanager
def break_link(lab, project):
    """The standby may start the service a second time."""
    home, standby, _ = find_nodes(lab, project, project.plain)
    lab.machines.part(home, standby)
    yield "do not reach each other"
    lab.machines.heal(home)


@contextmanager
def cut_power(lab, project):
    home = find_nodes(lab, project, project.files)[0]
    lab.shell(home, f"iptables -I {NO_SSH}; echo unsent >/var/lib/osvc_ha/folders/{project.name}.{project.files}/data/unsent; sync")
    lab.cut_power(home)
    yield f"{home}: the node "
    path = f"{project.name}/svc/{project.files}"
    lab.wait("the failover", lambda: "up" in lab.status(lab.alive()[0], path)[1]["services"][path]["instances"].values())
    lab.boot(home)


def read_trouble(lab, node, *names):
    """The reasons of a status that does not end with 0."""
    code, document = lab.status(node, *names)
    return "\n".join(f"{one['node']}: {one['why']}" for one in document.get("reasons", ())) if code else ""


def assert_named(lab, name, words):
    """Every status that begins 15 s after the fault or later names it: on each node, for this name and for the cluster."""
    began = time.monotonic()
    for node in lab.alive():
        while True:
            asked = time.monotonic() - began
            if words in read_trouble(lab, node, name):
                break
            assert asked < LIMIT_SECONDS, f"after {asked:.0f} s, no `{words}`: {lab.seen}"
        print(f"{node} names `{words}`, asked after {asked:.1f} s, answered after {time.monotonic() - began:.1f} s", flush=True)
    assert words in read_trouble(lab, lab.alive()[-1]), lab.seen


def remove_asides(lab, project):
    """What a person does with the writes that a power cut has left behind."""
    folder = f"/var/lib/osvc_ha/folders/{project.name}.{project.files}"
    for node in NODES:
        lab.shell(node, f"rm -rf {folder}/aside/* {folder}/btrfs/aside/*")


def await_zero(lab):
    lab.wait("the exit code 0", lambda: all(lab.status(node)[0] == 0 for node in NODES))
