"""When the thaw needs `om`, and how long it waits for a peer. tests/agents/boot has the thaws themselves."""

import json
import os
from pathlib import Path

import pytest

from osvc_ha.agents import thaw
from osvc_ha.agents.om import Om
from osvc_ha.agents.thaw import Agent, Thaw
from osvc_ha.planner.errors import ObserveError


def slow_om():
    raise ObserveError("om: no answer")


def test_a_returning_heartbeat_starts_no_om(agent, host):
    """An overloaded node misses heartbeats, and om would add to the load at each return."""
    said = []
    assert Thaw(slow_om, host, said.append).run(30.0) == ""
    assert said == []


def test_a_slow_om_at_boot_is_tried_again(agent, host):
    """The hook may never run again, and the node would stay frozen."""
    monitor, said = agent.status["monitor"]["nodes"]["n1"]["monitor"], []
    monitor["status"] = "rejoin"
    tries = iter((slow_om, lambda: monitor.update(status="idle")))
    assert Thaw(lambda: next(tries)(), host, said.append).run(30.0) == ""
    assert said == ["this node stays frozen: om: no answer"]


@pytest.mark.parametrize(("patience", "stays_frozen"), [(60.0, True), (0.5, False)])
def test_a_peer_that_never_starts_its_service_is_waited_for_only_so_long(agent, host, tmp_path, monkeypatch, patience, stays_frozen):
    """n3 is missing, n2 is about to start a service for ever, and the agent has frozen n1."""
    nodes = agent.status["monitor"]["nodes"]
    agent.status["hb#1.rx"]["peers"]["n3"]["beating"] = False
    del nodes["n3"]
    for node in nodes.values():
        node["gen"] = {"n1": 1, "n2": 1}
    nodes["n2"]["services"]["status"]["fo"]["monitor"]["status"] = "ready"
    flag = Path(os.environ["OSVC_ROOT_PATH"], "var/node/frozen")
    flag.parent.mkdir()
    flag.touch()
    nodes["n1"]["monitor"]["status_updated"] = flag.stat().st_mtime
    om = tmp_path / "om"
    om.write_text(f"#!/bin/sh\ncase $2 in thaw) rm {flag} ;; status) echo '{json.dumps(agent.status)}' ;; esac\n")
    om.chmod(0o755)
    monkeypatch.setattr(thaw, "TURN_SECONDS", patience)
    monkeypatch.setattr(thaw, "find_safe_wait", lambda *_: 0.0)
    said = []
    Thaw(lambda: Agent(Om("2.1", str(om), host), 0.0, 0.0, True), host, said.append).run(1.0 if stays_frozen else 30.0)
    assert said[0] == "this node stays frozen: n2 unfreezes first, so that no service starts on both nodes"
    assert flag.exists() == stays_frozen
