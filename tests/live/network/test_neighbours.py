"""Projects that name the same network reach each other across three nodes with real Docker, whether they are imported or not."""

import shlex
import sys

import pytest

from osvc_ha.cluster.imported import DIGEST
from osvc_ha.cluster.neighbours import LABEL
from osvc_ha.lab.processes import wait_until
from tests.support.sites.spanned_nodes import COMPOSE, describe, each

pytestmark = pytest.mark.timeout(400)
SHARED = {"edge": {"external": True}, "own": {}}
PROXY = {"caddy": {"networks": ["edge"], "ports": ["8080:80"]}, "web": {"networks": ["edge"]}, "cron": {"networks": ["own"]}}
WIKI = {
    "wiki": {"networks": {"edge": {"aliases": ["pages.example.org"]}, "own": {}}, "container_name": "mediawiki"},
    "web": {"networks": ["edge"], "environment": {"WHO": "web-of-wiki"}},
    "vault": {"networks": ["own"]},
}
NAMES = ("wiki", "mediawiki", "pages.example.org", "wiki.edge")
# The lab has no agent, so this one notes a label that the node process sets.
OM = """#!/bin/sh
for word; do case $word in labels.*) printf %s "${word#*=}" >/root/label; esac; done
"""
DIVERT = """
import sys
from osvc_ha.host import Host
from osvc_ha.project.apply.diverting import copy_translations, replace_diversions, spell_diversion
old, to = sys.argv[1:]
replace_diversions("trial", Host(), [spell_diversion(old, to)] if to else [], *copy_translations(old, to, Host()))
"""


def await_guests(lab, *names):
    """Do what the agents do with n1's label."""

    def has_label():
        value = lab.attempt("n1", "cat /root/label")
        return all(f",{name}," in f"{value}," for name in names) and bool(value) == bool(names)

    wait_until("the label", has_label, 60, 0.1)
    lab.set_label("n1", LABEL, lab.sh("n1", "cat /root/label"))


def await_answer(lab, project, caller, host, who):
    wait_until(f"{host} for {caller}", lambda: lab.ask(project, caller, host) == who, 60, 0.1)


def ask_as_guest(lab, host):
    return lab.attempt("n1", f"docker exec mediawiki busybox timeout 3 wget -qO- http://{host}/ 2>/dev/null")


@pytest.fixture(scope="module")
def front(lab):
    """The proxy's project is imported, and the wiki still runs under Compose on n1."""
    each(lambda node: lab.sh(node, "echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables"), lab.nodes)
    lab.put("n1", "/usr/local/bin/om", OM)
    lab.sh("n1", "chmod +x /usr/local/bin/om; docker network create edge")
    lab.start_compose("wiki", describe(WIKI, SHARED))
    lab.deploy("front", describe(PROXY, SHARED))
    each(lab.run_node_process, lab.nodes)
    await_guests(lab, "mediawiki", "web")
    lab.start_all("front", {"caddy": "n2", "web": "n3", "cron": "n1"})
    return lab


def test_an_imported_container_reaches_one_under_compose_by_all_its_names(front):
    """From another node and from that one. Its own project's name comes first, and other networks stay apart."""
    for node in ("n1", "n2"):
        front.move("front", "caddy", node)
        for name in NAMES:
            await_answer(front, "front", "caddy", name, "wiki")
    assert [front.ask("front", "caddy", name) for name in ("web", "wiki-web-1", "vault")] == ["web", "web-of-wiki", ""]
    alias = front.inside("front", "caddy", "busybox grep -m1 mediawiki /etc/hosts").split()[0]
    assert front.ask("front", "caddy", alias) == "wiki" and front.ask("front", "cron", alias) == front.ask("front", "cron", "wiki") == ""


def test_a_container_under_compose_reaches_the_imported_ones(front):
    """Wherever they run, and after a restart of its stand-ins. A name that Compose has there stays Compose's."""
    wait_until("the stand-in", lambda: ask_as_guest(front, "caddy") == "caddy", 60, 0.1)
    assert [ask_as_guest(front, name) for name in ("front-web-1", "web", "cron")] == ["web", "web-of-wiki", ""]
    front.sh("n1", "docker restart $(docker ps -qf label=osvc_ha.stand_in)")
    wait_until("the stand-in", lambda: ask_as_guest(front, "caddy") == "caddy", 60, 0.1)


def test_a_diversion_catches_the_callers_of_published_ports_and_of_other_projects(front):
    """An update leads them to its twin in this way. `web` plays the twin of `caddy`, on the node of the callers."""
    front.move("front", "caddy", "n1")
    front.move("front", "web", "n1")
    fetch = f"curl -s --noproxy '*' -m 3 http://{front.machines.addresses['n1']}:8080/"
    for twin, who in ((front.find_address("front", "web"), "web"), ("", "caddy")):
        front.sh("n1", shlex.join([sys.executable, "-c", DIVERT, front.find_address("front", "caddy"), twin]))
        through_n3 = front.sh("n3", fetch.replace(front.machines.addresses["n1"], front.machines.addresses["n3"]))
        assert [front.sh("n1", fetch), front.sh("n2", fetch), through_n3, ask_as_guest(front, "caddy")] == [who] * 4
    front.move("front", "caddy", "n2")


def test_the_second_import_changes_no_address_for_a_running_proxy(front):
    """The wiki gets no call before its revision counts. Then both projects reach each other, on one node and across two."""
    front.declare("wiki", describe(WIKI, SHARED))
    version = front.results["wiki"].configs["wiki/svc/wiki"]["env"].pop(DIGEST)
    front.set_label("n1", "step", "held")
    each(lambda node: front.drive("start", "wiki", node), front.nodes)
    front.sh("n1", f"cd /root/wiki; {COMPOSE} stop")
    await_guests(front)
    front.start_all("wiki", {"wiki": "n3", "web": "n2", "vault": "n2"})
    await_answer(front, "front", "caddy", "wiki-web-1", "web-of-wiki")
    assert front.ask("front", "caddy", "wiki") == ""
    front.set_value("wiki/svc/wiki", DIGEST, version)
    for name in NAMES:
        await_answer(front, "front", "caddy", name, "wiki")
    assert [front.ask("wiki", "wiki", name) for name in ("caddy", "web", "front-web-1", "cron")] == ["caddy", "web-of-wiki", "web", ""]
    assert front.ask("wiki", "vault", "caddy") == front.ask("front", "caddy", "vault") == ""


def test_a_removed_project_leaves_no_stand_in(front):
    """So its network can be removed."""
    for name in ("wiki", "front"):
        front.purge(name)
    wait_until(
        "no stand-in", lambda: not front.sh("n1", "docker ps -aqf label=osvc_ha.stand_in; nft list tables | grep osvc; true"), 60, 0.2
    )
    front.sh("n1", f"cd /root/wiki; {COMPOSE} down; docker network rm edge")
