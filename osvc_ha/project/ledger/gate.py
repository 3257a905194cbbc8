"""Keeps a node from starting what it has not prepared, or what the project has left behind while the node was away.

A failover waits for this, so it reads only this node's files, unless they may be out of date.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from osvc_ha import PROGRAM
from osvc_ha.cluster.imported import DATA, DIGEST, PROJECT
from osvc_ha.cluster.projects import read_namespace
from osvc_ha.cluster.types import Object
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError, UnsafePlan
from osvc_ha.project.plan.revision import read_version

from . import files

COMMAND = "catch-up"
FETCH_SECONDS = 540.0


def locate_confirmation(project: str) -> Path:
    """Return the file which says that this node has tried to learn a project's head since its boot."""
    return files.RUNTIME / f"{project}.asked"


def find_refusal(service: Object, host: Host) -> str | None:
    """Return why this node must not start a service, by what it knows."""
    project = read_namespace(service.path)
    head = files.read_vote(project, host).head
    if not head.last:
        return None
    if PROJECT in service.env and DIGEST not in service.env:
        return None if head.goal else "its import was taken back"
    revisions = (files.read_revision(project, name, host).parts for name in (head.current, head.trying) if name)
    known = [revision[service.path] for revision in revisions if service.path in revision]
    own = [wanted for wanted in known if wanted.version == read_version(service)]
    if not own:
        return f"its config is of another revision of {project}" if known else f"it is no longer in {project}"
    prepared = files.read_prepared(project, host)
    if not any(prepared.has_fetched(service.path, wanted) for wanted in own):
        return "this node lacks its images, secrets or files"
    if not any(prepared.has_installed(service.path, wanted) for wanted in known):
        return "this node has other files for it"
    return None


def admit_start(service: Object, host: Host) -> None:
    """Raise UnsafePlan unless this node may start a service, after it has tried to catch up."""
    if not service.env.keys() & {PROJECT, DATA}:
        return
    project = read_namespace(service.path)

    def is_current() -> bool:
        with suppress(HaError):
            return host.read(locate_confirmation(project)) is not None and find_refusal(service, host) is None
        return False

    if is_current():
        return
    with files.lock_part(project, COMMAND, host, FETCH_SECONDS):
        if is_current():
            return
        failure = _catch_up(project, host)
    refusal = find_refusal(service, host)
    if refusal is None:
        return
    cause = f" ({failure})" if failure else ""
    raise UnsafePlan(f"{service.path} is not started here, because {refusal}{cause}; see `osvc-ha status {project}`")


def _catch_up(project: str, host: Host) -> str:
    """Return why that has failed; "" if it has not. What the node knows decides then."""
    try:
        done = host.run([PROGRAM, COMMAND, project, "--here"], FETCH_SECONDS)
    except HaError as error:
        return str(error)
    return done.words if done.code else ""
