"""A project's repository of restic: where it is, and how folders and copies get into it."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine.confinement import SOURCE, confine_folder
from osvc_ha.machine.ssh import spell_sftp_command
from osvc_ha.plugins.backups.kinds import SECONDS, Storage
from osvc_ha.plugins.backups.restic import OPEN_SECONDS, Locked, Missing, Program, Snapshot, is_missing

__all__ = ["ON_NODE", "OPEN_SECONDS", "URL", "Locked", "Missing", "Repository", "Restic", "Snapshot", "hide_login", "locate_on_node"]

CACHE = "/var/cache/osvc_ha/restic"
# Before a node's name: the project's repository on that node.
ON_NODE = "node:"
SFTP = re.compile(r"sftp:(?://(?P<long>[^/]+?)(?::(?P<port>\d+))?/|(?P<short>[^/:]+):)")
URL = re.compile(r"/|(?:s3|sftp|rest|b2|azure|gs|swift|rclone):.")
# The exit code of a backup that could not read some files.
INCOMPLETE = 3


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


class Restic(Program):
    """Works on a project's repository from this node."""

    def __init__(self, repository: Repository, local: str, host: Host) -> None:
        url = repository.url
        if url.startswith(ON_NODE):
            node = url.removeprefix(ON_NODE)
            folder = locate_on_node(repository.project)
            url = str(folder) if node == local else f"sftp:{node}:{folder}"
        options = [f"--cache-dir={CACHE}"]
        if found := SFTP.match(url):
            command = spell_sftp_command(found["long"] or found["short"], found["port"])
            options += ("--option", f"sftp.command={command}")
        super().__init__(hide_login(repository.url), url, repository.variables, options, host)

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
        password = {"RESTIC_FROM_PASSWORD": self._variables["RESTIC_PASSWORD"]}
        words = "copy", "--quiet", f"--from-repo={folder}", *ids
        done = self._attempt(words, SECONDS, **password)
        if is_missing(done):
            # With other parameters nothing would be deduplicated, when this repository takes the next backup.
            self.run("init", f"--from-repo={folder}", "--copy-chunker-params", seconds=OPEN_SECONDS, text="", **password)
            done = self._attempt(words, SECONDS, **password)
        if done.code:
            raise self._make_error(done)
