"""The resource drivers of agent 2.1. They declare a system's keywords, and leave the rest to the node process or the installed program.

This module runs in the agent's own Python, which may have nothing but the standard library. The agent's daemon makes driver objects, too,
so making one reads nothing and cannot fail. The agent silently drops a driver that raises an error at its import (core/objects/builder.py,
add_resource). So a system that cannot be imported is still a resource, whose status and actions report the error.

There is no ``boot``, because nothing of ours outlives a reboot. The agent's own ``shutdown`` is a stop.
"""

from __future__ import annotations

import contextlib
import json
import logging
import os
import signal
import subprocess
import threading
from collections.abc import Generator, Mapping
from typing import Any, ClassVar

import core.exceptions as ex
import core.status
from core.objects.svcdict import KEYS
from core.resource import Resource as AgentResource

from osvc_ha import PROGRAM
from osvc_ha.agents.jobs.calls import call_node

GROUP = "app"
# System -> why it cannot be imported.
BROKEN: dict[str, str] = {}
# The agent's action -> the verb whose steps its dry run shows.
DRY_RUNS = {"startstandby": "start", "shutdown": "stop", **{verb: verb for verb in ("start", "stop", "provision", "unprovision")}}
# For the clean-up steps of an interrupted program.
END_SECONDS = 10.0


def register(basename: str, system: str, module: str, group: str = GROUP) -> list[dict[str, Any]]:
    """Tell the agent the system's keywords, which it then validates and documents. Returns the agent's table of them."""
    try:
        from osvc_ha.planner.registry import load_keywords

        keywords = [
            {
                "keyword": keyword.name,
                "at": True,
                # `path` defaults to the service that the resource is in.
                "required": keyword.required and keyword.name != "path",
                "text": keyword.text,
                "default_text": keyword.default or "empty",
            }
            for keyword in load_keywords(system)
        ]
    except Exception as error:
        BROKEN[system] = f"the driver of {system} cannot be loaded: {type(error).__name__}: {error}; run osvc-ha doctor on this node"
        # The agent ignores a type without keywords.
        keywords = [{"keyword": "path", "at": True, "required": False, "text": BROKEN[system]}]
    KEYS.register_driver(group, basename, name=module, keywords=keywords)
    return keywords


def run_program(system: str, word: str, request: Mapping[str, Any]) -> Generator[dict[str, Any], None, None]:
    """Run the installed program, and yield its events as they happen. The last event is a result or an error."""
    # The agent's search path would hide the program's own packages.
    env = {name: value for name, value in os.environ.items() if not name.startswith("PYTHON")}
    pipe = subprocess.PIPE
    last_line = b"no output"
    try:
        child = subprocess.Popen(
            (PROGRAM, "resource", system, word, "--driver"), stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, env=env
        )
    except OSError as error:
        raise ex.Error(f"{PROGRAM}: {error.strerror}; run osvc-ha install on this node") from None
    assert child.stdin and child.stdout
    try:
        with contextlib.suppress(BrokenPipeError), child.stdin:
            child.stdin.write(json.dumps(request).encode())
        for line in child.stdout:
            try:
                event = json.loads(line)["osvc_ha"]
            except (ValueError, KeyError, TypeError):
                last_line = line.strip() or last_line
                continue
            yield event
            if event.keys() & {"result", "error"}:
                return
        yield {"error": f"{PROGRAM}: exit code {child.wait()}: {last_line.decode(errors='replace')}; run osvc-ha doctor on this node"}
    except BaseException:
        child.send_signal(signal.SIGINT)
        raise
    finally:
        with contextlib.suppress(subprocess.TimeoutExpired):
            child.wait(END_SECONDS)
        child.kill()
        child.stdout.close()


class HaDriver(AgentResource):  # type: ignore[misc]
    """The base class of our drivers. A subclass names its system and its keywords, and says whether there is anything to provision."""

    system_name: ClassVar[str]
    keywords: ClassVar[list[dict[str, Any]]]
    provisions: ClassVar[bool] = True
    group: ClassVar[str] = GROUP
    rstatus: Any
    # The agent remembers that it has provisioned something, and would not do it again when that is gone.
    refresh_provisioned_on_provision = True

    def __init__(self, **kwargs: Any) -> None:
        names = {keyword["keyword"] for keyword in self.keywords}
        self.given = {name: str(value) for name, value in kwargs.items() if name in names and value is not None}
        super().__init__(type=f"{self.group}.ha{self.system_name}", **{name: value for name, value in kwargs.items() if name not in names})
        self.label = f"osvc_ha {self.system_name}"
        # The agent's own apps have a pair, with which a plain string could not be compared (drivers/resource/app, sort_key).
        if self.group == GROUP:
            self.sort_key = (self.rid, self.rid)
        self.facts: dict[str, str] = {}

    def call(self, word: str, **options: bool) -> Any:
        """Have the program do one verb, log its steps, and return its result.

        Errors are of the agent's own class. For any other, the agent shows a traceback and rolls nothing back (svc.py, do_action).
        """
        if self.system_name in BROKEN:
            raise ex.Error(BROKEN[self.system_name])
        path = f"{self.svc.namespace or 'root'}/{self.svc.kind}/{self.svc.name}"
        request = {"path": path, "rid": str(self.rid), "keywords": self.given, **options}
        heard: list[dict[str, Any]] = []

        def hear(event: dict[str, Any]) -> None:
            heard.append(event)
            if "log" in event:
                self.log.log(event.get("level", logging.INFO), "%s", event["log"])
            if "was_down" in event:
                self.can_rollback = event["was_down"]

        words = ("resource", self.system_name, word, "--driver")
        if call_node(words, json.dumps(request), lambda _, line: hear(json.loads(line)["osvc_ha"])) is None:
            with contextlib.closing(run_program(self.system_name, word, request)) as events:
                for event in events:
                    hear(event)
        last = next(event for event in reversed(heard) if event.keys() & {"result", "error"})
        if "error" in last:
            raise ex.Error(last["error"])
        return last["result"]

    def abort_start(self) -> bool:
        """Keep a start that would be refused from beginning at all."""
        try:
            refusal = self.call("check")
        except ex.Error as error:
            refusal = str(error)
        if refusal and self.optional:
            self.log.warning("%s; it is optional, so the others start", refusal)
            return False
        if refusal:
            self.log.error("%s", refusal)
        return bool(refusal)

    def start(self) -> None:
        """Start the resource. If it was down, the failure of a later resource stops it again."""
        self.call("start")

    def stop(self) -> None:
        """Stop the resource."""
        self.call("stop")

    def provisioner(self) -> None:
        """Make what the first start needs."""
        if self.provisions:
            self.call("provision")

    def unprovisioner(self) -> None:
        """Remove what provisioning and starts have made. The agent has stopped the resource before."""
        if self.provisions:
            self.call("unprovision")

    def provisioned(self) -> bool | None:
        """Is anything provisioned? None when there is nothing to provision, or when the state is unknown."""
        found: bool | None = self.call("provisioned") if self.provisions else None
        return found

    def action_main(self, action: str) -> None:
        """Add our steps to the agent's dry run."""
        super().action_main(action)
        if self.svc.options.dry_run and action in DRY_RUNS:
            self.call(DRY_RUNS[action], dry_run=True)

    def status(self, **kwargs: Any) -> Any:
        """Return the status. Within the daemon, the published status stands in for a missing cache."""
        if (published := self._published()) and self.rstatus is None:
            self.rstatus = self.load_status_last()
            if self.rstatus == core.status.UNDEF:
                self.rstatus = core.status.status_value(published["status"])
                self.status_logs = [line.partition(": ")[::2] for line in published.get("log", ())]
                self.last_status_info = published.get("info", {})
        return super().status(**kwargs)

    def provisioned_data(self) -> Any:
        """Return the provisioned state. Within the daemon, the published state stands in for a missing cache."""
        if (published := self._published()) and self.is_provisioned_flag() is None:
            return published.get("provisioned")
        return super().provisioned_data()

    def _published(self) -> Mapping[str, Any]:
        """Return what the daemon last published about this resource; nothing outside the daemon's threads.

        When a peer returns or changes a label, the daemon evaluates each resource without a cached status (daemon/shared.py,
        on_nodes_info_change). Meanwhile it sends no heartbeat. So a check that waits for a server would get this node declared dead.
        """
        instance_of = getattr(threading.current_thread(), "get_service_instance", None)
        instance = instance_of(self.svc.path, os.uname().nodename.lower()) if instance_of else None
        return dict((instance or {}).get("resources", {}).get(self.rid, {}))

    def _health(self) -> Any:
        return self.call("status")

    def _status(self, verbose: bool = False) -> Any:
        self.facts = {}
        try:
            health = self._health()
        except ex.Error as error:
            self.status_log(str(error), "error")
            return core.status.UNDEF
        self.facts = dict(health["facts"])
        for name, value in health["facts"]:
            self.status_log(f"{name}: {value}", "info")
        for line in health["messages"]:
            self.status_log(line, "warn")
        return core.status.status_value(health["status"])

    def _status_info(self) -> dict[str, str]:
        return self.facts

    def _info(self) -> list[list[str]]:
        return list(self.call("status")["facts"])


class HaDisk(HaDriver):
    """A disk driver with a passive side, which runs on the other nodes with ``standby = true``. Its system has a keyword ``passive``.

    The agent starts such a resource on every node with ``startstandby``. When an instance stops, the agent calls ``stopstandby`` in place
    of ``stop`` (core/resource.py, do_action).
    """

    group: ClassVar[str] = "disk"

    def __init__(self, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self.rollback_even_if_standby = True

    def startstandby(self) -> None:
        """Start the passive side."""
        if self.is_standby:
            self.call("start", passive=True)

    def stopstandby(self) -> None:
        """Give up the role, and keep the rest running."""
        self.call("stop")

    def post_provision_start(self) -> None:
        """Start the resource on the leader, and its passive side on the other nodes."""
        if self.svc.options.leader:
            self.start()
        else:
            self.startstandby()

    def rollback(self) -> None:
        """Give up the role after a failed start of the service, if that start had taken it."""
        if self.can_rollback:
            self.call("stop")

    def _health(self) -> Any:
        return self.call("status", passive=bool(self.is_standby))
