"""Where the agent's socket cannot be used: `om`, and an `om` that is missing, hangs or babbles."""

from __future__ import annotations

import itertools
import json
import logging
import socket
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from osvc_ha.agents import om as om_reading
from osvc_ha.agents import raw, rest
from osvc_ha.agents.feed import Feed
from osvc_ha.agents.push import push
from osvc_ha.agents.sockets import find_agent
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, ObserveError
from osvc_ha.planner.reconcile import Health
from osvc_ha.planner.types import Status

if TYPE_CHECKING:
    from conftest import Agent


@pytest.fixture
def om(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Where the shell looks for `om`; there is none yet."""
    directory = tmp_path / "bin"
    directory.mkdir()
    monkeypatch.setenv("PATH", f"{directory}:/usr/bin:/bin")
    return directory / "om"


def install(om: Path, body: str) -> None:
    """An `om` that does this."""
    om.write_text(f"#!/bin/sh\n{body}\n")
    om.chmod(0o755)


def of_2_1(om: Path, agent: Agent) -> None:
    """An `om` of agent 2.1, which refuses the words of 3."""
    (om.parent / "status").write_text(json.dumps(agent.status))
    (om.parent / "configs").write_text(json.dumps(agent.configs))
    install(om, f'case "$*" in "daemon status"*) cat {om.parent}/status;; *"print config"*) cat {om.parent}/configs;; *) exit 2;; esac')


def test_a_socket_that_fails_is_done_without(agent: Agent, host: Host, om: Path, caplog: pytest.LogCaptureFixture) -> None:
    """The same cluster arrives by `om`; the log says why, once, and says when the socket answers again."""
    expected = Feed(host).read()
    of_2_1(om, agent)
    agent.raw = b"nonsense\0"
    reader = Feed(host)
    with caplog.at_level(logging.INFO, "osvc_ha.feed"):
        assert reader.read() == expected
        assert reader.read() == expected
        agent.raw = b""
        assert reader.read() == expected
    assert [record.levelname for record in caplog.records] == ["WARNING", "INFO"]
    assert "reading with om instead" in caplog.text


def test_a_slow_daemon_is_asked_once_and_without_om(agent, host, om, monkeypatch):
    """Retries and om, from each follower and each check, would keep the node overloaded."""
    monkeypatch.setattr(raw, "READ_SECONDS", 0.3)
    of_2_1(om, agent)
    agent.silent = True
    with pytest.raises(ObserveError, match="timed out$"):
        Feed(host).read()
    assert host.wait(lambda: bool(agent.asked), 10.0, 0.01)
    assert agent.asked == [("daemon_status", "")]


def test_a_time_out_between_the_parts_of_an_answer_starts_no_om(agent, host, om, monkeypatch):
    """On an overloaded node the reader itself may get no CPU until its deadline is over."""
    of_2_1(om, agent)
    monkeypatch.setattr("osvc_ha.host.time", SimpleNamespace(monotonic=itertools.count(step=2 * raw.READ_SECONDS).__next__))
    with pytest.raises(ObserveError, match="0 bytes of the answer had arrived$"):
        Feed(host).read()


def test_a_follower_waits_for_its_daemon_without_om(agent, host, om):
    """A new reader still tries om: the socket may be left over from an agent that has moved."""
    reader, path = Feed(host), find_agent().socket
    expected = reader.read()
    of_2_1(om, agent)
    path.unlink()
    with socket.socket(socket.AF_UNIX) as left_over:
        left_over.bind(str(path))
    with pytest.raises(ObserveError, match="Connection refused$"):
        reader.read()
    reader = Feed(host)
    assert [reader.read(), reader.read()] == [expected, expected]


def test_configs_are_asked_of_om_only_when_they_changed(agent: Agent, host: Host, om: Path) -> None:
    """It costs half a second a call: with unchanged checksums, the configs are those of the last reading."""
    reader = Feed(host)
    expected = reader.read()
    of_2_1(om, agent)
    (om.parent / "configs").unlink()
    agent.raw = b"nonsense\0"
    assert reader.read() == expected


def test_the_next_process_asks_om_for_no_config_that_is_known(agent: Agent, host: Host, om: Path) -> None:
    """What was read by the socket serves the one that has to read by om, and the other way round."""
    expected = Feed(host).read()
    agent.raw = b"nonsense\0"
    agent.status["monitor"]["nodes"]["n1"]["services"]["config"]["fo"]["csum"] = "other"
    of_2_1(om, agent)
    # Of one object it prints the sections alone.
    (om.parent / "configs").write_text(json.dumps(agent.configs["fo"]))
    assert Feed(host).read() == expected
    agent.raw = b""
    agent.asked.clear()
    assert Feed(host).read() == expected
    assert agent.asked == [("daemon_status", "")]


@pytest.mark.parametrize(
    ("body", "words"),
    [
        ("", "om: not found"),
        ("sleep 30", "no answer within 0.3 s, killed"),
        ("echo hello", "not JSON"),
        ("exit 0", "om failed too"),
        ("echo '{}'", "missing"),
    ],
    ids=["missing", "hangs", "babbles", "says nothing", "says too little"],
)
def test_an_om_that_does_not_help_is_named_beside_the_socket(
    agent: Agent, host: Host, om: Path, monkeypatch: pytest.MonkeyPatch, body: str, words: str
) -> None:
    """Cannot tell, with what is wrong with both, and within the deadlines."""
    monkeypatch.setattr(om_reading, "SECONDS", 0.3)
    if body:
        install(om, body)
    agent.raw = b"nonsense\0"
    with pytest.raises(ObserveError) as caught:
        Feed(host).read()
    assert "agent 2.1 daemon_status: not JSON" in str(caught.value)
    assert words in str(caught.value)


def test_a_node_without_any_agent_stays_a_mistake(host: Host, om: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """No socket directory and no `om`: the operator is told of snapshots, with the exit code of a mistake."""
    monkeypatch.setenv("OSVC_ROOT_PATH", str(om.parent))
    with pytest.raises(ConfigError, match="use --snapshot FILE"):
        Feed(host).read()


def test_references_are_resolved_by_om_too(agent: Agent, host: Host, om: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Where the socket fails, the evaluated section comes from `om`."""
    monkeypatch.setattr(raw, "SECONDS", 0.3)
    agent.raw = b"nonsense\0"
    install(om, """case "$*" in *--eval*) echo '{"env": {"peers": ["n1", "n2"]}}';; *) exit 2;; esac""")
    assert Feed(host).evaluated("root/svc/fo", "env") == {"peers": "n1 n2"}


def test_an_error_of_om_is_not_taken_for_a_section_without_keywords(agent: Agent, host: Host, om: Path) -> None:
    """Agent 2.1 ends with 0 then. A command would go on with the default keywords."""
    agent.raw = b"nonsense\0"
    install(om, """echo '{"error": "container#1.image not found"}'""")
    with pytest.raises(ObserveError, match="image not found"):
        Feed(host).evaluated("root/svc/fo", "app#1")


@pytest.mark.parametrize(
    "ask",
    [lambda host: Feed(host).evaluated("root/svc/fo", "app#1"), lambda host: push(host, "root/svc/fo", {"app#1": Health(Status.DOWN)})],
    ids=["a section", "new checks"],
)
def test_om_is_not_started_while_agent_3_is_slow(agent, host, om, monkeypatch, ask):
    """Its om would repeat the work that waits in the daemon, and keep that daemon slow."""
    monkeypatch.setattr(rest, "READ_SECONDS", 0.2)
    monkeypatch.setattr(rest, "SECONDS", 0.2)
    monkeypatch.setattr(rest, "instance_resources", lambda *_: {"app#1": {"status": "up"}})
    install(om, f"touch {om.parent}/started")
    with socket.socket(socket.AF_UNIX) as stalled:
        stalled.bind(str(find_agent().socket.with_name("http.sock")))
        stalled.listen(16)
        with pytest.raises(ObserveError, match="timed out"):
            ask(host)
    assert not (om.parent / "started").exists()
