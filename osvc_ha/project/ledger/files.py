"""This node's copy of each project's head and revisions. Revisions have the secrets, so only root reads them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.records import DamagedRecord
from osvc_ha.project.plan.observed import PREPARED_FORMAT, Prepared
from osvc_ha.project.plan.revision import Revision, load_revision, name_revision
from osvc_ha.project.plan.votes import VOTE_FORMAT, Ballot, Vote, accept_head, promise_ballot

PROJECTS = Path("/var/lib/osvc_ha/projects")
RUNTIME = Path("/run/osvc_ha/projects")
VOTE = "head.json"
PREPARED = "prepared.json"
REVISIONS = "revisions"
FILE = 0o600
FOLDER = 0o700
LOCK_SECONDS = 30.0
MOST_LOADED = 32
# Each start in the node process needs its revision. A name has only one content.
_loaded: dict[str, Revision] = {}


class Standing(NamedTuple):
    """Describes a node. revisions: those that it has whole. is_writing: a command there has the project's lock."""

    vote: Vote
    revisions: Sequence[str]
    is_writing: bool


def list_known(host: Host) -> Sequence[str]:
    """Return the projects of which this node has heard, also the removed ones."""
    return host.names(PROJECTS)


def locate_writer_lock(project: str) -> Path:
    """Return the file that a writer keeps locked. The kernel frees it when that writer dies."""
    return RUNTIME / f"{project}.writer"


def locate_log(project: str) -> Path:
    """Return the log of the work that this node does by itself."""
    return RUNTIME / f"{project}.log"


def lock_part(project: str, part: str, host: Host, seconds: float = LOCK_SECONDS) -> AbstractContextManager[None]:
    """Keep the other processes of this node from changing a file of a project."""
    return host.lock(RUNTIME / f"{project}.{part}.lock", seconds)


def is_writing(project: str, host: Host) -> bool:
    """Has a process of this node the writer's lock?"""
    try:
        # Another question may have it for a moment.
        with host.lock(locate_writer_lock(project), 0.05):
            return False
    except ApplyError:
        return True


def make_folder(project: str, host: Host) -> Path:
    """Return a project's folder, which only root enters."""
    host.make_directory(PROJECTS.parent, 0o755)
    host.make_directory(PROJECTS, FOLDER)
    host.make_directory(PROJECTS / project, FOLDER)
    return PROJECTS / project


def _write_file(project: str, name: str, text: str, host: Host) -> None:
    host.replace(make_folder(project, host) / name, text, FILE, FOLDER)


def read_vote(project: str, host: Host) -> Vote:
    """Return what this node has stored."""
    file = PROJECTS / project / VOTE
    text = host.read(file)
    return Vote() if text is None else VOTE_FORMAT.load(text, file)


def read_prepared(project: str, host: Host) -> Prepared:
    """Return what this node has prepared. If that record is damaged, the node prepares again."""
    file = PROJECTS / project / PREPARED
    try:
        return PREPARED_FORMAT.load(host.read(file) or "", file)
    except DamagedRecord:
        return Prepared()


def write_prepared(project: str, prepared: Prepared, host: Host) -> None:
    """Note what this node has prepared."""
    _write_file(project, PREPARED, PREPARED_FORMAT.dump(prepared), host)


@answerable
def find_revision_text(host: Host, project: str, name: str) -> str | None:
    """Return a revision's file; None unless this node has it whole."""
    text = host.read(PROJECTS / project / REVISIONS / name, lossy=True)
    return text if text and name_revision(int(name.partition("-")[0]), text) == name else None


def read_revision(project: str, name: str, host: Host) -> Revision:
    """Return a revision that this node's head names."""
    if known := _loaded.get(name):
        return known
    file = PROJECTS / project / REVISIONS / name
    text = find_revision_text(host, project, name)
    if text is None:
        raise ObserveError(f"{file}: is missing or damaged; `osvc-ha update {project} --yes` copies it from another node")
    revision = load_revision(text, file)
    if len(_loaded) >= MOST_LOADED:
        _loaded.clear()
    _loaded[name] = revision
    return revision


@answerable
def read_standing(host: Host, project: str) -> Standing:
    """Return what a writer has to know of this node."""
    vote = read_vote(project, host)
    whole = [name for name in vote.head.names if find_revision_text(host, project, name)]
    return Standing(vote, whole, is_writing(project, host))


@answerable
def promise(host: Host, project: str, ballot: Ballot, seen: Ballot) -> Standing | None:
    """Promise to store no head of an earlier writer; None if another writer has come first."""
    with lock_part(project, VOTE, host):
        vote = promise_ballot(read_vote(project, host), ballot, seen)
        if vote is None:
            return None
        _write_file(project, VOTE, VOTE_FORMAT.dump(vote), host)
        return read_standing(host, project)


@answerable
def accept(host: Host, project: str, offered: Vote, texts: Mapping[str, str]) -> bool:
    """Store a head, after the revisions that this node lacks of it. False if a later writer has its promise."""
    with lock_part(project, VOTE, host):
        vote = accept_head(read_vote(project, host), offered)
        if vote is None:
            return False
        for name, text in texts.items():
            _write_file(project, f"{REVISIONS}/{name}", text, host)
        _write_file(project, VOTE, VOTE_FORMAT.dump(vote), host)
        folder = PROJECTS / project / REVISIONS
        for name in {*host.names(folder)} - {*vote.head.names}:
            host.remove(folder / name)
        return True
