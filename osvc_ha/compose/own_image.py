"""Finds the containers whose own image and data become a replicated store. No caller changes. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from pathlib import PurePath

from osvc_ha.audit.profiles import RUNS_SERVER, runs_only_client

from .containers import Container, Mount
from .project import CHANGED, KEPT, REFUSED, Choices, Entry, Project
from .stores import KINDS, Kept, Store, read_variable

POSTGRES, NONE = "postgres", "none"
# The kinds that a first import takes this way.
DEFAULT = (POSTGRES,)
DATA = "/var/lib/postgresql"
# The server reads these itself. The others are for the entrypoint, which has done its work.
OF_THE_SERVER = re.compile(r"(?:TZ|LANG|LC_[A-Z]+|POSTGIS_\w+)=[\w./:+@-]+\Z", re.ASCII)
PATRONI_BYTES = 64 << 20


def is_postgres_client(container: Container) -> bool:
    """A backup container has the server's image, and often its variables."""
    # A server that shares a file of variables with its clients has its own name there.
    hosts = {container.variables.get(name, "") for name in ("POSTGRES_HOST", "PGHOST")} - {"", "localhost", "127.0.0.1", *container.aliases}
    return any(not host.startswith("/") for host in hosts) or runs_only_client(" ".join(container.words))


def is_postgres_server(container: Container, project: Project) -> bool:
    """Two of three signs have to agree: the command, the image's name, and a mount for the data."""
    has_data = any(_holds_data(mount, container, project) for mount in container.mounts)
    command = " ".join(container.words)
    # The entrypoint puts the server in front of options.
    signs = command[:1] in ("", "-") or bool(RUNS_SERVER.match(command)), KINDS.get(container.product) == POSTGRES, has_data
    return sum(signs) >= 2 and not is_postgres_client(container)


def _holds_data(mount: Mount, container: Container, project: Project) -> bool:
    if not (mount.writable and mount.is_data):
        return False
    target = PurePath(mount.target)
    if target.is_relative_to(DATA) or PurePath(container.variables.get("PGDATA", "")).is_relative_to(target):
        return True
    found = project.find_database(mount.source) if "POSTGRES_PASSWORD" in container.variables else None
    return found is not None and found.product == "PostgreSQL"


def needs_no_password(container: Container) -> bool:
    """Everything that runs on a node can reach a member, so only a password keeps other projects out."""
    return container.variables.get("POSTGRES_HOST_AUTH_METHOD") == "trust"


def adopt(container: Container, name: str, callers: Sequence[Container]) -> Store:
    """Describe the store. Raises Kept."""
    if "network_mode" in container.fields or container.variables.get("PGPORT", "5432") != "5432":
        raise Kept("it has its own port or network")
    for caller in (caller for caller in callers if container.name in caller.joins):
        raise Kept(f"{caller.name} shares its namespaces or volumes")
    user, password = read_variable(container, "POSTGRES_USER") or "postgres", read_variable(container, "POSTGRES_PASSWORD")
    return Store(container, POSTGRES, name, user, password, "", run_args=tuple(_list_run_args(container)), adopted=True)


def _list_run_args(container: Container) -> Iterator[str]:
    fields = container.fields
    limits = fields.get("deploy", {}).get("resources", {}).get("limits", {})
    if memory := str(limits.get("memory") or fields.get("mem_limit") or ""):
        yield f"--memory={int(memory) + PATRONI_BYTES if memory.isdecimal() else memory}"
    if cpus := limits.get("cpus") or fields.get("cpus"):
        yield f"--cpus={cpus}"
    if pids := fields.get("pids_limit"):
        yield f"--pids-limit={pids}"
    if size := fields.get("shm_size"):
        yield f"--shm-size={size}"
    yield from (f"--env={pair}" for pair in map("=".join, container.variables.items()) if OF_THE_SERVER.match(pair))


def account_for_keys(store: Store, choices: Choices) -> Iterator[Entry]:
    """Yield what becomes of each key of the container."""
    path, container = f"{choices.namespace}/svc/{store.name}", store.container
    limit = (KEPT, "")
    image = (KEPT, f"it runs on every node, as {path}; {choices.advise('keep', container.name)} keeps the single container")
    special = {
        **dict.fromkeys(("image", "build"), image),
        **dict.fromkeys(("read_only", "tmpfs", "extra_hosts", "labels"), (REFUSED, f"add its option to env.run_args of {path}")),
        "volumes": (CHANGED, "`osvc-ha import data` copies the data and the settings; the members mount nothing else"),
        "environment": (CHANGED, "the data keeps its logins; the members get only TZ, LANG, LC_* and POSTGIS_*"),
        "command": (CHANGED, f"its settings move with the data; change them later in the file of env.settings of {path}"),
        "ports": (REFUSED, f"`osvc-ha url {path}` shows the new port, which only the nodes reach"),
        **dict.fromkeys(("shm_size", "mem_limit", "cpus", "pids_limit"), limit),
    }
    for key in (key for key, value in container.fields.items() if value is not None):
        yield Entry(f"services.{container.name}.{key}", *special.get(key, (CHANGED, f"{path} has its own")))
