"""What is asked of a server: its survey, its software, and once it has osvc_ha, any function of ours."""

from __future__ import annotations

import json
import math
import shlex
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from importlib.resources import files
from typing import Any, Concatenate, cast, get_type_hints

from osvc_ha.admin.setup.sessions import Session
from osvc_ha.admin.setup.software import Needs
from osvc_ha.admin.setup.survey import Survey, parse_survey
from osvc_ha.admin.setup.wheel import build_wheel
from osvc_ha.host import Completed, Host
from osvc_ha.machine import peers
from osvc_ha.planner.errors import ApplyError, ObserveError

PROGRAM = "/opt/osvc-ha/bin/osvc-ha"
CACHE = "/var/cache/osvc_ha"
LOG = "/var/log/osvc-ha-init.log"
SURVEY_SECONDS = 60.0
STALL_SECONDS = 120.0
PAUSE_SECONDS = 1.0
# For a slow line, on top of the wait for apt.
DOWNLOAD_SECONDS = 3600.0
# A step of a command that was killed may still run. Servers that a step starts must not inherit the lock.
IN_TURN = ("flock", "--close", "/run/osvc-ha-init.lock")


def survey_server(session: Session) -> Survey:
    """Return what a server is."""
    return parse_survey(session.destination, session.run(["sh", "-s"], SURVEY_SECONDS, _read_script("survey.sh", {})).out)


@dataclass(frozen=True)
class Server:
    """A server by its node's name. seconds: the time limit for each step."""

    name: str
    session: Session
    seconds: float

    def provide(self, needs: Needs, agent_version: str) -> None:
        """Install what it lacks. agent_version: of the package that the other nodes have, or ""."""
        variables = {
            "SECONDS_FOR_APT": str(int(self.seconds)),
            "PACKAGES": " ".join(needs.packages),
            "MODULES": " ".join(needs.modules),
            "UNITS": " ".join(needs.units),
            "VENDOR": needs.vendor,
            "AGENT_VERSION": agent_version,
            "COMPOSE": "yes" if needs.fetches_compose else "",
            "WHEEL": self._send_wheel() if needs.lacks_osvc_ha else "",
        }
        done = self.session.run([*IN_TURN, "sh", "-s"], self.seconds + DOWNLOAD_SECONDS, _read_script("provide.sh", variables))
        if done.code:
            raise ApplyError(f"{self.name}: the installation has failed: {done.words}; see {LOG} there, and repeat this command")

    def ask[**Arguments, ResultT](
        self, function: Callable[Concatenate[Host, Arguments], ResultT], /, *arguments: Arguments.args, **named: Arguments.kwargs
    ) -> ResultT:
        """Call a function there, as ``Peer.ask`` does. It is called again while it cannot read the state, as from a busy agent."""
        request = peers.write_request(function, arguments, named)
        give_up = math.inf
        while True:
            try:
                return cast(ResultT, self._send_request(request, get_type_hints(function)["return"]))
            except ObserveError as error:
                # From the first failure on, because a step may have worked for minutes before it.
                give_up = min(give_up, time.monotonic() + min(self.seconds, STALL_SECONDS))
                if isinstance(error, peers.Unreached) or time.monotonic() >= give_up:
                    raise
            time.sleep(PAUSE_SECONDS)

    def _send_request(self, request: str, kind: object) -> object:
        # Each of a step's own waits has the time limit, and its error says more than our silence would.
        done = self.session.run([*IN_TURN, PROGRAM, peers.COMMAND], 3 * self.seconds, request.encode())
        line = peers.find_answer(done.out)
        with peers.naming_node(self.name):
            if line is None:
                raise ApplyError(f"osvc-ha has ended without an answer: {done.err.strip().rpartition('\n')[2]}; repeat this command")
            return peers.convert_value(peers.read_answer(line).value, kind)

    def run(self, *words: str, given: str = "") -> Completed:
        """Run a command of osvc-ha there."""
        return self.session.run([*IN_TURN, PROGRAM, *words], 3 * self.seconds, given.encode())

    def read_document(self, key: str, *words: str) -> dict[str, Any]:
        """Return the JSON of a command, whatever its exit code. ApplyError if it lacks this key."""
        done = self.run(*words, "--format=json")
        # A login may print before it.
        _, brace, rest = f"\n{done.out}".partition("\n{\n")
        document: dict[str, Any] = json.loads(brace + rest) if brace else {}
        if key not in document:
            raise ApplyError(f"{self.name}: osvc-ha {words[0]}: {document.get('error', {}).get('message') or done.words}")
        return document

    def _send_wheel(self) -> str:
        name, content = build_wheel()
        for argv, given in ((["mkdir", "-p", CACHE], b""), (["dd", f"of={CACHE}/{name}", "status=none"], content)):
            done = self.session.run([*IN_TURN, *argv], self.seconds + DOWNLOAD_SECONDS, given)
            if done.code:
                raise ApplyError(f"{self.name}: {done.words}; make room there, and repeat this command")
        return f"{CACHE}/{name}"


def _read_script(name: str, variables: Mapping[str, str]) -> bytes:
    values = "".join(f"{variable}={shlex.quote(value)}\n" for variable, value in variables.items())
    return values.encode() + files(__package__).joinpath(name).read_bytes()
