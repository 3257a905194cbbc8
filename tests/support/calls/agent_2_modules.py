"""Stand-ins for the modules of agent 2.1 that a driver imports. No package has that agent; tests/agents runs the real one."""

import importlib
import logging
import sys
from contextlib import contextmanager
from types import ModuleType, SimpleNamespace
from typing import Any


class AgentError(Exception):
    """As core.exceptions has it: of any other kind, the agent shows a trace."""


class AgentResource:
    """What of the agent's own base class the drivers use (core/resource.py)."""

    def __init__(self, type: str = "", rid: str = "", standby: bool = False, optional: bool = False, **_: Any) -> None:
        self.rid, self.type, self.is_standby, self.optional = rid, type, standby, optional
        self.can_rollback = self.rollback_even_if_standby = False
        self.log = logging.getLogger("agent")
        self.said: list[str] = []
        self.svc: Any = SimpleNamespace(namespace="prod", kind="svc", name="db", options=SimpleNamespace(leader=False, dry_run=False))

    def status_log(self, text: str, level: str = "warn") -> None:
        self.said.append(f"{level}: {text}")

    def action_main(self, action: str) -> None:
        """The agent's."""


def module(name: str, **content: Any) -> ModuleType:
    """A module of the agent's."""
    made = ModuleType(name)
    vars(made).update(content)
    return made


@contextmanager
def imported(driver):
    """The module of a driver, such as disk.hadrbd, and agents/v2.py."""
    status = module("core.status", UNDEF="undef", status_value=lambda word: word)
    stand_ins = (
        module("core", status=status),
        status,
        module("core.objects"),
        module("core.exceptions", Error=AgentError),
        module("core.objects.svcdict", KEYS=SimpleNamespace(register_driver=lambda *_, **__: None)),
        module("core.resource", Resource=AgentResource),
    )
    ours = f"osvc_ha.site_opensvc.drivers.resource.{driver}", "osvc_ha.agents.v2"
    sys.modules.update({made.__name__: made for made in stand_ins})
    try:
        yield [importlib.import_module(name) for name in ours]
    finally:
        for name in (*ours, *(made.__name__ for made in stand_ins)):
            sys.modules.pop(name, None)
