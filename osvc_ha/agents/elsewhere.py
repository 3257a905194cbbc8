"""Runs a resource in the installed program, because its system needs Python packages that the agent's interpreter may not have.

Agent 2.1 runs drivers in its own interpreter, which is only sure to have Python's standard library. The installed program has its own
virtualenv. It is called in the same way as by agent 3 (v3.py).
"""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from typing import Tuple

from osvc_ha import PROGRAM
from osvc_ha.agents.resource import Resource
from osvc_ha.agents.v3 import EXIT, PREFIX
from osvc_ha.host import Completed
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, ObserveError
from osvc_ha.planner.frozen import frozen
from osvc_ha.planner.reconcile import Health, Report
from osvc_ha.planner.types import Facts, Plan, Status, Step, Verb

LONGEST_ACTION = 600.0
LONGEST_QUESTION = 30.0
STATUS = {code: status for status, code in EXIT.items()}
# Variables of the agent that are not passed on: they would change Python's search path, or the agent that the program sees.
NOT_PASSED = ("OPENSVC_", PREFIX, "PYTHON")


@frozen
class Elsewhere(Resource):
    """A Resource whose work is done by the installed program. The program's messages are passed on unchanged."""

    program: str = PROGRAM

    def _do(self, verb: Verb, report: Report) -> None:
        """Run the verb. The steps are reported when it has ended. ApplyError contains the program's message."""
        done = self._run(("resource", self.system.name, verb.value, "--path", self.path), LONGEST_ACTION)
        for line in done.out.splitlines():
            what, _, rest = line.partition(" ")
            on, _, why = rest.partition(": ")
            report(Step(what, on, why))
        if done.code:
            raise ApplyError(done.err.strip() or f"{self.program}: exit code {done.code}, no output")
        if verb is Verb.UNPROVISION:
            self._memory.forget()

    def steps(self, verb: Verb) -> Plan:
        """The steps that ``do`` would take now. ObserveError contains the program's message."""
        given = {"path": self.path, **self._given()[0]}
        known = {keyword.name for keyword in self.system.keywords}
        pairs = [word for name, value in given.items() if name in known for word in ("--set", f"{name}={value}")]
        done = self._run(("plan", self.system.name, "--verb", verb.value, "--format", "json", *pairs), LONGEST_QUESTION)
        try:
            told = json.loads(done.out)
            if "error" in told:
                raise ObserveError(told["error"]["message"])
            return tuple(Step(one["do"], one["on"], one["why"], tuple(one["args"].items())) for one in told["steps"])
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise ObserveError(f"{self.program}: {done.words}") from error

    def refusal(self) -> str:
        """Why a start would be refused; "" when it would not."""
        try:
            done = self._run(("resource", self.system.name, "check", "--path", self.path), LONGEST_QUESTION)
        except HaError as error:
            return str(error)
        return done.words if done.code else ""

    def _health(self) -> Health:
        """The status. It is undef when the program does not answer."""
        try:
            done = self._run(("resource", self.system.name, "status", "--path", self.path), LONGEST_QUESTION)
        except HaError as error:
            return Health(Status.UNDEF, (str(error),))
        if done.code not in STATUS:
            return Health(Status.UNDEF, (f"{self.program}: exit code {done.code}: {done.words}",))
        status, lines = STATUS[done.code], tuple(done.err.splitlines())
        mistake = self._given()[1]
        if status in (Status.UP, Status.WARN) and not mistake:
            self._memory.keep(self._said())
        return Health(status, (mistake, *lines) if mistake else lines, _facts(done.out))

    def _given(self) -> Tuple[Mapping[str, str], str]:
        """The keywords in force, and an error about the keywords in the config, if there is one.

        The program does not know the resource's section, so the last valid keywords are remembered here.
        """
        said = self._said()
        try:
            return self._memory.in_force(said)
        except ConfigError:
            # The program reports the mistake itself, in every answer.
            return said, ""

    def _run(self, words: Tuple[str, ...], seconds: float) -> Completed:
        env = {name: value for name, value in os.environ.items() if not name.startswith(NOT_PASSED)}
        env.update({f"{PREFIX}{name.upper()}": value for name, value in self._given()[0].items()})
        return self.host.run((self.program, *words), seconds, env=env)


def _facts(text: str) -> Facts:
    pairs = (line.partition(": ") for line in text.splitlines())
    return tuple((name, value) for name, _, value in pairs)
