"""The exec contract: run ``osvc-ha resource SYSTEM VERB`` as agent 3's app.forking does. No agent is needed."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Mapping, Sequence

from osvc_ha.agents import v3
from osvc_ha.agents.sockets import local_name
from osvc_ha.lab.conformance.bench import StatusReply
from osvc_ha.lab.conformance.bodies import Processes
from osvc_ha.lab.conformance.command import Command, Ended
from osvc_ha.lab.conformance.subject import Place
from osvc_ha.lab.conformance.verdict import Failed

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
WORDS = {code: status.value for status, code in v3.EXIT.items()}
DRIVER = (sys.executable, "-m", "osvc_ha.cli", "resource")
# As in docs/cli.md. Not 1: Python ends with 1 after an unexpected exception.
CODES = {0, 2, 3, 4, 5, 6}
CANNOT_TELL = 3
NOT_CONVERGED = 6


class Executed:
    """One process for each verb. The cluster is a file with this node alone. driver: the command line before SYSTEM VERB."""

    name = "exec"
    slow = False
    starts_what_it_provisions = False
    retry: tuple[int, ...] = (CANNOT_TELL, NOT_CONVERGED)
    cannot: Mapping[str, str] = {
        "standby": "the exec contract has no standby: agent 3 calls `start`, and does not call `stop` when it stops the service"
    }

    def __init__(self, system: str, place: Place, driver: Sequence[str] = DRIVER) -> None:
        self._driver = driver
        self._system = system
        self._place = place
        self._keywords: Mapping[str, str] = {}
        assert place.snapshot is not None
        place.snapshot.write_text(json.dumps(_make_snapshot(place)), encoding="utf-8")

    def give(self, keywords: Mapping[str, str]) -> None:
        """Pass them in the environment."""
        self._keywords = keywords

    def begin(self, word: str) -> Command:
        """Start the driver as an action of the agent does."""
        return Command(word, self._make_argv(word), self._make_environment("OPENSVC_SVCPATH", "OPENSVC_NAME"))

    def kill(self, command: Command) -> None:
        """Kill the process, which is the driver itself."""
        command.kill()

    def status(self, seconds: float) -> StatusReply:
        """Run the check as the agent does. It names the service in another variable than an action does."""
        ended = Command("status", self._make_argv("status"), self._make_environment("OPENSVC_NAME")).end(seconds)
        if ended.code not in WORDS:
            raise Failed(f"status ends with one of its exit codes ({', '.join(map(str, WORDS))})", str(ended))
        if ended.held:
            raise Failed("the output of status ends when status ends", str(ended))
        return StatusReply(WORDS[ended.code], ended.said, ended.seconds)

    def find_breach(self, ended: Ended) -> str | None:
        """Check that the exit code is one of docs/cli.md, and that an error is a sentence."""
        if ended.code not in CODES:
            return f"{ended.word} ends with one of {', '.join(map(str, sorted(CODES)))}"
        return "an error is a sentence, not a stack trace" if "Traceback" in ended.said else None

    def close(self) -> None:
        """End an interrupted driver and what it has started. Their command lines name the run's directory."""
        Processes().end(self._place.home.parent)

    def _make_argv(self, word: str) -> tuple[str, ...]:
        return (*self._driver, self._system, word, "--snapshot", str(self._place.snapshot))

    def _make_environment(self, *names: str) -> dict[str, str]:
        kept = {name: os.environ[name] for name in ("PYTHONPATH",) if name in os.environ}
        given = {f"{v3.PREFIX}{name.upper()}": value for name, value in self._keywords.items()}
        return {"PATH": os.environ.get("PATH", PATH), "OPENSVC_RID": "app#1", **kept, **given, **dict.fromkeys(names, self._place.path)}


def _make_snapshot(place: Place) -> dict[str, object]:
    """Return one node and one service with one listener. No server listens behind it."""
    labels = {"osvc.l4.enable": "true", "osvc.l4.port": str(place.ports[2]), "osvc.l4.target_port": str(place.ports[3])}
    # DRBD requires the real name of this node.
    node = local_name()
    service = {"scope": [node], "topology": "flex", "instances": {node: {"avail": "up"}}, "config": {"env": labels}}
    return {
        "format": "osvc-ha-snapshot",
        "version": 1,
        "local": node,
        "cluster": {"id": "conformance", "name": "conformance"},
        "nodes": {node: {"alive": True, "labels": {"osvc_ha_address": place.address}}},
        "objects": {place.path: service},
    }
