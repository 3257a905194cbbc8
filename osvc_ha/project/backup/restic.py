"""Runs restic on one repository."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.host import Completed, Host
from osvc_ha.machine.confinement import SOURCE, confine_folder
from osvc_ha.machine.output import note
from osvc_ha.machine.ssh import spell_sftp_command
from osvc_ha.planner.errors import ApplyError, ConfigError, ObserveError
from osvc_ha.plugins.backups.kinds import SECONDS, Storage

CACHE = "/var/cache/osvc_ha/restic"
# Before a node's name: the project's repository on that node.
ON_NODE = "node:"
SFTP = re.compile(r"sftp:(?://(?P<long>[^/]+?)(?::(?P<port>\d+))?/|(?P<short>[^/:]+):)")
URL = re.compile(r"/|(?:s3|sftp|rest|b2|azure|gs|swift|rclone):.")
OPEN_SECONDS = 90.0
# The exit code of a backup that could not read some files.
INCOMPLETE = 3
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


def locate_on_node(project: str) -> Path:
    """Return where a node has a project's repository."""
    return Storage().folder / "projects" / project


def hide_login(url: str) -> str:
    """Return a repository's name for a message."""
    if url.startswith(ON_NODE):
        return f"the repository on {url.removeprefix(ON_NODE)}"
    return re.sub(r"(?<=//)([^/:@]*):[^/@]*@", r"\1@", url)


class Repository(NamedTuple):
    """Holds the way to a repository. url: restic's, or ON_NODE and a node. variables: its password, and the logins of its backend."""

    project: str
    url: str
    variables: Mapping[str, str]


class Restic:
    """Works on a repository from this node."""

    def __init__(self, repository: Repository, local: str, host: Host) -> None:
        self.name = hide_login(repository.url)
        self._repository = repository
        self._host = host
        note(*(value for name, value in repository.variables.items() if re.search("PASSWORD|SECRET|KEY|TOKEN", name)))
        self._url = repository.url
        node = repository.url.removeprefix(ON_NODE)
        if self._url.startswith(ON_NODE):
            folder = locate_on_node(repository.project)
            self._url = str(folder) if node == local else f"sftp:{node}:{folder}"

    def _attempt(self, words: Sequence[str], seconds: float, before: Sequence[str] = (), text: str = "", **more: str) -> Completed:
        options = [f"--cache-dir={CACHE}"]
        if found := SFTP.match(self._url):
            command = spell_sftp_command(found["long"] or found["short"], found["port"])
            options += ("--option", f"sftp.command={command}")
        own = {name: value for name, value in os.environ.items() if not name.startswith("RESTIC_")}
        variables = {**own, **self._repository.variables, "RESTIC_REPOSITORY": self._url, **more}
        try:
            return self._host.run([*before, "restic", *options, *words], seconds, text, variables)
        except ApplyError as error:
            is_installed = not isinstance(error.__cause__, FileNotFoundError)
            remedy = "check the way to it" if is_installed else "run `apt-get install restic` on each node"
            raise ApplyError(f"{self.name}: {str(error).partition('; ')[0]}; {remedy}") from error

    def _explain_failure(self, done: Completed) -> str:
        text = "\n".join(map(_unwrap_error, done.words.splitlines()))
        text = re.sub(f"(?: at )?{re.escape(self._url)}", "", text)
        lines = [line for line in text.splitlines() if line.strip() and not NOISE.match(line)]
        said = " ".join(dict.fromkeys((*lines[:1], *lines[-1:])))[:300].rstrip(".")
        remedy = _find_remedy(done)
        return f"{self.name}: {said}; {remedy}" if remedy else f"{self.name}: {said}"

    def _make_error(self, done: Completed) -> ApplyError:
        kind = Locked if _find_remedy(done) == LOCKED else ApplyError
        return kind(self._explain_failure(done))

    def run(self, *words: str, seconds: float = SECONDS, text: str = "", **variables: str) -> str:
        """Return the output of a command that has to succeed."""
        done = self._attempt(words, seconds, text=text, **variables)
        if done.code:
            raise self._make_error(done)
        return done.out

    def list_snapshots(self) -> list[Snapshot]:
        """Return the snapshots, the oldest first. Missing where no repository is, ConfigError for another password."""
        done = self._attempt(("snapshots", "--json", "--no-lock"), OPEN_SECONDS)
        if _is_missing(done):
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

    def add_folder(self, folder: Path, name: str, tags: Sequence[str], excluded: Sequence[str] = ()) -> int:
        """Save a folder that no link leads to, and return its bytes. A file that disappears meanwhile is no error."""
        options = (f"--host={name}", *(f"--tag={tag}" for tag in tags), *(f"--exclude={SOURCE}/{path}" for path in excluded))
        view = confine_folder(SOURCE, "/", str(folder).lstrip("/"))
        done = self._attempt(("backup", "--json", "--quiet", *options, SOURCE), SECONDS, view)
        errors = [line for line in done.err.splitlines() if not re.search(r"no such file|\"Err\":2\b|could not be read|^$", line)]
        if done.code and (done.code != INCOMPLETE or errors):
            raise self._make_error(done._replace(err="\n".join(errors).replace(SOURCE, str(folder))))
        return int(json.loads(done.out.strip().splitlines()[-1]).get("total_bytes_processed", 0))

    def fetch_folder(self, snapshot: Snapshot, into: Path) -> Path:
        """Restore what ``add_folder`` has saved below an empty folder, and return where it is."""
        self.run("restore", "--quiet", "--no-lock", f"--target={into}", snapshot.id)
        return into / SOURCE.lstrip("/")

    def copy_from(self, folder: Path, ids: Sequence[str]) -> None:
        """Copy snapshots from a repository of this node with the same password. The first copy makes this repository."""
        password = {"RESTIC_FROM_PASSWORD": self._repository.variables["RESTIC_PASSWORD"]}
        words = "copy", "--quiet", f"--from-repo={folder}", *ids
        done = self._attempt(words, SECONDS, (), "", **password)
        if _is_missing(done):
            # With other parameters nothing would be deduplicated, when this repository takes the next backup.
            self.run("init", f"--from-repo={folder}", "--copy-chunker-params", seconds=OPEN_SECONDS, text="", **password)
            done = self._attempt(words, SECONDS, (), "", **password)
        if done.code:
            raise self._make_error(done)


def _find_remedy(done: Completed) -> str | None:
    return next((remedy for sign, remedy in REMEDIES.items() if sign in done.err), None)


def _is_missing(done: Completed) -> bool:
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
