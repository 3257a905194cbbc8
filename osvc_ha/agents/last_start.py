"""How the last START of a resource has ended since this node's boot. The agents keep only that it has failed, not why."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

from osvc_ha.host import Host
from osvc_ha.machine.processes import identity
from osvc_ha.planner.errors import HaError

DIRECTORY = Path("/run/osvc_ha/starts")
LONGEST = 600


class LastStart(NamedTuple):
    """One resource. rid: its section; "" for a command by hand, of which nothing is kept."""

    service: str
    rid: str
    host: Host

    def note(self, error: str) -> None:
        """error: "" for a START that has ended well. A full disk is no error."""
        with contextlib.suppress(HaError):
            if self.rid:
                self.host.replace(self._folder / quote(self.rid, safe=""), f"{self._caller()}\n{error[:LONGEST]}", 0o600)

    def forget(self) -> None:
        """The service is unprovisioned. Agent 3's triggers do not name the resource, so all of the service's are forgotten."""
        with contextlib.suppress(HaError):
            self.host.remove_tree(self._folder)

    def error(self) -> str:
        """Why it has failed; "" if it has not."""
        return self._text().partition("\n")[2]

    def is_of_this_action(self) -> bool:
        """Has it ended well, in the same process of the agent that runs this command?"""
        return self._text() == f"{self._caller()}\n"

    @property
    def _folder(self) -> Path:
        return DIRECTORY / quote(self.service, safe="")

    def _text(self) -> str:
        with contextlib.suppress(HaError):
            return (self.host.read(self._folder / quote(self.rid, safe=""), lossy=True) or "") if self.rid else ""
        return ""

    def _caller(self) -> str:
        return f"{os.getppid()} {identity(os.getppid(), self.host)}"
