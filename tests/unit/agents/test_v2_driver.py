"""A driver of agent 2.1 runs the installed program, and passes its events on to the agent."""

import json
import logging
import subprocess
import sys
from pathlib import Path

import pytest

from osvc_ha.planner.registry import SYSTEMS, load_system
from tests.support.calls.agent_2_modules import AgentError, imported

REAL = Path(sys.executable).with_name("osvc-ha")


def says(**event):
    return f"echo '{json.dumps({'osvc_ha': event})}'"


@pytest.fixture
def driver(tmp_path, monkeypatch):
    """Makes an app.hahaproxy whose program is this shell script."""

    def make(script, **keywords):
        program = tmp_path / "osvc-ha"
        program.write_text(f"#!/bin/sh\ncd {tmp_path}\n{script}\n")
        program.chmod(0o755)
        monkeypatch.setattr(v2, "PROGRAM", str(program))
        return stub.AppHahaproxy(rid="app#1", **keywords)

    with imported("app.hahaproxy") as (stub, v2):
        yield make


def test_a_step_is_logged_while_the_program_still_runs(driver, tmp_path, monkeypatch):
    """The program ends only when the agent's log has its step."""
    resource = driver(f"{says(log='launch haproxy: why')}; until [ -e logged ]; do sleep 0.01; done; {says(result=None)}")
    monkeypatch.setattr(resource.log, "log", lambda level, _, line: (tmp_path / "logged").write_text(f"{level} {line}"))
    resource.start()
    assert (tmp_path / "logged").read_text() == f"{logging.INFO} launch haproxy: why"


def test_an_interrupted_action_lets_the_program_clean_up(driver, tmp_path, monkeypatch):
    """The agent turns a signal into an exception."""
    resource = driver(f"exec {sys.executable} program.py")
    code = "signal.signal(2, lambda *_: sys.exit(open('clean', 'w').close())); print('{\"osvc_ha\": {\"log\": 1}}', flush=True)"
    (tmp_path / "program.py").write_text(f"import signal, sys, time; {code}\nwhile True: time.sleep(0.01)")
    monkeypatch.setattr(resource.log, "log", lambda *_: sys.exit())
    with pytest.raises(SystemExit):
        resource.stop()
    assert (tmp_path / "clean").exists()


@pytest.mark.parametrize(
    ("script", "words"), [("exit 0", "exit code 0: no output"), ("echo '[1]'; echo Oops >&2; exit 1", "Oops"), ("kill -9 $$", "-9")]
)
def test_a_program_without_an_answer_has_not_succeeded(driver, script, words):
    """Its status is undef, never down."""
    resource = driver(script)
    assert resource._status() == "undef" and words in resource.said[0]
    with pytest.raises(AgentError, match=words):
        resource.stop()


def test_a_missing_program_refuses_the_start(driver, tmp_path, caplog):
    """With the remedy."""
    resource = driver("")
    (tmp_path / "osvc-ha").unlink()
    assert resource.abort_start() and "run osvc-ha install" in caplog.text


def test_the_real_program_gets_the_keywords_and_not_the_agents_python_path(driver, tmp_path, monkeypatch, caplog):
    """Without an agent the status is unknown. A mistake in a keyword refuses the start."""
    (tmp_path / "json.py").write_text("1 / 0")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    resource = driver(f'exec {REAL} "$@"', runtime_dir=str(tmp_path))
    assert resource._status() == "undef" and "agent" in resource.said[0]
    assert driver(f'exec {REAL} "$@"', lease="soon").abort_start() and "lease=soon" in caplog.text


def test_keywords_need_no_library_and_no_client():
    """Agent 2.1 reads them in its own Python, which is the distribution's, for each of its commands."""
    code = (
        "import json, sys, osvc_ha.agents.jobs.calls; from osvc_ha.planner.registry import *; "
        "print(json.dumps([[len(load_keywords(name)) for name in SYSTEMS], [name for name in sys.modules if 'client' in name]]))"
    )
    told = subprocess.check_output(["/usr/bin/python3", "-SB", "-c", code], cwd=Path(__file__).parents[3])
    assert json.loads(told) == [[len(load_system(name).keywords) for name in SYSTEMS], []]
