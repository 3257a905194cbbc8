"""``mongod.<parameter>`` of a service, on this node's mongod."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Tuple

from osvc_ha.host import Host
from osvc_ha.machine.tuner import Tuner
from osvc_ha.planner.types import Step
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.state import Desired
from osvc_ha.systems.mongo.state.replies import CONNECTION_LINES

from .link import Fault, Trouble, session
from .peers import own_peer


class Parameters(Tuner):
    """By getParameter and setParameter. Names are compared in lower case, as agents may pass them on."""

    prefix, reserved = "mongod.", f"password|^(tls|ssl|clusterauth)mode$|^quiet$|^{CONNECTION_LINES.lower()}$"

    def __init__(self, wanted: Desired, host: Host) -> None:
        super().__init__(Path(wanted.config.directory), host)
        self._peer = own_peer(wanted.config, wanted.member_at(wanted.local), host)

    def read(self, names: Collection[str]) -> Tuple[str, Mapping[str, str]]:
        """The values as JSON."""
        with session(self._peer) as talk:
            process, every = talk.hello().get("topologyVersion", {}).get("processId"), talk.ask("getParameter", "*")
        return str(process), {name.lower(): json.dumps(value, default=str) for name, value in every.items() if name.lower() in names}

    def write(self, name: str, value: str) -> str:
        """What is no JSON is a text."""
        typed: object = value
        with suppress(ValueError):
            typed = json.loads(value)
        try:
            with session(self._peer) as talk:
                spelled, old = next(pair for pair in talk.ask("getParameter", "*").items() if pair[0].lower() == name)
                if isinstance(old, bool) and not isinstance(typed, bool):
                    # mongod would take "no" for true.
                    return "write true or false"
                talk.ask("setParameter", 1, "admin", **{spelled: typed})
        except OverflowError:
            return "the number is too large"
        except Trouble as trouble:
            if trouble.fault is not Fault.COMMAND:
                raise
            return trouble.words
        return ""


def _apply(config: Config, step: Step, host: Host) -> None:
    Parameters(step.context, host).apply(step)


DO = {"tune": _apply, "untune": _apply}
