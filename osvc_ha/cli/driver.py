"""Does what an agent asks of a resource. An agent asks for the status often, so this module does without click."""

from __future__ import annotations

import json
import os
import signal
import sys
from collections.abc import Callable, Mapping
from contextlib import nullcontext, suppress
from functools import cache
from pathlib import Path
from typing import Protocol

from osvc_ha.agents import v3
from osvc_ha.agents.resource import Resource
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.host import Host
from osvc_ha.machine.deadline import TimedHost, TooLate, alarm
from osvc_ha.machine.output import unfiltered_stdout
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, UnsafePlan
from osvc_ha.planner.registry import load_system
from osvc_ha.planner.types import Status, Verb

# Seconds, each with GRACE below the templates' time-out for it. An agent ends what it cuts off by SIGKILL, without a word, and a
# status that was cut off counts as down (om3, drivers/resapp/unix.go), which is not known.
WITHIN = {"start": 570.0, "stop": 160.0, "provision": 100.0, "unprovision": 100.0, "status": 20.0, "info": 20.0, "check": 20.0}
# What does not wait by the Host, and so does not end in time, is ended this much later.
GRACE = 5.0
# For what agent 2.1 asks without changing anything.
QUESTION_SECONDS = 60.0


class Printer:
    """Prints a driver's output. The node process has another one, which sends it to the caller."""

    def print_out(self, text: str) -> None:
        """Print to standard output, at once."""
        print(text, flush=True)

    def print_error(self, text: str) -> None:
        """Print to standard error."""
        print(text, file=sys.stderr)


class Printing(Protocol):
    """What a driver needs for its output."""

    def print_out(self, text: str) -> None:
        """Print to standard output."""

    def print_error(self, text: str) -> None:
        """Print to standard error."""


def run(
    system_name: str,
    word: str,
    path: str = "",
    within: float | None = None,
    snapshot: Path | None = None,
    node: str = "",
    overrides: Callable[[], Mapping[str, str]] = dict,
) -> int:
    """Run one verb, and return the exit code. overrides: returns the keywords that win over those of the environment."""
    seconds = within or WITHIN[word]
    printer = Printer()
    try:
        with alarm(seconds + GRACE, _word_time_out(system_name, word, seconds), v3.EXIT[Status.UNDEF]):
            host = TimedHost(seconds)
            return answer(system_name, word, path, overrides, _reader(snapshot, node, host), host, printer)
    except TooLate:
        return report_time_out(system_name, word, seconds, os.environ, printer)
    except HaError as error:
        if word == "status":
            return _report_undef(str(error), os.environ, printer)
        raise


def answer(
    system_name: str,
    word: str,
    path: str,
    overrides: Callable[[], Mapping[str, str]],
    read: Callable[[], Cluster],
    host: Host,
    printer: Printing,
) -> int:
    """Run one verb with the keywords in the host's variables, and return the exit code. HaError for any verb but the status."""
    try:
        system = load_system(system_name)
        given, warnings = v3.keywords_from(host.environ, system)
        service = full_path(path) if path else v3.path_from(host.environ)
        if not service:
            raise ConfigError("--path: which service? The agent says it in OPENSVC_SVCPATH; by hand, name it")
        resource = Resource(system, {**given, **overrides()}, service, read, host, host.environ.get("OPENSVC_RID", ""))
        return _run_verb(resource, word, warnings, printer)
    except (HaError, ImportError, OSError) as error:
        # No other exit code would do: 1 is down, and 2, a mistake in what was written, is warn.
        if word == "status":
            return _report_undef(str(error), host.environ, printer)
        raise


def report_time_out(system_name: str, word: str, seconds: float, environ: Mapping[str, str], printer: Printing) -> int:
    """Answer for a verb that has not ended in time: undef for the status, else an ApplyError."""
    late = _word_time_out(system_name, word, seconds)
    if word == "status":
        return _report_undef(late, environ, printer)
    raise ApplyError(f"{late}; completed steps are kept, and the next run continues") from None


def _word_time_out(system_name: str, word: str, seconds: float) -> str:
    return f"{system_name} {word}: timed out after {seconds + GRACE:g} s"


def serve_agent_2(system_name: str, word: str) -> int:
    """Answer a driver of agent 2.1. That agent has no time-outs, so an action has only those of its keywords."""
    from osvc_ha.agents import v2_program

    def emit(event: Mapping[str, object]) -> None:
        # If the agent's process was killed, the action still runs to its end.
        with suppress(OSError):
            print(json.dumps({"osvc_ha": event}), file=unfiltered_stdout(), flush=True)

    def interrupt(*_: object) -> None:
        # Ctrl-C arrives from the terminal and from the driver. The second signal must not end the clean-up steps.
        signal.signal(signal.SIGINT, lambda *_: None)
        raise KeyboardInterrupt

    signal.signal(signal.SIGINT, interrupt)
    request = json.load(sys.stdin)
    host = Host()
    if word != "status":
        v2_program.pass_log_on(emit)
    late = f"{system_name} {word}: timed out after {QUESTION_SECONDS:g} s"
    try:
        with nullcontext() if word in {verb.value for verb in Verb} else alarm(QUESTION_SECONDS, late, ApplyError.exit_code):
            v2_program.answer_request(system_name, word, request, _reader(None, "", host), host, emit)
    except TooLate:
        emit({"error": late})
    except KeyboardInterrupt:
        emit({"error": f"{system_name} {word}: interrupted; completed steps are kept, and the next run continues"})
    return 0


def _reader(snapshot: Path | None, node: str, host: Host) -> Callable[[], Cluster]:
    """The code that reads a cluster is imported at the first reading, because a follower's status needs none."""

    @cache
    def source() -> Callable[[], Cluster]:
        from osvc_ha.agents.sources.cluster import Source

        return Source(snapshot, node, host).read

    return source() if node else lambda: source()()


def _run_verb(resource: Resource, word: str, warnings: tuple[str, ...], printer: Printing) -> int:
    environ = resource.host.environ
    if word == "status":
        return _report_status(resource, warnings, printer)
    if word == "info":
        for name, value in v3.health(resource).facts:
            printer.print_out(v3.fact(name, value, environ))
    elif word == "check":
        if refusal := resource.refusal():
            raise UnsafePlan(refusal)
    else:
        for warning in warnings:
            printer.print_error(warning)
        if word == "stop" and environ.get("OPENSVC_ACTION") == "shutdown":
            from osvc_ha.agents import drained

            drained.begin_telling(resource.host)
        resource.do(Verb(word), lambda step: printer.print_out(step.line))
    return 0


def _report_undef(words: str, environ: Mapping[str, str], printer: Printing) -> int:
    printer.print_error(v3.line(words, environ))
    return v3.EXIT[Status.UNDEF]


def _report_status(resource: Resource, warnings: tuple[str, ...], printer: Printing) -> int:
    health = v3.health(resource)
    environ = resource.host.environ
    for name, value in health.facts:
        printer.print_out(v3.line(f"{name}: {value}", environ))
    for sentence in (*warnings, *health.lines):
        printer.print_error(v3.line(sentence, environ))
    # Agent 3 calls a start failed unless it ends as up. A START that has ended well has done its part, and the warnings say what is left.
    started = health.status is Status.WARN and "OPENSVC_RID" in environ and resource.last_start.has_ended_in_this_action()
    return v3.EXIT[Status.UP if started else health.status]
