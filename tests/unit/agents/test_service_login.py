"""The login that is made for a service: one for all nodes, in files for their owner alone, and never lost while data depends on it."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from osvc_ha.agents import service_login
from osvc_ha.agents.sockets import AgentSocket
from osvc_ha.cluster.snapshot import cluster_from_snapshot, snapshot_of
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Completed
from osvc_ha.lab.testing import FakeHost
from osvc_ha.planner.errors import ConfigError, ObserveError
from osvc_ha.plugins.backups.password import provide_password

SERVICE, KEPT = "prod/svc/redis", "prod/sec/redis-osvc-ha"
OWN, PROXY = "/etc/osvc_ha/secrets/prod.redis/password", "/etc/osvc_ha/credentials/prod.redis"
SENTINEL = "/etc/osvc_ha/secrets/prod.redis/sentinel"
SOCKET = "/var/lib/opensvc/lsnr/lsnr.sock"
ENV = {
    "password_file": "/etc/osvc_ha/secrets/{namespace}.{name}/password",
    "sentinel_password_file": "/etc/osvc_ha/secrets/{namespace}.{name}/sentinel",
    "osvc.l4.auth": "/etc/osvc_ha/credentials/{namespace}.{name}",
}


class Agent:
    """What agent 2.1 on one node knows: the service, and the secrets that it keeps."""

    def __init__(self, env: dict[str, str], identity: str = "1") -> None:
        self.service = {"DEFAULT": {"id": identity}, "env": env}
        self.kept: dict[str, dict[str, str]] = {}

    def answer(self, text: str) -> str:
        """One question at its socket."""
        asked = json.loads(text.rstrip("\0"))
        return json.dumps(self._key(asked) if asked["action"] == "key" else self._config(asked["options"]["path"])) + "\0"

    def om(self, argv: Sequence[str], text: str) -> Completed:
        """Its command, as far as it is used."""
        _, path, word = argv
        if word == "create":
            self.kept.setdefault(path, {})
        elif word == "delete":
            del self.kept[path]
        return Completed(0, "", "")

    def _config(self, path: str) -> dict[str, Any]:
        return {"cluster": {"secret": "s3"}} if path == "cluster" else self.service

    def _key(self, asked: dict[str, Any]) -> dict[str, Any]:
        options = asked["options"]
        if options["path"] not in self.kept:
            return {"status": 1, "error": repr(options["path"])}
        keys = self.kept[options["path"]]
        if asked["method"] == "POST":
            keys[options["key"]] = options["data"]
        if options["key"] not in keys:
            return {"status": 1, "error": f"secret {options['path']} key {options['key']} does not exist or has no value"}
        return {"status": 0, "data": keys[options["key"]]}


TLS = {
    "tls": "true",
    "certs": "/etc/pki/{name}",
    "tls_cert": "{env.certs}.crt",
    "tls_key": "{env.certs}.key",
    "osvc.l4.check_cert": "/etc/osvc_ha/credentials/{namespace}.{name}.pem",
}


@pytest.fixture(autouse=True)
def door(monkeypatch: pytest.MonkeyPatch) -> None:
    """An agent 2.1 on this node."""
    monkeypatch.setattr(service_login, "find_agent", lambda: AgentSocket("2.1", Path(SOCKET)))


def node(agent: Agent) -> FakeHost:
    """A node with that agent."""
    return FakeHost(programs={"om": agent.om}, sockets={SOCKET: agent.answer})


def test_the_password_of_the_backups_outlives_a_rotation_and_a_purge() -> None:
    """Two nodes that have not heard of each other store the same one."""
    agent = Agent(ENV)
    host = node(agent)
    service_login.prepare(SERVICE, host)
    password = provide_password(host)
    assert password == provide_password(node(Agent(ENV))) != service_login.show(SERVICE, host)
    service_login.change(SERVICE, "rotated", host)
    service_login.release(SERVICE, host)
    assert agent.kept == {"osvc-ha/sec/backups": {"password": password}}


def test_nodes_that_start_at_once_make_one_password() -> None:
    """Neither has heard of the other's: both compute the same. Another service, and the same one made anew, get others."""
    hosts = [node(Agent(ENV)) for _ in range(3)]
    for host in hosts:
        service_login.prepare(SERVICE, host)
    [password] = {host.files[OWN] for host in hosts}
    assert len(password.strip()) >= 32
    later = node(Agent(ENV, identity="2"))
    service_login.prepare(SERVICE, later)
    assert later.files[OWN] != password


@pytest.mark.parametrize(
    ("change", "text"),
    [({}, "CERT\nKEY\n"), ({"tls": "false"}, None), ({"tls_key": ""}, None), ({"osvc.l4.check_cert": "/c/own.pem"}, None)],
)
def test_the_checks_of_a_service_with_tls_get_its_certificate(change: dict[str, str], text: str | None) -> None:
    """Certificate and key in one file, as HAProxy reads them; it goes with the login."""
    host = node(Agent({**ENV, **TLS, **change}))
    host.files.update({"/etc/pki/redis.crt": "CERT\n", "/etc/pki/redis.key": "KEY"})
    service_login.prepare(SERVICE, host)
    assert host.files.get(f"{PROXY}.pem") == text
    service_login.forget(SERVICE, host)
    assert sorted(host.files) == ["/etc/pki/redis.crt", "/etc/pki/redis.key"]


def test_each_reader_gets_its_file_and_nobody_else() -> None:
    """The servers' is the password alone, HAProxy's has a colon before it; none is on an argv."""
    host = node(Agent(ENV))
    told = service_login.prepare(SERVICE, host)
    password, other = host.files[OWN].strip(), host.files[SENTINEL].strip()
    assert password != other
    assert host.files == {
        OWN: f"{password}\n",
        SENTINEL: f"{other}\n",
        PROXY: f":{password}\n",
        f"{PROXY}.sentinel": f":{other}\n",
    }
    assert set(host.modes.values()) == {0o600}
    assert password not in f"{told} {host.ran}"
    assert service_login.show(SERVICE, host) == password
    assert service_login.prepare(SERVICE, host) == ()


def test_what_the_agents_keep_counts() -> None:
    """A password that somebody put there is taken, also in the place of the one before."""
    agent = Agent(ENV)
    host = node(agent)
    service_login.prepare(SERVICE, host)
    agent.kept[KEPT]["password"] = "my own"
    service_login.prepare(SERVICE, host)
    assert host.files[OWN] == "my own\n"


def test_an_open_file_is_closed() -> None:
    """A copy that others could read is written anew."""
    host = node(Agent(ENV))
    service_login.prepare(SERVICE, host)
    host.modes[OWN] = 0o644
    assert service_login.prepare(SERVICE, host) == (f"wrote {OWN}",)
    assert host.modes[OWN] == 0o600


def test_a_silent_agent_keeps_no_server_from_starting_again() -> None:
    """The copies of the last start do; without any, the start says why it cannot be."""
    host = node(Agent(ENV))
    service_login.prepare(SERVICE, host)
    before = dict(host.files)
    host.sockets.clear()
    assert "stay unchanged" in "".join(service_login.prepare(SERVICE, host))
    assert host.files == before
    host.files.clear()
    with pytest.raises(ObserveError):
        service_login.prepare(SERVICE, host)


def test_a_node_with_data_brings_the_password_back() -> None:
    """It was off while the service was purged elsewhere, or somebody deleted the object: its copy is kept anew."""
    agent = Agent(ENV)
    host = node(agent)
    agent.kept[KEPT] = {"password": "my own"}
    service_login.prepare(SERVICE, host)
    before = dict(agent.kept[KEPT])
    agent.kept.clear()
    service_login.prepare(SERVICE, host)
    assert agent.kept == {KEPT: before}
    assert before["password"] == "my own"


def test_a_purge_leaves_nothing_and_one_instance_less_leaves_the_others_theirs() -> None:
    """The object goes with the last instance."""
    agent = Agent(ENV)
    host, other = node(agent), node(agent)
    for one in (host, other):
        service_login.prepare(SERVICE, one)
    service_login.forget(SERVICE, host)
    assert (host.files, list(agent.kept)) == ({}, [KEPT])
    for _ in range(2):
        service_login.forget(SERVICE, other)
        service_login.release(SERVICE, other)
    assert (other.files, agent.kept) == ({}, {})


@pytest.mark.parametrize(
    ("others", "last"),
    [
        ({}, True),
        ({"n2": "unprovisioning", "n3": "wait non-leader"}, True),
        ({"n2": "deleting", "n3": "idle"}, False),
        ({"n2": "purge failed"}, False),
    ],
)
def test_a_stopped_instance_keeps_the_password(others: dict[str, str], last: bool) -> None:
    """Its data are there, and open with nothing else; only a purge of all of them takes it away."""
    instances = {node: Instance(node, "down", state=state) for node, state in {"n1": "unprovisioning", **others}.items()}
    nodes = {name: Node(name, True) for name in ("n1", "n2", "n3")}
    cluster = Cluster("", "", "n1", nodes, {SERVICE: Object(SERVICE, tuple(nodes), instances)})
    assert cluster.is_last(SERVICE) is last


@pytest.mark.parametrize(("lost", "removing", "last"), [("n2", False, False), ("n2", True, True), ("n3", False, True)])
def test_a_lost_node_keeps_the_password_unless_the_whole_service_goes(lost, removing, last):
    """The agents drop the instance of a lost node. A node outside the scope has no data."""
    nodes = {name: Node(name, name != lost) for name in ("n1", "n2", "n3")}
    service = Object(SERVICE, ("n1", "n2"), {"n1": Instance("n1", "down", state="unprovisioning", removing=removing)})
    cluster = Cluster("", "", "n1", nodes, {SERVICE: service})
    assert cluster.is_last(SERVICE) is last
    assert cluster_from_snapshot(snapshot_of(cluster)).is_last(SERVICE) is last


def test_no_password_has_to_be_said_aloud() -> None:
    """An empty password_file alone refuses the start; a file of the user's own has nothing made for it."""
    with pytest.raises(ConfigError, match="allow_no_password=true"):
        service_login.prepare(SERVICE, node(Agent({"password_file": ""})))
    for env, allowed in (({"password_file": ""}, True), ({"password_file": "/etc/redis.password"}, False)):
        agent = Agent(env)
        host = node(agent)
        assert service_login.prepare(SERVICE, host, allowed) == ()
        assert (host.files, agent.kept) == ({}, {})
    with pytest.raises(ConfigError, match="has no generated password"):
        service_login.show(SERVICE, host)


def test_a_node_that_adds_a_key_does_not_erase_the_key_of_another_node() -> None:
    """Its agent shows the password already, but its own copy lacks it. That copy will replace the others."""
    own, peer = Agent(ENV), Agent(ENV)
    own.kept[KEPT], peer.kept[KEPT] = {}, {"password": "from-the-peer"}
    host = FakeHost(sockets={SOCKET: lambda text: (own if '"POST"' in text else peer).answer(text)})
    service_login.prepare(SERVICE, host)
    assert own.kept[KEPT] == {"password": "from-the-peer", "sentinel": host.files[SENTINEL].strip()}
