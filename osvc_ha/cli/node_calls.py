"""The commands that the node process runs for their callers. For any other, and after a mistake in the options, the caller runs it."""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

import click

from osvc_ha.agents import v2_program, v3
from osvc_ha.agents.config_files import config_file
from osvc_ha.agents.jobs import calls
from osvc_ha.cli import driver, prepare, resource
from osvc_ha.cluster.agent_words import without_secrets
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.host import Host
from osvc_ha.node.feed import NodeFeed
from osvc_ha.node.hosts import CallHost
from osvc_ha.node.logs import logging_to
from osvc_ha.node.server import Call, Output, Task
from osvc_ha.node.workers import Locks
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.planner.registry import SYSTEMS, load_system
from osvc_ha.plugins.terminal import options

# For a command whose only time limits are those of its keywords.
UNLIMITED_SECONDS = 86400.0
TURN_POLL = 0.2
NEW_CONFIG_SECONDS = 3.0
LOADING_SECONDS = 20.0


def plan_task(call: Call, feed: NodeFeed, turns: Locks) -> Task | None:
    """Return how a call is answered; None if its caller has to run it."""
    command, *words = call.words
    if command == "prepare":
        return _plan_prepare(call, feed, turns)
    if command != "resource" or len(words) < 2 or not _may_run_here(words[0], words[1]):
        return None
    return _plan_for_agent_2(call, feed, turns) if words[2:] == ["--driver"] else _plan_resource(call, feed, turns)


def _may_run_here(system: str, word: str) -> bool:
    if system not in SYSTEMS:
        return False
    try:
        execution = load_system(system).execution
    except ImportError:
        return False
    return execution.checked_in_node if word in calls.QUESTIONS else execution.run_in_node


def _parse_options(command: click.Command, call: Call) -> Mapping[str, Any] | None:
    """Return the options of a command about this node's own cluster."""
    if {"--help", "-h"} & set(call.words):
        return None
    try:
        given = command.make_context(call.words[0], list(call.words[1:])).params
    except click.ClickException:
        return None
    is_plain = not (given["snapshot"] or given["node"] or any(word.startswith("--format") for word in call.words))
    return given if is_plain else None


def _plan_resource(call: Call, feed: NodeFeed, turns: Locks) -> Task | None:
    given = _parse_options(resource.command, call)
    if given is None:
        return None
    system = given["system_name"]
    word = given["word"]
    path = given["path"]
    seconds = given["within"] or driver.WITHIN[word]

    def run(host: CallHost, output: Output) -> int:
        def read_overrides() -> Mapping[str, str]:
            return options.split_pairs((system,), given["pairs"])[system]

        service = path or v3.path_from(call.environ)
        with _taking_turn(word, service, turns, host):
            return driver.answer(system, word, path, read_overrides, _choose_reader(word, service, feed, host), host, output)

    def answer_late(output: Output) -> int:
        return _print_errors(lambda: driver.report_time_out(system, word, seconds, call.environ, output), output)

    return Task(lambda host, output: _print_errors(lambda: run(host, output), output), seconds, driver.GRACE, answer_late)


def _plan_prepare(call: Call, feed: NodeFeed, turns: Locks) -> Task | None:
    given = _parse_options(prepare.command, call)
    if given is None:
        return None

    def run(host: CallHost, output: Output) -> int:
        # The turn is not kept, because this may wait for a container whose own trigger has yet to run.
        with _taking_turn("provision", given["service"], turns, host):
            pass
        read = _choose_reader("provision", given["service"], feed, host)
        prepare.prepare_container(prepare.Needs(*(given[name] for name in prepare.Needs._fields)), read, feed.read_recent, host, output)
        return 0

    return Task(
        lambda host, output: _print_errors(lambda: run(host, output), output), UNLIMITED_SECONDS, 0.0, lambda _: ApplyError.exit_code
    )


def _plan_for_agent_2(call: Call, feed: NodeFeed, turns: Locks) -> Task:
    _, system, word, _ = call.words
    seconds = driver.QUESTION_SECONDS if word in calls.QUESTIONS else UNLIMITED_SECONDS

    def send_event(event: Mapping[str, object], output: Output) -> int:
        output.send(calls.OUTPUT, json.dumps({"osvc_ha": event}))
        return 0

    def run(host: CallHost, output: Output) -> int:
        def emit(event: Mapping[str, object]) -> None:
            send_event(event, output)

        request = json.loads(call.text)
        handler = v2_program.LogEvents(emit)
        handler.setLevel(logging.WARNING)
        with logging_to([] if word == "status" else [handler]), _taking_turn(word, request["path"], turns, host):
            v2_program.answer_request(system, word, request, _choose_reader(word, request["path"], feed, host), host, emit)
        return 0

    return Task(run, seconds, driver.GRACE, lambda output: send_event({"error": f"{system} {word}: timed out after {seconds:g} s"}, output))


def _choose_reader(word: str, service: str, feed: NodeFeed, host: Host) -> Callable[[], Cluster]:
    """The resource's own state is always read anew. The cluster is read anew only where the feed may not have heard of a change yet.

    A change waits until the daemon has loaded a new config. A question must not, because agent 2.1 asks it before it loads that config.
    """
    try:
        age = max(0.0, time.time() - config_file(service).stat().st_ctime)
    except OSError:
        return feed.read
    if word not in calls.QUESTIONS and age < LOADING_SECONDS:
        give_up = time.monotonic() + LOADING_SECONDS - age
        return lambda: feed.read_loaded(service, give_up - time.monotonic(), host)
    return feed.read_recent if word != "unprovision" and age > NEW_CONFIG_SECONDS else feed.read


@contextmanager
def _taking_turn(word: str, service: str, turns: Locks, host: Host) -> Iterator[None]:
    """Let one change of a service end before the next begins. A question waits for nothing."""
    if word in calls.QUESTIONS:
        yield
        return
    lock = turns.find_lock(full_path(service))
    while not lock.acquire(timeout=TURN_POLL):
        host.sleep(0)
    try:
        host.sleep(0)
        yield
    finally:
        lock.release()


class _Warnings(logging.Handler):
    """Prints warnings, as Python does in a process that has set up no log."""

    def __init__(self, output: Output) -> None:
        super().__init__(logging.WARNING)
        self._output = output

    def emit(self, record: logging.LogRecord) -> None:
        """Print one record."""
        self._output.print_error(record.getMessage())


def _print_errors(run: Callable[[], int], output: Output) -> int:
    """Return the exit code of a command. An error is one line, as in tree.py."""
    try:
        with logging_to([_Warnings(output)]):
            return run()
    except HaError as error:
        output.print_error(f"osvc-ha: {' '.join(without_secrets(str(error)).split())}")
        return error.exit_code
