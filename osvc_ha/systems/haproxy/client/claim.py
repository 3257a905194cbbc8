"""On disk: which service owns HAProxy's paths, and which of the files there osvc_ha wrote. ``plan.claim`` has the rules."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.systems.haproxy.config import Config
from osvc_ha.systems.haproxy.plan.claim import FROM, is_config, is_edited, is_strange, mark_of, owner_in
from osvc_ha.systems.haproxy.state import digest_of

from .process import master_pid, stray_master


def owners(config: Config, cluster: str, host: Host) -> Mapping[str, str]:
    """Map path to the service that its mark names, as the cluster of this id sees it. ObserveError when a mark cannot be read."""
    return {path: owner_in(host.read(mark, lossy=True), cluster) for path, mark in config.marks.items()}


def is_anothers(config: Config, found: Mapping[str, str]) -> bool:
    """Does a mark name another service? Commands that name no service ignore marks."""
    return bool(config.path) and not set(found.values()) <= {"", config.path}


def runs_there(config: Config, host: Host) -> bool:
    """Does any HAProxy run with these paths? Its process counts, not its socket, because it may hang."""
    with contextlib.suppress(ObserveError):
        return bool(master_pid(config, host) or stray_master(config, host))
    return True


def claim(config: Config, step: Step, host: Host) -> None:
    """Mark both paths. ApplyError when another service has marked them since the plan was made."""
    cluster = step.arg("cluster")
    for path, owner in owners(config, cluster, host).items():
        if owner not in ("", config.path, *step.arg("from").split(FROM)):
            raise ApplyError(f"{path}: {owner} took it a moment ago; check the status again")
    for mark in config.marks.values():
        host.replace(mark, mark_of(step.arg("service"), cluster))


def refuse_anothers(config: Config, host: Host) -> None:
    """Raise ApplyError when another service has marked the paths since the plan was made: what runs there now belongs to it.

    The plan has checked the cluster in the mark, and that does not change while an HAProxy runs.
    """
    found = owners(config, "", host)
    if is_anothers(config, found):
        names = " and ".join(owner for owner in sorted(set(found.values())) if owner)
        raise ApplyError(f"{names} took {' and '.join(found)} a moment ago; check the status again")


def forget(config: Config, host: Host) -> None:
    """Remove the marks. A file of another program with that name stays."""
    for mark in config.marks.values():
        if not is_strange("owner", host.read(mark, lossy=True)):
            host.remove(mark)


def strangers(config: Config, host: Host, text: str | None, running: bool = False) -> tuple[str, ...]:
    """Return files of other programs in the places of ours. text: the content of ``config_file``. ObserveError when one cannot be read.

    running: our HAProxy runs, so the files beside its socket are ours.
    """
    found = () if is_config(text) else (str(config.config_file),)
    return found if running else (*found, *(str(path) for path in _beside(config, host)))


def _beside(config: Config, host: Host) -> Iterator[Path]:
    for path in (config.state_file, config.rejected_file, config.stamp_file, config.pid_file):
        if is_strange(path.name, host.read(path, lossy=True)):
            yield path
    for mark in config.marks.values():
        if is_strange("owner", host.read(mark, lossy=True)):
            yield mark
    if not is_config(host.read(config.trial_file, lossy=True)):
        yield config.trial_file
    yield from (path for path in config.sockets if path.exists() and not path.is_socket())


def keep_edits(config: Config, host: Host) -> None:
    """Copy a configuration of ours that a person has changed, before it is replaced or removed."""
    text = host.read(config.config_file) or ""
    if is_edited(text):
        host.replace(config.config_file.with_name(f"{config.config_file.name}.edited-{digest_of(text)[:8]}"), text)


def refuse_strangers(config: Config, host: Host) -> None:
    """Raise ApplyError when another program has written the configuration since the plan was made."""
    if not is_config(host.read(config.config_file)):
        raise ApplyError(f"{config.config_file}: another program wrote it a moment ago, so it stays as it is")


def remove_ours(config: Config, host: Host) -> None:
    """Remove the files and sockets of osvc_ha and its HAProxy. The log stays, because it may explain a failure."""
    left = set(strangers(config, host, host.read(config.config_file)))
    keep_edits(config, host)
    for path in (config.config_file, config.state_file, config.rejected_file, config.stamp_file, config.names_file, *config.sockets):
        if str(path) not in left:
            host.remove(path)
