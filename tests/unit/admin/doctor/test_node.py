"""What the doctor sees of services and of this machine: values that nothing uses, this node's name, Podman."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest

from osvc_ha.admin.doctor import node, parsing
from osvc_ha.admin.doctor.unused import find_unused_values
from osvc_ha.admin.doctor.used import Used
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Completed, Host
from osvc_ha.lab.testing import FakeHost
from osvc_ha.machine.engine.programs import does_podman_print_lists
from tests.support.nodes import containers

TREE = Path(__file__).parents[4]
COMMAND = "/usr/share/osvc-ha/bin/osvc-ha resource redis start"


def cluster_of(config: dict[str, dict[str, str]], avail: str = "up") -> Cluster:
    """One node with one service."""
    found = Object("prod/svc/cache", ("n1",), {"n1": Instance("n1", avail)}, config=config)
    return Cluster("1", "c", "n1", {"n1": Node("n1", True, labels={"osvc_ha_address": "127.0.1.79"})}, {found.path: found})


def test_a_misspelt_value_is_named_with_the_right_one() -> None:
    """`--env prot=6380` is accepted by both agents, and does nothing."""
    config = {
        "app#1": {"start": COMMAND, "environment": "OSVC_HA_PORT={env.port}"},
        # Agent 2.1 keeps the comments of a section as `comment`.
        "env": {"port": "6379", "prot": "6380", "osvc.l4.port": "1", "comment": "The port."},
    }
    assert find_unused_values(cluster_of(config)) == ("prod/svc/cache: prot=6380 in its [env] is not used; did you mean port?",)
    config["env"].update({"prot": "{env.port}", "my_password": "hunter2"})
    assert "hunter2" not in " ".join(find_unused_values(cluster_of(config)))


@pytest.mark.parametrize(
    "template", sorted((TREE / "service_templates").glob("[23]*/*.conf")), ids=lambda path: f"{path.parent.name}/{path.stem}"
)
def test_the_templates_have_no_value_that_nothing_uses(template: Path) -> None:
    """So whatever is reported is the user's own."""
    from configparser import RawConfigParser

    parser = RawConfigParser(default_section="", strict=False, delimiters=("=",), inline_comment_prefixes=None)
    parser.optionxform = str  # type: ignore[assignment,method-assign]
    parser.read_string(template.read_text())
    assert find_unused_values(cluster_of({name: dict(parser.items(name)) for name in parser.sections()})) == ()


@pytest.mark.parametrize(
    ("hosts", "line", "fixed"),
    [
        (
            "127.0.0.1 localhost\n127.0.1.1\tn1.example.com n1  # by the installer\n",
            "127.0.1.1 n1.example.com n1",
            "10.0.0.5 n1.example.com n1",
        ),
        ("127.0.0.1 localhost N1\n::1 localhost\n", "127.0.0.1 localhost N1", "127.0.0.1 localhost\n10.0.0.5 N1\n::1 localhost\n"),
        ("10.0.0.5 n1\n127.0.1.1 n1\n", "", ""),
        ("127.0.0.1 localhost\n#127.0.1.1 n1\n", "", ""),
    ],
)
def test_the_line_that_hides_this_node_is_named(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, hosts: str, line: str, fixed: str) -> None:
    """And the command that is offered changes that line, and no other."""
    monkeypatch.setattr(node, "local_name", lambda: "n1")
    file = tmp_path / "hosts"
    file.write_text(hosts)
    monkeypatch.setattr(node, "HOSTS", file)
    found, fix = node.find_loopback_name(Host(), "10.0.0.5") or ("", "")
    assert found == line
    if fix:
        subprocess.run(["sh", "-c", fix], check=True)
        assert fixed in file.read_text() and "127.0.0.1 localhost" in file.read_text() and "127.0.1.1" not in file.read_text()


def test_podman_is_asked_for_nothing_that_exists() -> None:
    """One before 4.4 prints an empty list where Docker, and later ones, print nothing."""
    assert does_podman_print_lists(FakeHost(programs={"podman": Completed(125, "[]\n", "no such container")}))
    assert not does_podman_print_lists(FakeHost(programs={"podman": Completed(125, "\n", "no such container")}))
    assert not does_podman_print_lists(FakeHost())


def test_the_pages_wrapper_has_podman_print_an_object(tmp_path: Path) -> None:
    """Wherever the format stands: agent 3 puts options of its own before the command. Other words stay as they are."""
    script = containers.wrapper().replace(containers.NO_SLICE_AT, "printf '%s\\n'")
    (tmp_path / "podman").write_text(script)
    words = ("--cni-config-dir", "/x", "container", "inspect", "--format", "{{json .}}", "", "a  b")
    done = subprocess.run(["sh", str(tmp_path / "podman"), *words], capture_output=True, text=True, check=True, timeout=10)
    assert done.stdout.split("\n")[:-1] == [*words[:5], "{{.|json}}", *words[6:]]


def test_a_port_of_ours_that_a_unit_holds_is_known(monkeypatch: pytest.MonkeyPatch) -> None:
    """By the keywords of the services here; the usual ports while there is none; not where a container has the server."""
    asked: list[int] = []

    monkeypatch.setattr(node, "holder", lambda port, host: asked.append(port))
    node.find_taken_ports(Used({}), Host())
    assert asked == [2379, 27017, 5432, 8008, 6432, 5432, 6379, 26379]
    asked.clear()
    services = {"redis": {"a": ({"port": "7000", "sentinel_port": "7001", "launch": "true"}, {"port": "8000", "launch": "false"})}}
    node.find_taken_ports(Used({}, services=services), Host())
    assert asked == [2379, 27017, 5432, 8008, 6432, 5432, 7000, 7001]


def test_what_is_stopped_on_purpose_is_known() -> None:
    """A follower is missed only where its service runs."""
    config = {"app#1": {"start": "/usr/share/osvc-ha/bin/osvc-ha resource follow start"}}
    for avail, idle in (("up", False), ("warn", False), ("down", True)):
        cluster = cluster_of(config, avail)
        assert parsing.make_agent_facts(cluster, {}, discover(cluster, ()), ()).idle is idle


def test_podman_counts_where_it_is_used() -> None:
    """The templates have a container that a value of [env] switches off."""
    for processes, used in (("true", ()), ("false", ("prod/svc/cache",))):
        config = {"container#1": {"type": "podman", "disable": "{env.processes}"}, "env": {"processes": processes}}
        cluster = cluster_of(config)
        assert parsing.make_agent_facts(cluster, {}, discover(cluster, ()), ()).podman == used


def test_both_agents_tell_which_arbitrators_have_a_vote() -> None:
    """Which the configuration does not: 2.1 leaves out one without a secret."""
    samples = TREE / "tests/unit/cluster/samples"
    old, new = (json.loads((samples / name).read_text()) for name in ("v2_failover.json", "opensvc3/settled.json"))
    old["monitor"]["nodes"]["n1"]["arbitrators"] = {"arbitrator#a": {"name": "x", "status": "down"}}
    cluster = cluster_of({})
    facts = parsing.make_agent_facts(cluster, {}, discover(cluster, ()), ())
    assert parsing.add_status_of_v2(facts, old, parsing.NodeFacts()).nodes["n1"].votes == {"a": "down"}
    new["cluster"]["node"]["n1"]["status"]["arbitrators"] = {"a": {"url": "x", "status": "up", "weight": 1}}
    assert parsing.add_status_of_v3(facts, new, {}).nodes["n1"].votes == {"a": "up"}
