"""osvc-ha exec: a command in a container, wherever that runs."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

import click

from osvc_ha import PROGRAM
from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.projects import is_project, read_namespace
from osvc_ha.cluster.stores import BY_SYSTEM
from osvc_ha.cluster.types import Cluster, Object, filled
from osvc_ha.host import Host
from osvc_ha.machine import ssh
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.memory_files import open_in_memory
from osvc_ha.machine.untrusted import name_descriptor, open_entry
from osvc_ha.planner.errors import ObserveError
from osvc_ha.plugins.terminal import shape, targets
from osvc_ha.project.containers import RUNNING, find_store_system, list_containers, list_rows
from osvc_ha.project.records import find_record
from osvc_ha.project.selection import select_named

SECONDS = 30.0
LARGEST_PASSWD = 2**20


@click.command("exec", context_settings={"allow_interspersed_args": False})
@click.option("--user", "-u", default="", help="The account in the container.")
@click.option("--node", default="", help="For a service on every node: the instance. Default: this node's, or a store's leader.")
@shape.project_or_service
@click.argument("words", metavar="[CONTAINER] [COMMAND]...", nargs=-1, type=click.UNPROCESSED)
def command(user: str, node: str, service: str, words: tuple[str, ...]) -> None:
    """Run COMMAND in a container of PROJECT, or in the last one of SERVICE. For a store that is its leader.

    \b
    osvc-ha exec gitea server sh
    osvc-ha exec gitea/svc/db psql -U gitea

    CONTAINER is its name in Compose, and follows only a PROJECT. The default COMMAND is sh. It gets a terminal if you have one.
    The exit code is the command's.
    """
    orders = Orders(SECONDS, shape.progress(), Host())
    cluster = orders.read()
    names = []
    if is_project(service, cluster):
        names.append(words[0] if words else "")
        words = words[1:]
    [(path, name)] = select_named(service, names, cluster)
    found = cluster.object(path)
    if words[:1] == ("--",):
        words = words[1:]
    argv = list(words) or ["sh"]
    has_terminal = sys.stdin.isatty() and sys.stdout.isatty()
    containers = {container.name: container.engine for container in list_containers(found)}
    if is_store := bool(find_store_system(found)):
        node = node or targets.find_target(found.path, "", None, None, "", "backup").state()[0]
        if not node:
            raise ObserveError(f"{found.path}: has no leader; name a member with --node, or see `osvc-ha status {found.path}`")
        if cluster.node(node).name != cluster.local:
            # That node reads the member's variables itself, so that no password is in a command line.
            _run_on(node, [PROGRAM, "exec", f"--user={user}", f"--node={node}", path, "--", *argv], cluster, has_terminal)
        _tell_of_port(found)
    rows = [row for row in list_rows([path], orders) if node in ("", row.node) and name in ("", row.container)]
    if rows or not is_store:
        if not (running := [row for row in rows if row.health in RUNNING]):
            raise ObserveError(f"{name or found.path}: no container runs{node and f' on {node}'}; see `osvc-ha status {found.path}`")
        # A store's server comes after its Sentinel, and an application after what it depends on.
        chosen = max(reversed(running), key=lambda row: row.node == cluster.local)
        node = chosen.node
        if engine := containers.get(chosen.container):
            before = open_engine(engine, orders.host).spell_exec(chosen.container, has_terminal, user or None)
        else:
            before = _spell_member_exec(found, chosen.container, user, has_terminal, orders.host)
        argv = [*before, *argv]
    _run_on(node, argv, cluster, has_terminal)


def _run_on(node: str, argv: list[str], cluster: Cluster, has_terminal: bool) -> NoReturn:
    """Replace this process by a program on any node."""
    if cluster.node(node).name != cluster.local:
        options = ["-qt"] if has_terminal else []
        argv = ssh.spell_command(node, argv, *options)
    os.execvp(argv[0], argv)  # noqa: S606


def _tell_of_port(store: Object) -> None:
    """A member is in its node's network, where the usual port may lead to another store. Only psql is told of its own."""
    kind = BY_SYSTEM.get(find_store_system(store))
    port = filled(store.env.get("osvc.l4.port", ""), store)
    if kind and kind.system != "patroni" and port not in ("", str(kind.clients.port)):
        click.echo(f"! {store.path} has the port {port}; a client that takes the usual one may reach another store", err=True)


def _spell_member_exec(store: Object, member: str, user: str, has_terminal: bool, host: Host) -> tuple[str, ...]:
    """Return the words in front of a program in this node's member. It gets the variables of the container that the store has replaced.

    The member's own variables win, because they lead to its port and its data.
    """
    engine = open_engine(store.env.get("engine", DOCKER), host)
    record = find_record(read_namespace(store.path), host)
    found = engine.find_container(member)
    own = {entry.partition("=")[0] for entry in found.variables} if found else set()
    variables = record.variables.get(store.path, {}) if record else {}
    lacking = {name: value for name, value in variables.items() if name not in own}
    account = _find_account(user, found.pid) if user and found and found.pid else user
    return engine.spell_exec(member, has_terminal, account or None, _hand_over_variables(lacking))


def _find_account(user: str, pid: int) -> str:
    """Return the numbers that a name has in a member. The engine would take them from the image, whose account cannot reach the server."""
    with suppress(OSError), open_entry(Path(f"/proc/{pid}/root"), "etc/passwd") as file:
        for line in os.read(file, LARGEST_PASSWD).decode(errors="replace").splitlines():
            fields = line.split(":")
            if fields[0] == user:
                return ":".join(fields[2:4])
    return user


def _hand_over_variables(variables: Mapping[str, str]) -> str | None:
    """Return a file of variables that only the program which replaces this one can open. A command line would show the passwords."""
    if not variables:
        return None
    descriptor = open_in_memory()
    os.set_inheritable(descriptor, True)
    for name, value in variables.items():
        if "\n" in value:
            click.echo(f"! {name} is not set, because its value has several lines", err=True)
        else:
            os.write(descriptor, f"{name}={value}\n".encode())
    return name_descriptor(descriptor)
