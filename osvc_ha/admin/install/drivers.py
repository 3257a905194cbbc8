"""Checks agent 2.1's view of the drivers: can its Python import them, and does its daemon still use older ones?

The agent silently drops a resource whose driver cannot be imported (opensvc, core/objects/builder.py: `except Exception:
return`). The check therefore uses the agent's own Python.
"""

from __future__ import annotations

import json
import math
from collections.abc import Iterable, Mapping
from pathlib import Path, PurePath

from osvc_ha.admin.install.places import AgentPython
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ObserveError

SECONDS = 20.0
# `import opensvc` puts the agent's modules on the path (opensvc/__init__.py). The agent treats any exception as a missing driver.
TRY = """
import importlib, json, sys
import opensvc
told = {}
for name in sys.argv[1:]:
    try:
        importlib.import_module("site_opensvc.drivers." + name)
        told[name] = ""
    except BaseException as error:
        told[name] = "%s: %s" % (type(error).__name__, error)
print(json.dumps(told))
"""


def find_import_errors(python: AgentPython, drivers: Iterable[str], host: Host) -> dict[str, str]:
    """Map driver (``resource/app/haredis.py``) -> its import error in the agent's Python, "" if it has none.

    ObserveError when that Python does not run.
    """
    modules = {name[:-3].replace("/", "."): name for name in drivers}
    if not modules:
        return {}
    path = ":".join(part for part in (str(python.root), python.path) if part)
    env = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "PYTHONPATH": path, "PYTHONDONTWRITEBYTECODE": "1"}
    try:
        done = host.run([python.program, "-c", TRY, *modules], SECONDS, env=env)
        reported = json.loads(done.out.strip().rpartition("\n")[2] or "null")
    except (ApplyError, ValueError) as error:
        raise ObserveError(f"agent 2.1's Python, {python.program}: {error}") from error
    if done.code or not isinstance(reported, dict):
        raise ObserveError(f"agent 2.1's Python, {python.program}: {done.words}")
    return {name: str(reported.get(module, "not tried")) for module, name in modules.items()}


def list_types(drivers: Iterable[str]) -> tuple[str, ...]:
    """Return the values of ``type =`` for these drivers."""
    return tuple(PurePath(name).stem for name in drivers)


def list_users(cluster: Cluster, drivers: Iterable[str]) -> tuple[str, ...]:
    """Return the objects with a config on this node that use one of these types. The daemon has loaded their drivers."""
    types = set(list_types(drivers))
    return tuple(
        path
        for path, service in sorted(cluster.objects_here().items())
        if any(keys.get("type") in types for keys in service.config.values())
    )


def select_known_before(users: Iterable[str], changed: float, edited: Mapping[str, float], var: Path, host: Host) -> tuple[str, ...]:
    """Return the objects that the agent knew before the drivers ``changed``. Its daemon still has their older drivers.

    edited: path -> time of the last change of its config. var: the agent's directory for objects. Times in seconds since the epoch.
    """
    return tuple(path for path in users if min(read_first_seen(path, var, host), edited.get(path, 0.0)) <= changed)


def read_first_seen(path: str, var: Path, host: Host) -> float:
    """Return when agent 2.1 first saw an object (full path), in seconds since the epoch; inf if unknown.

    It then creates the object's directory below ``var``. The config may have been edited later.
    """
    namespace, kind, name = path.split("/")
    top = var if namespace == "root" else var / "namespaces" / namespace
    directory = top / kind / name
    try:
        # Python's library cannot read a file's birth time.
        reported = host.run(("stat", "--format=%W", str(directory))).out.strip()
    except ApplyError:
        return math.inf
    # 0 or - if the file system does not store it.
    return float(reported) if reported.isdecimal() and int(reported) else math.inf


def read_last_change(package: Path, links: Iterable[Path]) -> float:
    """Return when the package or a link to it was last changed, in seconds since the epoch. May raise ObserveError."""
    try:
        changed = [file.stat().st_mtime for file in package.rglob("*.py")]
        return max(changed + [link.lstat().st_mtime for link in links if link.is_symlink()])
    except OSError as error:
        raise ObserveError(f"{error.filename}: {error.strerror}") from error
