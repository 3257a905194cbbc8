"""Passwords, ACL users and TLS, from the first configuration to a handover."""

import dataclasses
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.planner.types import Status, Verb
from osvc_ha.plugins.sentinel.authority import find_named_master
from osvc_ha.plugins.sentinel.connections import Peer, links
from osvc_ha.plugins.sentinel.groups import read_answers, view_of
from osvc_ha.systems.redis.groups import list_groups
from osvc_ha.systems.redis.state.replies import parse_pairs

AWKWARD = "p\\w#1!$%"


def handed_over(group):
    """Start, stop the master, and look from n2."""
    group.start_fast()
    group.awake()
    group.leaving = {"n1"}
    group.reconcile("n1", Verb.STOP)
    group.placed.discard("n1")
    group.eventually(lambda: group.status("n2").status is Status.UP)
    return group.master() in ("n2", "n3")


def test_a_group_with_passwords_and_users(make_group, tmp_path):
    """Servers and Sentinels ask for a user and an awkward password: everything works, and no file is readable by others."""
    secret = tmp_path / "secret"
    secret.write_text(AWKWARD + "\n")
    secret.chmod(0o600)
    login = {"username": "ha", "password_file": str(secret), "sentinel_username": "watch", "sentinel_password_file": str(secret)}
    group = make_group(**login)
    assert handed_over(group)
    assert "NOAUTH" in str(group.server("n2", "GET", "x"))
    assert (group.directory / "n2" / "server" / "redis.conf").stat().st_mode & 0o077 == 0
    assert all(AWKWARD not in str(step) for step in group.plan("n1", Verb.START))


def test_a_group_with_a_plain_password(make_group, tmp_path):
    """The old way, one password and no user, works too."""
    secret = tmp_path / "secret"
    secret.write_text("old-way")
    secret.chmod(0o600)
    assert handed_over(make_group(password_file=str(secret)))


def test_a_new_password_reaches_replicas_and_sentinels(make_group, tmp_path):
    """Changed on the servers, then in the file: FOLLOW tells every Sentinel, and a move and back works."""
    secret = tmp_path / "secret"
    secret.write_text("old-one")
    secret.chmod(0o600)
    group = make_group(password_file=str(secret))
    group.start_fast()
    for node in group.nodes:
        links().ask({Peer(group.addresses[node], group.port, "", "old-one"): [("CONFIG", "SET", "requirepass", "new-one")]}, 2)
    links().close()
    secret.write_text("new-one")
    told = [(step.do, step.on) for step in group.reconcile("n1", Verb.FOLLOW).steps]
    assert sorted(told) == sorted(("set-login", node) for node in group.nodes * 2)
    assert group.plan("n1", Verb.FOLLOW) == ()
    group.awake()
    # They read a master's replicas every ten seconds, and have lost sight of them by the change.
    group.eventually(lambda: group.status("n1").status is Status.UP)
    group.leaving = {"n1"}
    group.reconcile("n1", Verb.STOP)
    group.leaving = set()
    group.reconcile("n1", Verb.START)
    assert group.master() in ("n2", "n3")


def test_a_new_password_of_the_sentinels_reaches_their_peers(make_group, tmp_path):
    """Changed on each Sentinel, then in the file: FOLLOW has them log in to each other with it, also after a restart."""
    secret = tmp_path / "secret"
    secret.write_text("old-one")
    secret.chmod(0o600)
    group = make_group(sentinel_password_file=str(secret))
    group.start_fast()
    for node in group.nodes:
        change = ("ACL", "SETUSER", "default", "resetpass", ">new-one")
        assert links().ask({Peer(group.addresses[node], group.sentinel_port, "", "old-one"): [change]}, 2)
    links().close()
    assert group.status("n1").status is not Status.UP, "osvc_ha has the old one"
    secret.write_text("new-one")
    told = [(step.do, step.on) for step in group.reconcile("n1", Verb.FOLLOW).steps]
    assert sorted(told) == sorted(("set-login", node) for node in group.nodes)
    assert group.plan("n1", Verb.FOLLOW) == ()
    group.awake()
    group.leaving = {"n2"}
    group.reconcile("n2", Verb.STOP)
    group.leaving = set()
    group.reconcile("n2", Verb.START)
    group.eventually(lambda: group.status("n1").status is Status.UP)


UNUSABLE = (("", "is empty"), ("one\ntwo\n", "holds 2 lines"), ("a b", "a space or a quote"), ('a"b', "a quote"))


@pytest.mark.parametrize(("text", "words"), UNUSABLE)
def test_a_password_that_cannot_be_used_starts_nothing(make_group, tmp_path, text, words):
    """Refused with the keyword and the file, before anything runs or is written; the status is down, and a stop has nothing to do."""
    secret = tmp_path / "secret"
    secret.write_text(text)
    secret.chmod(0o600)
    group = make_group(1, sentinel_password_file=str(secret))
    with pytest.raises(UnsafePlan, match=f"sentinel_password_file={secret}: .*{words}"):
        group.start()
    health = group.status("n1")
    assert health.status is Status.DOWN and words in health.lines[0]
    assert group.reconcile("n1", Verb.STOP).steps == ()
    assert not group.directory.exists()


def test_a_password_file_that_vanishes_hides_no_running_server(make_group, tmp_path):
    """Cannot tell is not down: the status is undef, and names the file."""
    secret = tmp_path / "secret"
    secret.write_text("plain")
    secret.chmod(0o600)
    group = make_group(1, password_file=str(secret), min_replicas_to_write="0")
    group.start()
    secret.unlink()
    links().close()
    health = group.status("n1")
    assert health.status is Status.UNDEF and f"password_file={secret}: no such file" in health.lines[0]


@pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl makes the test's certificates")
def test_a_group_that_speaks_tls_only(make_group, tmp_path):
    """With tls=true every connection is encrypted, and a handover works."""
    for command in (
        "req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.crt -days 2 -subj /CN=ca",
        "req -newkey rsa:2048 -nodes -keyout node.key -out node.csr -subj /CN=node",
        "x509 -req -in node.csr -CA ca.crt -CAkey ca.key -CAcreateserial -out node.crt -days 2",
    ):
        subprocess.run(["openssl", *command.split()], cwd=tmp_path, check=True, capture_output=True)
    files = {f"tls_{name}": str(tmp_path / file) for name, file in (("ca", "ca.crt"), ("cert", "node.crt"), ("key", "node.key"))}
    group = make_group(tls="true", **files)
    try:
        group.start()
    except ApplyError as error:
        if re.search("tls-port|TLS support", str(error)):
            pytest.skip(f"{group.config('n1').redis_server} was built without TLS")
        raise
    assert group.look().masters() == ("n1",)
    assert group.status("n2").status is Status.UP
    assert asked_as_a_page_does(group, tmp_path) == "n1"
    group.awake()
    group.leaving = {"n1"}
    group.reconcile("n1", Verb.STOP)
    assert group.master() in ("n2", "n3")


def asked_as_a_page_does(group, folder):
    """The master as `osvc-ha status` finds it, from the service's config alone."""
    labels = {"osvc.l4.enable": "true", "osvc.l4.port": "16379", "osvc.l4.target_port": str(group.port), "osvc.l4.check": "redis"}
    env = {**labels, "osvc.l4.group": "grp", "osvc.l4.sentinel_port": str(group.sentinel_port)}
    cluster = group.cluster("n1")
    service = cluster.objects[group.path]
    section = {"type": "haredis", "port": str(group.port), "sentinel_port": str(group.sentinel_port), **group.keywords}
    known = dataclasses.replace(service, config={"app#1member": section, "env": env})
    cluster = dataclasses.replace(cluster, objects={group.path: known})
    (found,) = list_groups(cluster, lambda path, rid: known.config[rid], folder, group.host)
    return find_named_master(view_of(found, read_answers(links(), found, 2)))


def needed(what):
    """The rights that the page names for a user, as words of ACL SETUSER."""
    page = (Path(__file__).parents[3] / "docs" / "systems" / "redis.md").read_text()
    return re.search(rf"ACL SETUSER {what} reset on >PASSWORD (.*)", page)[1].split()


def test_the_documented_rights_are_enough_and_a_missing_one_is_named(make_group, tmp_path):
    """With these and no others a member starts, hands over and comes back; without one of them the status says which."""
    secret = tmp_path / "secret"
    secret.write_text("of-both")
    secret.chmod(0o600)
    login = {"username": "ha", "password_file": str(secret), "sentinel_username": "watch", "sentinel_password_file": str(secret)}
    group = make_group(**login)
    group.start_fast()
    servers = {node: Peer(at, group.port, "default", "of-both") for node, at in group.addresses.items()}
    sentinels = {node: Peer(at, group.sentinel_port, "default", "of-both") for node, at in group.addresses.items()}
    for peers, user in ((servers, "ha"), (sentinels, "watch")):
        answers = links().ask({peer: [("ACL", "SETUSER", user, "reset", "on", ">of-both", *needed(user))] for peer in peers.values()}, 2)
        assert list(answers.values()) == [["OK"]] * 3
    group.awake()
    group.leaving = {"n1"}
    group.reconcile("n1", Verb.STOP)
    group.leaving = set()
    group.reconcile("n1", Verb.START)
    group.eventually(lambda: {group.status(node).status for node in group.nodes} == {Status.UP})
    denied = {reason["username"]: reason for node in ("n2", "n3") for reason in refused(servers[node])}
    assert denied == {}
    links().ask({servers["n2"]: [("ACL", "SETUSER", "ha", "-config|get")]}, 2)
    health = group.status("n2")
    assert health.status is Status.UNDEF
    assert "config|get" in health.lines[0] and "ACL SETUSER" in health.lines[0] and "password_file" not in health.lines[0]


def refused(peer):
    """What ACL LOG has."""
    return [parse_pairs(entry) for entry in links().ask({peer: [("ACL", "LOG")]}, 2)[peer][0]]
