"""What `init` and the commands for nodes do with the servers that they find, and which mesh they give them."""

from dataclasses import replace

import pytest

from osvc_ha.admin.setup.addresses import Network, choose_mesh, drop_member, set_stage
from osvc_ha.admin.setup.newcomers import list_missing
from osvc_ha.admin.setup.plan import Wish, describe_plan, list_unnamed, make_plan, merge_warnings
from osvc_ha.admin.setup.software import PACKAGES, Needs, find_needs
from osvc_ha.admin.setup.survey import Survey, parse_survey
from osvc_ha.admin.setup.trust import Login, render_authorized_keys
from osvc_ha.cluster.mesh import Stage, render_hosts
from osvc_ha.planner.errors import HaError

VERSION = "0.2.20270109120000+gabcdef0"
INIT = Wish(VERSION)
ABC = ("a", "b", "c")


def bare(name, **more):
    return replace(Survey(f"root@{name}", name, f"id-{name}", "debian 13", "x86_64", host_keys=(f"key-{name}",)), **more)


def node(name, **more):
    software = {"packages": dict.fromkeys(PACKAGES.split(), "1"), "has_docker": True, "has_compose": True, "agent": "3", "version": VERSION}
    return bare(name, **{**software, "cluster_id": "ours", "members": ABC, **more})


def network(name, **more):
    return replace(Network(f"wg-{name}", f"8.8.8.{ord(name)}"), **more)


def choose(plan, reached_at=None, **networks):
    return choose_mesh(plan, {name: networks.get(name) or network(name) for name in plan.staying}, reached_at or {})


MESH = set_stage(choose(make_plan([*map(bare, ABC)], {}, INIT)), Stage.CLOSED)
A, B, C = (node(name, mesh=MESH) for name in ABC)


@pytest.mark.parametrize(
    ("third", "words"),
    [
        (bare("c", machine_id="id-a"), "root@a and root@c have the same machine id; unless they are one server, run on root@c: rm -f"),
        (bare("c", host_keys=("key-b",)), "the same ssh host key"),
        (replace(bare("c"), name="a"), "the same host name a"),
        (replace(bare("c"), name="localhost.localdomain"), "cannot be a node's"),
        (bare("c", architecture="aarch64"), "root@c: is aarch64, and root@a is x86_64"),
        (bare("c", system="fedora 44"), "has fedora 44; install one of Debian 12, Debian 13, Ubuntu 24.04"),
        (bare("c", has_systemd=False), "without systemd"),
        (bare("c", system="debian 12"), "root@c: has Debian 12, and root@a has Debian 13, whose etcd admits no older member"),
        (bare("c", agent="2.1"), "has agent 2.1"),
        (bare("c", version="0.2.20280101000000+g1234567"), "newer than this machine's"),
        (bare("c", listeners={"tcp/10000": "miniserv.pl"}), "has miniserv.pl on TCP port 10000"),
        (bare("c", listeners={"udp/1239": ""}), "has a program on UDP port 1239"),
        (node("c", members=("c", "x", "y")), "root@c: belongs to another cluster, with x y"),
    ],
)
def test_a_server_that_would_harm_the_cluster_is_refused(third, words):
    """Before anything is installed, with its name and the remedy."""
    servers = [bare("a"), bare("b"), third]
    with pytest.raises(HaError, match=words):
        list_unnamed(servers, INIT)
        make_plan(servers, {}, INIT)


@pytest.mark.parametrize(
    ("servers", "silent", "wish", "words"),
    [
        ([bare("a"), bare("b")], {}, INIT, "a cluster of 2 would stop"),
        ([A, B, C, node("x", cluster_id="theirs", members=("x", "y"))], {}, INIT, "root@x: belongs to another cluster than root@a"),
        ([A, B, C, node("d", members=(*ABC, "d"))], {}, INIT, "root@d: has this cluster's data, and d is none of its nodes"),
        ([A, B], {"c": "timed out"}, INIT, r"c: is a node of this cluster, and does not answer \(timed out\)"),
        ([A, B, C], {}, Wish(VERSION, leaving=("c",)), "add a server first"),
        ([A, B, C], {}, Wish(VERSION, leaving=("z",)), "z: is no node of this cluster, which has a b c"),
        ([bare("a"), bare("d")], {}, Wish(VERSION, adds=True), "root@a: is in no cluster"),
        ([A, B, C], {}, Wish(VERSION, port=4000), "has a mesh on port 1239"),
    ],
)
def test_a_change_that_would_harm_the_cluster_is_refused(servers, silent, wish, words):
    """With the reason."""
    with pytest.raises(HaError, match=words):
        make_plan(servers, silent, wish)


def test_a_repeated_init_has_nothing_to_install_and_keeps_the_mesh():
    """In whatever order the nodes are named."""
    plan = make_plan([C, A, B], {}, INIT)
    assert describe_plan(plan) == [] and plan.find_needs("a") == Needs() and choose(plan) == MESH


def test_a_dead_node_is_replaced_by_one_with_a_new_address():
    """The old address leads nowhere from then on. A newer distribution may join."""
    old = [replace(one, system="debian 12") for one in (A, B)]
    plan = make_plan([*old, bare("d")], {"c": "down"}, Wish(VERSION, ("c",), True, "root@d"))
    mesh = choose(plan)
    assert (plan.joining, plan.leaving) == (["d"], {"c": None})
    assert (mesh.members["d"].address, mesh.former, mesh.stage) == ("10.213.0.4", {"c": "10.213.0.3"}, Stage.CLOSED)
    assert mesh.serial > MESH.serial and drop_member(mesh, "d").former == {"c": "10.213.0.3", "d": "10.213.0.4"}


@pytest.mark.parametrize("wish", [INIT, Wish(VERSION, ("c",), True, "root@c")])
def test_a_reinstalled_node_keeps_its_address_and_gets_a_new_key(wish):
    """By `init` and by `replace-node`."""
    plan = make_plan([bare("c"), A, B], {"c": "refused"}, wish)
    member = choose(plan, c=network("c", key="new")).members["c"]
    assert (plan.first.name, plan.joining, plan.leaving, member.address, member.key) == ("a", ["c"], {}, "10.213.0.3", "new")


def test_the_endpoint_follows_the_public_address():
    """Behind a NAT it is the one of our connection, and stays when another node is our way there."""
    plan = make_plan([A, B, C], {}, INIT)
    hidden = {name: network(name, outward="192.168.1.5") for name in "bc"}
    mesh = choose(plan, {"b": "9.9.9.2", "c": "10.213.0.3"}, a=network("a", outward="9.9.9.1"), **hidden)
    assert [member.endpoint for member in mesh.members.values()] == ["9.9.9.1", "9.9.9.2", MESH.members["c"].endpoint]
    assert [member.address for member in mesh.members.values()] == [member.address for member in MESH.members.values()]


def test_a_cluster_that_exists_keeps_its_addresses_and_its_vpn():
    """The stores' members know each other by them."""
    plan = make_plan([*map(node, ABC)], {}, INIT)
    public = {name: network(name, address=f"8.8.8.{ord(name)}", resolved=f"8.8.8.{ord(name)}") for name in ABC}
    assert [(one.address, one.endpoint) for one in choose(plan, **public).members.values()] == [(f"8.8.8.{n}",) * 2 for n in (97, 98, 99)]
    own = {name: f"100.64.0.{ord(name)}" for name in ABC}
    mesh = choose(plan, **{name: network(name, address=at, resolved=at, vpns=("ts0",), interfaces={"ts0": at}) for name, at in own.items()})
    assert (mesh.vpn, {name: member.address for name, member in mesh.members.items()}) == ("ts0", own)


def test_the_mesh_avoids_the_servers_own_networks():
    """Also a provider's route for all of 10.0.0.0/8."""
    plan = make_plan([*map(bare, ABC)], {}, INIT)
    assert choose(plan, b=network("b", routes=("10.213.0.128/25",))).subnet == "10.213.1.0/24"
    assert choose(plan, b=network("b", routes=("10.0.0.0/8",))).subnet == "198.19.0.0/24"


def test_a_servers_own_docker_and_servers_stay_as_they_are():
    """Docker's vendor's packages conflict with Debian's, and the user's HAProxy has to keep running."""
    needs = find_needs(bare("a", has_docker=True, packages={"docker-ce": "29", "haproxy": "3"}), VERSION)
    assert [name for name in needs.packages if "docker" in name] == [] and needs.fetches_compose
    assert "haproxy" not in needs.units and {"redis-server", "opensvc-server"} <= set(needs.units)


def test_a_survey_that_was_cut_short_is_no_bare_server():
    """A forced command prints its own words."""
    with pytest.raises(HaError, match="root@a: its login has run no shell script"):
        parse_survey("root@a", 'Please login as the user "debian"\n@@name\na\n')


def test_the_nodes_names_replace_only_their_own_entries():
    """A second run changes nothing, and a former node's line goes."""
    before = "127.0.0.1 localhost\n127.0.1.1\tA.example.org A # mine\n\n# note\n8.8.8.98 b\n10.213.0.9 z # osvc_ha\n"
    addresses = {"a": "10.213.0.1", "b": "10.213.0.2"}
    after = render_hosts(before, addresses)
    assert after == "127.0.0.1 localhost\n127.0.1.1 A.example.org # mine\n\n# note\n10.213.0.1 a # osvc_ha\n10.213.0.2 b # osvc_ha\n"
    assert render_hosts(after, addresses) == after


def test_no_key_of_a_former_node_stays_and_each_of_a_person_does():
    """Also one that the agent has added. A node's key works only from its address."""
    people = "ssh-ed25519 MINE me@laptop\n# a note\n"
    before = f'{people}ssh-rsa OLD opensvc@c sshkey=opensvc 2026\nssh-rsa KEYA root@a\nfrom="10.213.0.9" ssh-ed25519 Z osvc_ha:z\n'
    after = render_authorized_keys(before, {"a": Login("10.213.0.1", 22, "ssh-rsa KEYA", ())}, ["c"])
    assert after == f'{people}from="10.213.0.1" ssh-rsa KEYA osvc_ha:a\n'


def test_a_new_node_is_awaited_for_its_own_data_alone():
    """A service that was lost with its node does not hold the command up."""
    lost = {"path": "shop/svc/cron", "node": "", "why": "runs on no node"}
    status = {"reasons": [lost], "stores": [], "services": {"db": {"scope": ["a", "b", "d"]}}, "states": {"db": "serving"}}
    assert list_missing(status, ["d"]) == []
    status["reasons"].append({"path": "shop/svc/web", "node": "a", "why": "the copy on d is not current."})
    status["stores"].append({"service": "db", "in_sync": 2})
    status["revisions"] = {"shop": {"left": ["d: it fetches images"]}}
    assert [line.partition(":")[0] for line in list_missing(status, ["d"])] == ["shop/svc/web", "db", "shop"]


@pytest.mark.parametrize(
    ("system", "kernel", "modules"),
    [
        ("ubuntu 24.04", "6.8.0-51-generic", ("linux-modules-extra-6.8.0-51-generic", "linux-image-extra-virtual")),
        ("ubuntu 24.04", "6.8.0-1021-aws", ("linux-modules-extra-6.8.0-1021-aws", "linux-modules-extra-aws")),
        ("ubuntu 24.04", "", ()),
        ("ubuntu 24.04", "6.6.0-of-the-provider", ()),
        ("debian 13", "6.8.0-51-generic", ()),
    ],
)
def test_ubuntu_gets_drbd_for_its_kernel_and_for_later_ones(system, kernel, modules):
    """A provider's own kernel has no such package."""
    assert find_needs(bare("a", system=system, kernel_without_drbd=kernel), VERSION).modules == modules


def test_a_warning_of_several_nodes_is_shown_once():
    """Servers of one provider have the same troubles."""
    found = [("c", "open files: refused"), ("a", "open files: refused"), ("a", "clock: behind")]
    assert merge_warnings(found) == ["! a, c: open files: refused", "! a: clock: behind"]
