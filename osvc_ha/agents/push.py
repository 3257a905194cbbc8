"""Reports new statuses of resources to the agent at once. By itself it evaluates them only every ten minutes, or as status_schedule says.

Agent 2.1 accepts the status of a whole instance, which is computed here. Only its daemon knows it then. `om print status` on this node
reads a file of the agent's last evaluation, so an evaluation is requested too, a little later: it costs half a second of CPU. Agent 3
accepts no status. It is only asked to evaluate.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import logging
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from osvc_ha.agents import raw, rest
from osvc_ha.agents.om_calls import attempt_om
from osvc_ha.agents.sockets import AgentSocket, find_agent, is_time_out, local_name
from osvc_ha.cluster.reading import some
from osvc_ha.cluster.types import full_path
from osvc_ha.host import Host
from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import ApplyError, HaError, ObserveError
from osvc_ha.planner.reconcile import Health

# Computes an instance's avail and overall from its resources, as agent 2.1 does (core/status, core/objects/svc.py group_status).
#
# It takes 0.1 ms. Asking the agent to evaluate (`om print status --refresh`) costs half a second of CPU and more, so status changes would
# reach the other nodes late.

UP = "up"
DOWN = "down"
WARN = "warn"
NA = "n/a"
UNDEF = "undef"
STDBY_UP = "stdby up"
STDBY_DOWN = "stdby down"
# Intermediate results: what standby resources become in combination with others is decided at the end.
UP_MIX = "stdby up with up"
DOWN_MIX = "stdby up with down"

# Any other pair of different statuses is a warning.
PAIRS: Mapping[frozenset[str], str] = {
    frozenset((UP, STDBY_UP)): UP_MIX,
    frozenset((UP, UP_MIX)): UP_MIX,
    frozenset((STDBY_UP, UP_MIX)): UP_MIX,
    frozenset((DOWN, STDBY_UP)): DOWN_MIX,
    frozenset((DOWN, DOWN_MIX)): DOWN_MIX,
    frozenset((STDBY_UP, DOWN_MIX)): DOWN_MIX,
    frozenset((DOWN, STDBY_DOWN)): STDBY_DOWN,
}


def merged(first: str, second: str) -> str:
    """Combine two statuses. undef and n/a yield to the other one. An unknown word counts as a difference."""
    for neutral in (UNDEF, NA):
        if first == neutral:
            return second
        if second == neutral:
            return first
    return first if first == second else PAIRS.get(frozenset((first, second)), WARN)


def standby(word: str, is_standby: bool) -> str:
    """Return the agent's name for the status of a standby resource."""
    return {UP: STDBY_UP, DOWN: STDBY_DOWN}.get(word, word) if is_standby else word


def recomputed(instance: Mapping[str, Any]) -> dict[str, Any]:
    """Return the status_group, avail, optional and overall for the present resources of an instance."""
    groups: dict[str, str] = dict.fromkeys(instance.get("status_group") or {}, NA)
    avail = optional = overall = NA
    for rid, resource in _counted(instance):
        word = str(resource.get("status", UNDEF))
        if str(resource.get("type", "")).startswith("sync"):
            word = {UP: NA, DOWN: WARN}.get(word, word)
        group = str(resource.get("type", rid)).partition(".")[0]
        groups[group] = merged(groups.get(group, NA), word)
        if resource.get("optional"):
            optional = merged(optional, word)
        else:
            avail = merged(avail, word)
        if _warns(resource):
            overall = merged(overall, WARN)
    if avail == UP_MIX and optional == STDBY_UP:
        optional = UP
    avail = _agent_word(avail)
    optional = _agent_word(optional)
    overall = merged(merged(overall, avail), optional)
    for nested in _nested(instance):
        overall = merged(overall, str(nested.get("overall", NA)))
        avail = merged(avail, str(nested.get("avail", NA)))
    reported = {name: _agent_word(word) for name, word in groups.items()}
    return {"status_group": reported, "avail": avail, "optional": optional, "overall": _agent_word(overall)}


def _counted(instance: Mapping[str, Any]) -> Iterable[tuple[str, Mapping[str, Any]]]:
    resources = instance.get("resources") or {}
    return [
        (rid, resource)
        for rid, resource in resources.items()
        if isinstance(resource, Mapping) and not resource.get("disable") and not resource.get("encap")
    ]


def _nested(instance: Mapping[str, Any]) -> Iterable[Mapping[str, Any]]:
    """Return the instances in its containers, as they report themselves."""
    found = instance.get("encap")
    return [resource for resource in found.values() if isinstance(resource, Mapping)] if isinstance(found, Mapping) else ()


def _warns(resource: Mapping[str, Any]) -> bool:
    return any(str(line).startswith(("warn:", "error:")) for line in resource.get("log") or ())


def _agent_word(word: str) -> str:
    return {UP_MIX: UP, DOWN_MIX: STDBY_UP}.get(word, word)


LOG = logging.getLogger("osvc_ha.push")
OM_SECONDS = 20.0
POLL_SECONDS = 0.2
# Seconds from a report to agent 2.1 until its evaluation is requested, and the minimum between two of these requests.
EVALUATE_AFTER = 2.0
EVALUATE_EVERY = 30.0
# Agent 3 may word a status differently, or may have checked during a passing fault. So it is asked again, but not sooner than this.
ASK_AGAIN_SECONDS = 45.0
Resources = Mapping[str, Health]
Push = Callable[[str, Resources], None]


@contextlib.contextmanager
def pushing(host: Host) -> Iterator[Push]:
    """Yield a function that reports a service's resources (path, rid -> Health) in a thread, without waiting.

    A new report replaces one that still waits. A failure is logged once.
    """
    pusher = _Pusher(host)
    thread = Thread(target=pusher.run, name="push status", daemon=True)
    thread.start()
    try:
        yield pusher.tell
    finally:
        pusher.end()
        thread.join()


def push(host: Host, path: str, resources: Resources, seen_at: float | None = None) -> bool:
    """Report the status of resources (rid -> Health) of this node's instance. False when there is nothing to report.

    seen_at: when they were read, in seconds since the epoch; a newer evaluation by the agent has precedence. Nothing is reported during an
    action, because the agent evaluates at its end. HaError when the agent does not answer.
    """
    agent_socket = find_agent()
    if agent_socket.agent == "3":
        return _ask_to_evaluate(host, agent_socket, path, resources)
    return _tell(host, agent_socket, path, resources, host.now() if seen_at is None else seen_at)


def _tell(host: Host, agent_socket: AgentSocket, path: str, resources: Resources, seen_at: float) -> bool:
    reported = raw.ask(host, agent_socket.socket, "object_status", {"path": raw.short(path)})
    node = some(some(reported, f"agent 2.1 status of {path}: ", "nodes"), f"agent 2.1 status of {path}: nodes", local_name())
    instance = some(node, f"agent 2.1 status of {path}: nodes.{local_name()}", "status")
    if not instance.get("resources") or some(instance, f"agent 2.1 status of {path}: status", "monitor").get("status") != "idle":
        return False
    if float(instance.get("updated") or 0.0) > seen_at:
        return False
    changed = with_healths(instance, resources)
    if changed is None:
        return False
    raw.ask(host, agent_socket.socket, "object_status", {"path": raw.short(path), "data": {**changed, "updated": host.now()}}, "POST")
    return True


def with_healths(instance: Mapping[str, Any], resources: Resources) -> dict[str, Any] | None:
    """Return an instance's status of agent 2.1 with these resources in it; None when only facts have changed.

    Facts change constantly (for example a replica's lag), and each report wakes every node.
    """
    before = instance["resources"]
    now = {rid: _resource(reported, resources[rid]) if rid in resources else reported for rid, reported in before.items()}
    if all(_verdict(now[rid]) == _verdict(before[rid]) for rid in before):
        return None
    # The monitor adds this part itself (daemon/handlers/object/status/post.py).
    changed: dict[str, Any] = {key: value for key, value in instance.items() if key not in ("monitor", "csum")}
    changed["resources"] = now
    changed.update(recomputed(changed))
    # Any new value works: the agent's collector thread only compares it.
    timeless = {key: value for key, value in changed.items() if key != "updated"}
    changed["csum"] = hashlib.md5(json.dumps(timeless, sort_keys=True).encode(), usedforsecurity=False).hexdigest()
    return changed


def _verdict(reported: Mapping[str, Any]) -> tuple[object, ...]:
    return reported.get("status"), [line for line in reported.get("log") or () if not str(line).startswith("info:")]


def _resource(reported: Mapping[str, Any], health: Health) -> Mapping[str, Any]:
    """Return the resource's status in the agent's form, as our driver (v2.py) produces it."""
    if reported.get("disable") or "nostatus" in (reported.get("tags") or ()):
        return reported
    log = [f"info: {name}: {value}" for name, value in health.facts] + [f"warn: {line}" for line in health.lines]
    now = {key: value for key, value in reported.items() if key not in ("log", "info")}
    now["status"] = standby(health.status.value, bool(reported.get("standby")))
    return {**now, **({"log": log} if log else {}), **({"info": dict(health.facts)} if health.facts else {})}


def _ask_to_evaluate(host: Host, agent_socket: AgentSocket, path: str, resources: Resources) -> bool:
    """Ask only if the agent's status differs, because it runs all checks of the instance, each in a process."""
    reported = rest.instance_resources(host, agent_socket.socket, path, local_name())
    if all(_says(reported[rid], health) for rid, health in resources.items() if rid in reported):
        return False
    try:
        rest.refresh(host, agent_socket.socket, path)
    except ObserveError as error:
        if is_time_out(error):
            # The request is in the daemon's queue, and om would run all checks a second time.
            raise
        done = attempt_om((full_path(path), "instance", "status", "-r"), host, OM_SECONDS)
        if done.code != 0:
            raise ObserveError(f"{error}; om failed too: {done.words}") from error
    return True


def _says(reported: Mapping[str, Any], health: Health) -> bool:
    """Does agent 3 show the same status and warnings? Its log has one line per warning, and others."""
    if reported.get("disable"):
        return True
    if reported.get("status") != standby(health.status.value, bool(reported.get("standby"))):
        return False
    entries = [entry for entry in reported.get("log") or () if isinstance(entry, Mapping)]
    warned = {" ".join(str(entry.get("message")).split()) for entry in entries if entry.get("level") == "warn"}
    return warned == {" ".join(line.split()) for line in health.lines}


class _Pusher:
    def __init__(self, host: Host) -> None:
        self._host = host
        self._waiting: dict[str, tuple[Resources, float]] = {}
        # The last report for which agent 3 was asked, and when (time.monotonic).
        self._asked: dict[str, tuple[Resources, float]] = {}
        # When agent 2.1's next evaluation is due (time.monotonic), and when the last one was requested.
        self._due: dict[str, float] = {}
        self._evaluated: dict[str, float] = {}
        self._ready = threading.Condition()
        self._ended = False
        self._failed = False

    def tell(self, path: str, resources: Resources) -> None:
        with self._ready:
            self._waiting[path] = dict(resources), self._host.now()
            self._ready.notify()

    def end(self) -> None:
        with self._ready:
            self._ended = True
            self._ready.notify()

    def run(self) -> None:
        while True:
            with self._ready:
                self._ready.wait_for(lambda: self._waiting or self._ended, self._left())
                if self._ended:
                    return
                todo = self._waiting
                self._waiting = {}
            for path, (resources, seen_at) in todo.items():
                self._push(path, resources, seen_at)
            for path in [path for path, due in self._due.items() if time.monotonic() >= due]:
                self._evaluate(path)

    def _left(self) -> float | None:
        """Return the seconds until the next evaluation is due; None if there is none."""
        return max(0.0, min(self._due.values()) - time.monotonic()) if self._due else None

    def _evaluate(self, path: str) -> None:
        self._due.pop(path)
        self._evaluated[path] = time.monotonic()
        try:
            done = attempt_om((path, "print", "status", "--refresh"), self._host, OM_SECONDS)
        except ApplyError as error:
            LOG.debug("%s", error)
            return
        LOG.debug("agent 2.1 has evaluated %s: exit code %d", path, done.code)

    def _push(self, path: str, resources: Resources, seen_at: float) -> None:
        try:
            self._push_once(path, resources, seen_at)
        except HaError as error:
            if not self._failed:
                LOG.warning("cannot report the status of %s to the agent: %s", path, error)
            self._failed = True
        else:
            self._failed = False

    def _push_once(self, path: str, resources: Resources, seen_at: float) -> None:
        agent_socket = find_agent()
        if agent_socket.agent == "2.1":
            reported = _tell(self._host, agent_socket, path, resources, seen_at)
            if reported:
                self._due[path] = max(time.monotonic() + EVALUATE_AFTER, self._evaluated.get(path, 0.0) + EVALUATE_EVERY)
        else:
            asked, asked_at = self._asked.get(path, (None, 0.0))
            if asked == resources and time.monotonic() - asked_at < ASK_AGAIN_SECONDS:
                return
            reported = self._await_evaluation(agent_socket, path, resources)
            if reported:
                self._asked[path] = resources, time.monotonic()
            else:
                self._asked.pop(path, None)
        if reported:
            LOG.debug("reported the status of %s to the agent", path)

    def _await_evaluation(self, agent_socket: AgentSocket, path: str, resources: Resources) -> bool:
        """Ask agent 3, and wait for its new status. Meanwhile the reports replace each other.

        The agent queues every request, and a start or stop waits in the same queue. The next report must also be compared with the
        result: the evaluation may still find a fault that is over by then.
        """

        def evaluated_at() -> object:
            return rest.instance_status(self._host, agent_socket.socket, path, local_name()).get("updated_at")

        before = evaluated_at()
        asked = _ask_to_evaluate(self._host, agent_socket, path, resources)
        if asked:
            self._host.wait(lambda: self._ended or evaluated_at() != before, OM_SECONDS, POLL_SECONDS)
        return asked
