"""osvc-ha run: a command in a new container like one of a project's, wherever that runs."""

from __future__ import annotations

import os
import re
import shlex
import sys
from collections.abc import Sequence

import click

from osvc_ha import PROGRAM
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.one_offs import Wishes
from osvc_ha.cluster.projects import is_project
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.terminal import shape
from osvc_ha.project.apply.one_off import OneOff, Request, choose_container, choose_node, leave_request, take_request
from osvc_ha.project.selection import select_named

SECONDS = 60.0
VARIABLE = re.compile(r"[\w.-]+", re.ASCII)


@click.command("run", context_settings={"allow_interspersed_args": False})
@click.option("--user", "-u", default="", help="The account in the container.")
@click.option(
    "--env", "-e", multiple=True, metavar="NAME[=VALUE]", help="A variable. Without a value it has yours, which `ps` does not show."
)
@click.option("--entrypoint", help="The words in place of the container's entrypoint and command.")
@click.option("--workdir", "-w", default="", help="The directory in the container.")
@click.option("--no-tty", "-T", is_flag=True, help="Give it no terminal.")
@click.option("--node", default="", help="For a service on every node: the instance. Default: this node's.")
# Cron jobs have this from Compose.
@click.option("--rm", is_flag=True, hidden=True, expose_value=False)
@click.option("--ticket", default="", hidden=True)
@shape.project_or_service
@click.argument("words", metavar="[CONTAINER] [COMMAND]...", nargs=-1, type=click.UNPROCESSED)
def command(
    user: str,
    env: Sequence[str],
    entrypoint: str | None,
    workdir: str,
    no_tty: bool,
    node: str,
    ticket: str,
    service: str,
    words: Sequence[str],
) -> int:
    """Run COMMAND in a new container like CONTAINER of PROJECT, and remove it afterwards.

    \b
    osvc-ha run shop web ./manage.py migrate
    osvc-ha run --user root --entrypoint sh shop web

    It has that container's image, variables, current data and network, and none of its ports and routes. The default COMMAND is the
    container's. It gets a terminal if you have one, and ends when the service stops or moves. The exit code is the command's.
    """
    orders = Orders(SECONDS, shape.progress(), Host())
    if ticket:
        return OneOff(take_request(ticket, orders.host), orders).run()
    cluster = orders.read()
    names = []
    if is_project(service, cluster):
        names.append(words[0] if words else "")
        words = words[1:]
    [named] = select_named(service, names, cluster)
    container = choose_container(named, cluster)
    if words and words[0] == "--":
        words = words[1:]
    has_terminal = not no_tty and sys.stdin.isatty() and sys.stdout.isatty()
    wishes = Wishes(words, user, _read_variables(env), _split_entrypoint(entrypoint), workdir, has_terminal)
    request = Request(named.service, container.name, wishes, cluster.local)
    peer = orders.reach(choose_node(cluster.object(named.service), cluster, node))
    if peer.is_local:
        return OneOff(request, orders).run()
    options = ["-qt"] if has_terminal else []
    argv = peer.spell_command([PROGRAM, "run", f"--ticket={peer.ask(leave_request, request)}", named.service], *options)
    os.execvp(argv[0], argv)  # noqa: S606


def _read_variables(entries: Sequence[str]) -> dict[str, str]:
    found = {}
    for entry in entries:
        name, equals, value = entry.partition("=")
        if not VARIABLE.fullmatch(name):
            raise ConfigError(f"--env: {name!r} is no name of a variable; write NAME=VALUE")
        if not equals and name not in os.environ:
            raise ConfigError(f"--env {name}: you have no such variable; export it, or write {name}=VALUE")
        found[name] = value if equals else os.environ[name]
    return found


def _split_entrypoint(text: str | None) -> list[str] | None:
    try:
        return None if text is None else shlex.split(text)
    except ValueError as error:
        raise ConfigError(f"--entrypoint {text}: {error}; quote it as in a shell") from error
