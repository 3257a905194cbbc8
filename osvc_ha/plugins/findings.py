"""The result of one check of the doctor. Pure."""

from __future__ import annotations

import shlex
from dataclasses import dataclass
from enum import Enum

from osvc_ha.cluster.agent_words import Words, spell_words


class Verdict(Enum):
    """The result of a check. UNKNOWN: it cannot be determined here, which is no problem."""

    OK = "ok"
    WARN = "warn"
    FAIL = "fail"
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class Change:
    """What `doctor --fix` does: write ``text`` to ``file``, if there is one, and run a command.

    shared: the change reaches all nodes. tries: how often a command that fails is run.
    om: the agent's commands of which it consists, ``pause`` seconds apart; without them a shell runs it.
    """

    command: str
    file: str = ""
    text: str = ""
    shared: bool = False
    tries: int = 1
    om: tuple[Words, ...] = ()
    pause: int = 0

    def __str__(self) -> str:
        """As a person would type it."""
        folder = self.file.rpartition("/")[0]
        written = f"mkdir -p {folder} && printf '%s\\n' {shlex.join(self.text.splitlines())} >{self.file} && " if self.file else ""
        return written + self.command


@dataclass(frozen=True)
class Finding:
    """Holds the result of one check.

    found: one sentence. fix: the command that solves the problem, "" if there is none. changes: the same for `doctor --fix`.
    """

    verdict: Verdict
    found: str
    fix: str = ""
    changes: tuple[Change, ...] = ()


def ok(found: str) -> Finding:
    """Return a finding without a problem."""
    return Finding(Verdict.OK, found)


def warn(found: str, fix: str, *changes: Change) -> Finding:
    """It works today, but a failover may not."""
    return Finding(Verdict.WARN, found, fix, changes)


def advise(found: str, *changes: Change) -> Finding:
    """Return a warning whose fix is these changes."""
    return warn(found, " && ".join(map(str, changes)), *changes)


def fail(found: str, fix: str, *changes: Change) -> Finding:
    """It does not work, or will lose data."""
    return Finding(Verdict.FAIL, found, fix, changes)


def change_by_om(*commands: Words, shared: bool = False, tries: int = 1, pause: int = 0) -> Change:
    """Return a change that these commands of the agent make, one after the other."""
    text = f" && sleep {pause} && ".join(map(spell_words, commands))
    return Change(text, shared=shared, tries=tries, om=commands, pause=pause)


def drop_in(unit: str, name: str, text: str) -> Change:
    """Return the settings for a unit of systemd, in a file of our own."""
    return Change("systemctl daemon-reload", f"/etc/systemd/system/{unit}.service.d/osvc-ha-{name}.conf", text)


def unknown(found: str, fix: str = "") -> Finding:
    """It cannot be determined here."""
    return Finding(Verdict.UNKNOWN, found, fix)
