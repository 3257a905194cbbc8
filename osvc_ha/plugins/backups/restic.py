"""Runs restic on one repository, and explains its failures."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from osvc_ha.host import Completed, Host
from osvc_ha.machine.child import PIPES, Redirection
from osvc_ha.machine.output import note
from osvc_ha.planner.errors import ApplyError, ConfigError, ObserveError

from .kinds import SECONDS

OPEN_SECONDS = 90.0
INSTALL = "run `apt-get install restic` on each node"
MISSING = re.compile(r"does(?: not|n't) exist|no such file|Not ?Found|: 404\b")
UNREACHED = re.compile(
    r"dial tcp|connection refused|Access (?:Denied|Key)|signature|unable to start the sftp|ssh:|no such host", re.IGNORECASE
)
LOCKED = "another restic works on it; wait for that, or run `restic unlock` if it has ended"
# The lines of a stack trace, and a question that follows any failure to open.
NOISE = re.compile(r"\s|\S+\.\S+$|Is there a repository")
# A part of restic's message -> the remedy. The first that fits is given.
REMEDIES = {
    "wrong password": "it has another password; name another repository, or give that password by --password-file",
    "no space left": "its disk is full; make room there, or lower --keep",
    "SSH_FX_FAILURE": "its disk may be full; make room there, or lower --keep",
    "already locked": LOCKED,
    "Host key verification": "log in there once by ssh, from each node",
    "unable to start the sftp": "check that root of each node logs in there by ssh, with its key",
    "permission denied": "let that account write there",
    "dial tcp": "check that each node reaches that server",
    **dict.fromkeys(("Access Denied", "Access Key", "signature"), "give its logins by --credentials"),
}


class Missing(ObserveError):
    """No repository is at that place."""


class Locked(ApplyError):
    """Another restic has a lock on the repository, or has left one behind."""


class Snapshot(NamedTuple):
    """Describes a snapshot. host: what it has, because restic finds the one before by that. tags: name -> values."""

    id: str
    host: str
    tags: Mapping[str, Sequence[str]]


class Program:
    """Works on a repository from this node. name: for messages. variables: its password, and the logins of its backend."""

    remedies: Mapping[str, str] = REMEDIES

    def __init__(self, name: str, url: str, variables: Mapping[str, str], options: Sequence[str], host: Host) -> None:
        self.name = name
        self._url = url
        self._variables = variables
        self._options = options
        self._host = host
        note(*(value for name, value in variables.items() if re.search("PASSWORD|SECRET|KEY|TOKEN", name)))

    def _attempt(
        self, words: Sequence[str], seconds: float, before: Sequence[str] = (), text: str = "", files: Redirection = PIPES, /, **more: str
    ) -> Completed:
        own = {name: value for name, value in os.environ.items() if not name.startswith("RESTIC_")}
        variables = {**own, **self._variables, "RESTIC_REPOSITORY": self._url, **more}
        try:
            return self._host.run([*before, "restic", *self._options, *words], seconds, text, variables, files)
        except ApplyError as error:
            is_installed = not isinstance(error.__cause__, FileNotFoundError)
            remedy = "check the way to it" if is_installed else INSTALL
            raise ApplyError(f"{self.name}: {str(error).partition('; ')[0]}; {remedy}") from error

    def _find_remedy(self, done: Completed) -> str | None:
        return next((remedy for sign, remedy in self.remedies.items() if sign in done.err), None)

    def _explain_failure(self, done: Completed) -> str:
        text = "\n".join(map(_unwrap_error, done.words.splitlines()))
        text = re.sub(f"(?: at )?{re.escape(self._url)}", "", text)
        lines = [line for line in text.splitlines() if line.strip() and not NOISE.match(line)]
        said = " ".join(dict.fromkeys((*lines[:1], *lines[-1:])))[:300].rstrip(".")
        remedy = self._find_remedy(done)
        return f"{self.name}: {said}; {remedy}" if remedy else f"{self.name}: {said}"

    def _make_error(self, done: Completed) -> ApplyError:
        kind = Locked if self._find_remedy(done) == LOCKED else ApplyError
        return kind(self._explain_failure(done))

    def run(self, *words: str, seconds: float = SECONDS, text: str = "", **variables: str) -> str:
        """Return the output of a command that has to succeed."""
        done = self._attempt(words, seconds, (), text, **variables)
        if done.code:
            raise self._make_error(done)
        return done.out

    def stream(self, files: Redirection, *words: str) -> None:
        """Run a command that has to succeed, with a file as its input or its output."""
        done = self._attempt(words, SECONDS, (), "", files)
        if done.code:
            raise self._make_error(done)

    def list_snapshots(self) -> list[Snapshot]:
        """Return the snapshots, the oldest first. Missing where no repository is, ConfigError for another password."""
        done = self._attempt(("snapshots", "--json", "--no-lock"), OPEN_SECONDS)
        if is_missing(done):
            raise Missing(f"{self.name}: has no backup")
        if done.code:
            kind = ConfigError if "wrong password" in done.err else ObserveError
            raise kind(self._explain_failure(done))
        return [_parse_snapshot(entry) for entry in json.loads(done.out) or ()]

    def list_locks(self) -> list[tuple[str, int]]:
        """Return the machine and the process of each lock."""
        ids = self.run("list", "locks", "--no-lock", "--quiet", seconds=OPEN_SECONDS).split()
        shown = (self._attempt(("cat", "lock", identity, "--no-lock", "--quiet"), OPEN_SECONDS) for identity in ids)
        return [(lock["hostname"], lock["pid"]) for lock in (json.loads(done.out) for done in shown if not done.code)]


def is_missing(done: Completed) -> bool:
    """Has a command failed because no repository is at that place?"""
    return bool(done.code and MISSING.search(done.err) and not UNREACHED.search(done.err))


def _unwrap_error(line: str) -> str:
    """Return the message in a line. With --json, restic 0.17 and later write their errors as JSON too."""
    with suppress(ValueError, LookupError, TypeError):
        entry = json.loads(line)
        return str(entry["message"] if "message" in entry else entry["error"]["message"])
    return line


def _parse_snapshot(entry: Mapping[str, Any]) -> Snapshot:
    tags: dict[str, list[str]] = {}
    for name, _, value in (tag.partition("=") for tag in entry.get("tags") or ()):
        tags.setdefault(name, []).append(value)
    return Snapshot(entry["id"], entry.get("hostname", ""), tags)
