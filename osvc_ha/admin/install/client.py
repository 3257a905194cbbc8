"""Reads the state of a node, and does the steps."""

from __future__ import annotations

import os
import stat
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from osvc_ha.admin.install.drivers import list_users
from osvc_ha.admin.install.plan import list_wanted_links
from osvc_ha.admin.install.state import HOOK, LABEL, REJOIN, Actual, Agent, Found, Places
from osvc_ha.agents.feed import Feed, local_name
from osvc_ha.agents.om import Om
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, HaError, ObserveError
from osvc_ha.planner.types import Step


def observe(places: Places, om: Om | None, host: Host) -> Actual:
    """Return the present state. ObserveError when a path cannot be read. An agent that does not answer is no error."""
    paths = {*map(Path, list_wanted_links(places)), *_list_our_links(places)}
    entries = {str(path): look_at_path(path) for path in sorted(paths)}
    files = [places.share / name for name in places.files]
    dull = tuple(str(file) for file in files if not os.access(file, os.X_OK))
    unlinked = [name for name in places.drivers if places.site and not os.path.lexists(places.site / name)]
    try:
        return Actual(entries, dull, _read_agent(om, unlinked, host) if om else None)
    except ObserveError as error:
        return Actual(entries, dull, None, str(error))


def look_at_path(path: Path) -> Found:
    """Return what exists at a path. Links are not followed."""
    try:
        mode = path.lstat().st_mode
        if stat.S_ISLNK(mode):
            return Found("link", os.readlink(path))
    except FileNotFoundError, NotADirectoryError:
        return Found("absent")
    except OSError as error:
        raise ObserveError(f"{path}: cannot be read: {error.strerror}") from error
    return Found("directory" if stat.S_ISDIR(mode) else "file")


def _list_our_links(places: Places) -> tuple[Path, ...]:
    """Return every link in directories that only osvc_ha uses, and every link to one of its drivers, also from other versions."""
    folders = [places.stable / "bin", places.stable / "hooks", *(places.stable / "service_templates" / version for version in ("2.1", "3"))]
    found = [path for folder in folders for path in _list_entries(folder) if path.is_symlink()]
    groups = _list_entries(places.site / "resource") if places.site else ()
    for group in groups:
        found += [path for path in _list_entries(group) if path.is_symlink() and "/osvc_ha/site_opensvc/" in os.readlink(path)]
    return tuple(found)


def _list_entries(folder: Path) -> tuple[Path, ...]:
    try:
        return tuple(sorted(folder.iterdir()))
    except FileNotFoundError, NotADirectoryError:
        return ()
    except OSError as error:
        raise ObserveError(f"{folder}: cannot be read: {error.strerror}") from error


def _read_agent(om: Om, unlinked: Sequence[str], host: Host) -> Agent:
    config = om.cluster_config()
    agent = Agent(om.version, config.get(HOOK, {}), om.node_value(f"labels.{LABEL}"), None, config.get(REJOIN, {}))
    try:
        cluster = Feed(host).read()
    except HaError:
        # A stopped daemon does not know the other nodes, and checks every service when it starts.
        return agent
    others = tuple(sorted(name for name, node in cluster.nodes.items() if name != local_name() and node.labels.get(LABEL)))
    return replace(agent, others=others, driverless=list_users(cluster, unlinked))


def apply(step: Step, places: Places, om: Om | None) -> None:
    """Take one step. ApplyError contains the message of the system or of ``om``."""
    if step.do in FILES:
        try:
            FILES[step.do](Path(step.on), dict(step.args), places)
        except OSError as error:
            raise ApplyError(f"{error.filename or step.on}: {error.strerror}") from error
    elif om is not None:
        _tell_agent(om, step)


def _tell_agent(om: Om, step: Step) -> None:
    section = step.on.strip("[]")
    if step.do in ("hook", "hook-rejoin"):
        om.set_cluster({f"{section}.{key}": value for key, value in step.args})
    elif step.do == "unhook":
        om.remove_cluster_section(section, ("events", "command"))
    elif step.do == "label":
        om.set_node({f"labels.{LABEL}": step.arg("value")})
    elif step.do == "unlabel":
        om.unset_node(f"labels.{LABEL}")
    elif step.do == "recheck":
        om.refresh_status(step.on)
    else:
        raise ApplyError(f"{step.do}: unknown step; this is a bug in osvc_ha")


def _make_link(path: Path, args: Mapping[str, str], places: Places) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    if not path.is_symlink():
        # symlink_to fails if a file has appeared in the meantime, so none is replaced.
        path.symlink_to(args["target"])
        return
    fresh = path.with_name(f".{path.name}.{os.getpid()}")
    fresh.symlink_to(args["target"])
    os.replace(fresh, path)


def _make_executable(path: Path, args: Mapping[str, str], places: Places) -> None:
    path.chmod(path.stat().st_mode | 0o111)


def _remove_link(path: Path, args: Mapping[str, str], places: Places) -> None:
    if path.is_symlink():
        path.unlink()
    if path == places.command:
        # The directory belongs to the system.
        return
    if path.suffix == ".py":
        # Python stores compiled files beside the link, not beside its target.
        for compiled in (path.parent / "__pycache__").glob(f"{path.stem}.*.pyc"):
            compiled.unlink()
        _remove_if_empty(path.parent / "__pycache__")
    tops = {places.stable.parent, places.agent_root}
    for folder in path.parents:
        if folder in tops or not _remove_if_empty(folder):
            return


def _remove_if_empty(folder: Path) -> bool:
    try:
        folder.rmdir()
    except OSError:
        # It contains other files, or does not exist.
        return False
    return True


FILES: dict[str, Callable[[Path, Mapping[str, str], Places], None]] = {
    "link": _make_link,
    "executable": _make_executable,
    "unlink": _remove_link,
}
