"""A call to the node process, from the caller's side, with tasks of the test."""

import os
import threading

import pytest

from osvc_ha.agents.jobs import calls
from osvc_ha.node import server
from osvc_ha.node.server import Server, Task, listen, parse_call

STATUS = ("resource", "redis", "status")


@pytest.fixture
def call(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(calls, "SOCKET", "node.sock")
    monkeypatch.setattr(server, "ALIVE_EVERY", 0.01)

    def call_with(plan_task, write=None):
        lines, answering = [], Server(plan_task)
        with listen() as listener:
            threading.Thread(target=answering.accept_call, args=(listener,), daemon=True).start()
            return calls.call_node(STATUS, "input", write or (lambda *line: lines.append(line))), lines

    return call_with


def task_of(run, seconds=60.0):
    return Task(run, seconds, 0.0, lambda output: 5)


def test_a_task_works_with_the_variables_of_its_caller(call, monkeypatch):
    """Its programs get them too. Each line arrives on its own stream."""
    monkeypatch.setenv("OSVC_HA_GROUP", "a=b c")

    def run(host, output):
        output.print_out(host.run(["sh", "-c", 'printf "one\\n$OSVC_HA_GROUP"']).out)
        output.print_error(f"parent {host.find_parent()}")
        return 2

    lines = [(calls.OUTPUT, "one"), (calls.OUTPUT, "a=b c"), (calls.ERROR, f"parent {os.getppid()}")]
    assert call(lambda asked: task_of(run) if (asked.words, asked.text) == (STATUS, "input") else None) == (2, lines)


@pytest.mark.parametrize("plan_task", [lambda _: None, lambda _: task_of(lambda *_: 1 // 0)])
def test_the_caller_runs_what_the_node_process_declines_or_fails_at(call, plan_task):
    """No exit code is made up: 1 would be `down`."""
    assert call(plan_task) == (None, [])


def test_another_version_is_not_asked(call, monkeypatch):
    """After pip's upgrade and before the install, the node process still has the old drivers."""
    stamps = iter(("old", "new"))
    monkeypatch.setattr(calls, "read_stamp", lambda: next(stamps))
    assert call(lambda _: task_of(lambda *_: 0)) == (None, [])


@pytest.mark.parametrize("seconds", [0.05, 3600])
def test_a_task_ends_when_its_time_is_up_or_its_caller_has_gone(call, seconds):
    """A start must not go on after the agent has killed it."""
    ended, idle = threading.Event(), threading.Event()

    def run(host, output):
        try:
            output.print_out("begun")
            while not idle.wait(0.2):
                host.sleep(0)
        finally:
            ended.set()

    def die(*_):
        if seconds > 1:
            raise BrokenPipeError

    code, _ = call(lambda _: task_of(run, seconds), die)
    assert ended.wait(60) and code == (None if seconds > 1 else 5)


@pytest.mark.parametrize("request_", [b"", b"\0", b"x\0\x001\0resource", b"1\0\0many\0resource", b"1\0\x000\0A=b"])
def test_a_damaged_request_is_no_call(request_):
    """The driver that only reads the greeting sends the first."""
    assert parse_call(request_) is None
