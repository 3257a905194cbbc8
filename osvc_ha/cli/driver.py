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
from typing import Optional

from osvc_ha.agents import v3
from osvc_ha.agents.resource import Resource
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.host import Host
from osvc_ha.machine.deadline import TimedHost, TooLate, alarm
from osvc_ha.machine.output import unfiltered_stdout
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, UnsafePlan
from osvc_ha.planner.types import Status, Verb
from osvc_ha.registry import load_system

# Seconds, each with GRACE below the templates' time-out for it. An agent ends what it cuts off by SIGKILL, without a word, and a
# status that was cut off counts as down (om3, drivers/resapp/unix.go), which is not known.
WITHIN = {"start": 570.0, "stop": 160.0, "provision": 100.0, "unprovision": 100.0, "status": 20.0, "info": 20.0, "check": 20.0}
# What does not wait by the Host, and so does not end in time, is ended this much later.
GRACE = 5.0
# For what agent 2.1 asks without changing anything.
QUESTION_SECONDS = 60.0


def run(
    system_name: str,
    word: str,
    path: str = "",
    within: Optional[float] = None,
    snapshot: Optional[Path] = None,
    node: str = "",
    overrides: Callable[[], Mapping[str, str]] = dict,
) -> int:
    """Run one verb, and return the exit code. overrides: returns the keywords that win over those of the environment."""
    seconds = within or WITHIN[word]
    late = f"{system_name} {word}: timed out after {seconds + GRACE:g} s"
    try:
        with alarm(seconds + GRACE, late, v3.EXIT[Status.UNDEF]):
            host, system = TimedHost(seconds), load_system(system_name)
            given, warnings = v3.keywords_from(os.environ, system)
            service = full_path(path) if path else v3.path_from(os.environ)
            if not service:
                raise ConfigError("--path: which service? The agent says it in OPENSVC_SVCPATH; by hand, name it")
            rid = os.environ.get("OPENSVC_RID", "")
            return _answer(Resource(system, {**given, **overrides()}, service, _reader(snapshot, node, host), host, rid), word, warnings)
    except TooLate:
        if word == "status":
            return _undef(late)
        raise ApplyError(f"{late}; completed steps are kept, and the next run continues") from None
    except (HaError, ImportError, OSError) as error:
        # No other exit code would do: 1 is down, and 2, a mistake in what was written, is warn.
        if word == "status":
            return _undef(str(error))
        raise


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
    request, host = json.load(sys.stdin), Host()
    if word != "status":
        v2_program.pass_log_on(emit)
    late = f"{system_name} {word}: timed out after {QUESTION_SECONDS:g} s"
    try:
        with nullcontext() if word in {verb.value for verb in Verb} else alarm(QUESTION_SECONDS, late, ApplyError.exit_code):
            v2_program.serve(system_name, word, request, _reader(None, "", host), host, emit)
    except TooLate:
        emit({"error": late})
    except KeyboardInterrupt:
        emit({"error": f"{system_name} {word}: interrupted; completed steps are kept, and the next run continues"})
    return 0


def _reader(snapshot: Optional[Path], node: str, host: Host) -> Callable[[], Cluster]:
    """The code that reads a cluster is imported at the first reading, because a follower's status needs none."""

    @cache
    def source() -> Callable[[], Cluster]:
        from osvc_ha.sources.cluster import Source

        return Source(snapshot, node, host).read

    return source() if node else lambda: source()()


def _answer(resource: Resource, word: str, warnings: tuple[str, ...]) -> int:
    if word == "status":
        return _status(resource, warnings)
    if word == "info":
        for name, value in v3.health(resource).facts:
            print(v3.fact(name, value, os.environ))
    elif word == "check":
        if refusal := resource.refusal():
            raise UnsafePlan(refusal)
    else:
        for warning in warnings:
            print(warning, file=sys.stderr)
        if word == "stop" and os.environ.get("OPENSVC_ACTION") == "shutdown":
            from osvc_ha.agents import drained

            drained.launch(resource.host)
        resource.do(Verb(word), lambda step: print(step.line, flush=True))
    return 0


def _undef(words: str) -> int:
    print(v3.line(words, os.environ), file=sys.stderr)
    return v3.EXIT[Status.UNDEF]


def _status(resource: Resource, warnings: tuple[str, ...]) -> int:
    health = v3.health(resource)
    for name, value in health.facts:
        print(v3.line(f"{name}: {value}", os.environ), flush=True)
    for sentence in (*warnings, *health.lines):
        print(v3.line(sentence, os.environ), file=sys.stderr)
    # Agent 3 calls a start failed unless it ends as up. A START that has ended well has done its part, and the warnings say what is left.
    started = health.status is Status.WARN and "OPENSVC_RID" in os.environ and resource.last_start.is_of_this_action()
    return v3.EXIT[Status.UP if started else health.status]
