"""Finds the containers whose own image and data become a replicated store. No caller changes. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from fnmatch import fnmatchcase
from pathlib import PurePath
from typing import NamedTuple

from osvc_ha.cluster.stores import KINDS
from osvc_ha.planner.store_kind import Signs, StoreKind

from .containers import Container, Mount, is_within
from .project import CHANGED, KEPT, REFUSED, Choices, Entry, Kept, Project

# A value that needs no quotes in run_args.
PLAIN = re.compile(r"[\w./:+@-]+\Z", re.ASCII)
LOSS_AS_CONTAINER = "without DRBD, a power cut would lose its last seconds of confirmed writes"


class AdoptedStore(NamedTuple):
    """Describes a container that becomes a replicated store.

    name: of the new service. user, password: of the old server, "" where it needs none. run_args: for the members.
    """

    container: Container
    kind: str
    name: str
    user: str
    password: str
    run_args: tuple[str, ...]

    @property
    def values(self) -> dict[str, str]:
        """What `osvc-ha create` gets as --env."""
        return {"run_args": " ".join(self.run_args)} if self.run_args else {}


def is_client(container: Container, signs: Signs) -> bool:
    """Is it only a client of such a server? A backup container has the server's image, and often its variables."""
    # A server that shares a file of variables with its clients has its own name there.
    hosts = {container.variables.get(name, "") for name in signs.hosts} - {"", "localhost", "127.0.0.1", *container.aliases}
    return container.is_client or any(not host.startswith("/") for host in hosts) or signs.runs_only_client(" ".join(container.words))


def recognise_server(container: Container, project: Project, choices: Choices) -> StoreKind | None:
    """Return which kind of store a container runs."""
    for _, kind in sorted(KINDS.items()):
        signs = kind.signs
        if container.name in choices.adopt:
            signs = signs._replace(products=(*signs.products, *signs.vendor_products), folders=(*signs.folders, *signs.vendor_folders))
        if _is_server(container, signs, project):
            return kind
    return None


def choose_adopted(containers: Iterable[Container], choices: Choices, deployed: Collection[str]) -> tuple[str, ...]:
    """Return the value of ``adopt``. deployed: the names of the containers that run as such.

    A later import repeats the first one. Otherwise an update or a restore would move a database that has run as a container.
    """
    if choices.services:
        return choices.adopt
    return tuple(one.name for one in containers if one.name not in deployed and _has_vendors_sign(one))


def _has_vendors_sign(container: Container) -> bool:
    products = [product for kind in KINDS.values() for product in kind.signs.vendor_products]
    folders = [folder for kind in KINDS.values() for folder in kind.signs.vendor_folders]
    return container.product in products or any(is_within(mount.target, folder) for mount in container.mounts for folder in folders)


def _is_server(container: Container, signs: Signs, project: Project) -> bool:
    """Does it run such a server?

    The command is the server's program, or two of three signs agree: the command, the image's name, and a mount for the data.
    """
    command = " ".join(container.words)
    is_named = container.product in signs.products
    folders = (*signs.folders, *(signs.common_folders if is_named else ()))
    has_data = any(_holds_data(mount, container, signs, folders, project) for mount in container.mounts)
    # The entrypoint puts the server in front of options.
    runs = command[:1] in ("", "-") or bool(signs.server.search(command))
    is_program = PurePath(command.partition(" ")[0]).name in signs.programs
    return (is_program or sum((runs, is_named, has_data)) >= 2) and not is_client(container, signs)


def _holds_data(mount: Mount, container: Container, signs: Signs, folders: Sequence[str], project: Project) -> bool:
    if not (mount.writable and mount.is_data):
        return False
    target = PurePath(mount.target)
    if any(map(target.is_relative_to, folders)) or PurePath(container.variables.get(signs.data_variable, "")).is_relative_to(target):
        return True
    found = project.find_database(mount.source) if signs.files and container.variables.keys() & signs.passwords else None
    return found is not None and found.product == signs.files


def adopt(container: Container, kind: StoreKind, name: str, callers: Sequence[Container]) -> AdoptedStore:
    """Describe the store. Raises Kept."""
    signs = kind.signs
    variables = map("=".join, container.variables.items())
    texts = (" ".join(container.words), *variables, *(file.text for file in container.files.values()))
    if "network_mode" in container.fields or any(map(signs.unfit.search, texts)):
        raise Kept("it has its own port, network or replication")
    for caller in callers:
        if container.name in caller.joins:
            raise Kept(f"{caller.name} shares its namespaces or volumes")
    user = _find_value(container, signs.users) or signs.user
    password = _find_value(container, signs.passwords) or ""
    return AdoptedStore(container, kind.name, name, user, password, tuple(_list_run_args(container, signs)))


def _find_value(container: Container, variables: Iterable[str]) -> str | None:
    """Return the first value as the official images read it: from the variable, or from the file that VARIABLE_FILE names."""
    for variable in variables:
        file = container.files.get(container.variables.get(f"{variable}_FILE", ""))
        value = file.text.rstrip("\n") if file else container.variables.get(variable)
        if value:
            return value
    return None


def merge_run_args(had: Sequence[str], wanted: Sequence[str]) -> list[str]:
    """Return a store's options with the project's present values. Those that a person has added stay."""
    names = {word.rpartition("=")[0] for word in wanted}
    return list(had) if {*wanted} <= {*had} else [*(word for word in had if word.rpartition("=")[0] not in names), *wanted]


def _list_run_args(container: Container, signs: Signs) -> Iterator[str]:
    fields = container.fields
    limits = fields.get("deploy", {}).get("resources", {}).get("limits", {})
    if memory := str(limits.get("memory") or fields.get("mem_limit") or ""):
        yield f"--memory={int(memory) + signs.overhead if memory.isdecimal() else memory}"
    if cpus := limits.get("cpus") or fields.get("cpus"):
        yield f"--cpus={cpus}"
    if pids := fields.get("pids_limit"):
        yield f"--pids-limit={pids}"
    if size := fields.get("shm_size"):
        yield f"--shm-size={size}"
    # The other variables are for the entrypoint, which has done its work.
    for name, value in container.variables.items():
        if PLAIN.match(name + value) and any(fnmatchcase(name, pattern) for pattern in signs.variables):
            yield f"--env={name}={value}"


def account_for_keys(store: AdoptedStore, choices: Choices) -> Iterator[Entry]:
    """Yield what becomes of each key of the container."""
    path = f"{choices.namespace}/svc/{store.name}"
    container = store.container
    limit = (KEPT, "")
    image = (
        KEPT,
        f"it runs on every node, as {path}; {choices.advise('keep', container.name)} keeps the single container, but {LOSS_AS_CONTAINER}",
    )
    special = {
        **dict.fromkeys(("image", "build"), image),
        **dict.fromkeys(("read_only", "tmpfs", "extra_hosts", "labels"), (REFUSED, f"add its option to env.run_args of {path}")),
        "volumes": (CHANGED, "`osvc-ha import data` copies the data and the settings; the members mount nothing else"),
        "environment": (CHANGED, f"it keeps its logins; the members get only {', '.join(KINDS[store.kind].signs.variables)}"),
        "command": (CHANGED, f"its settings move with the data; docs/compose.md says where to change them in {path}"),
        "ports": (REFUSED, f"`osvc-ha url {path}` shows the new port, which only the nodes reach"),
        **dict.fromkeys(("shm_size", "mem_limit", "cpus", "pids_limit"), limit),
    }
    for key, value in container.fields.items():
        if value is not None:
            yield Entry(f"services.{container.name}.{key}", *special.get(key, (CHANGED, f"{path} has its own")))
