"""Changes the password of a service while it serves.

Each step runs on all nodes before the next begins, and may be repeated. The new password comes from a file, so a rotation that was
interrupted is ended by the same command. It reaches the other nodes on their standard input.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from osvc_ha.agents import service_login
from osvc_ha.agents.feed import SettledFeed
from osvc_ha.agents.siblings import find_resources
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.labels import discover
from osvc_ha.host import Host
from osvc_ha.machine.output import note
from osvc_ha.machine.peers import answerable
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, UnsafePlan
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.operations import Result, operations_of
from osvc_ha.plugins.target import Target, Whereabouts
from osvc_ha.plugins.terminal.targets import open_target

STEPS = {
    "check": "every node is asked whether it can take part",
    "accept": "the servers get the new password",
    "store": "it replaces the old one in password_file",
    "use": "each member takes it over",
    "proxy": "HAProxy's checks log in with it",
    "retire": "the old password ends",
}
# (desired, the new password, host)
Step = Callable[[Any, str, Host], None]


def rotate(
    target: Target, own: Mapping[str, Step], password: str, finish: bool, yes: bool, seconds: int, say: Callable[[str], None]
) -> Result:
    """Run each step on all nodes. own: the system's part of STEPS. With its step `retire`, both passwords work until ``finish``."""
    wanted = {"check", "store", "use", *own}
    if _list_proxy_files(target):
        wanted.add("proxy")
    if not finish:
        wanted.discard("retire")
    steps = [name for name in STEPS if name in wanted]
    taken = steps if yes else ["check"]
    for name in taken:
        say(STEPS[name])
        _take_step_everywhere(target, name, password, seconds)
    if yes and _is_generated(target):
        _await_stored(target, password, seconds)
    then = "the old password works until you repeat this with --finish" if "retire" in own and not finish else ""
    return Result({"steps": steps}, [STEPS[name] for name in steps], then)


def check_password(password: str) -> str:
    """Refuse an unfit password. Sentinel writes it into its file without quotes, and SCRAM changes what is not ASCII."""
    note(password)
    if not re.fullmatch(r"[!-~]+", password) or set(password) & set("\"'\\"):
        raise ConfigError("the new password may have only ASCII, without spaces, quotes and backslashes; take `openssl rand -hex 20`")
    return password


def _take_step_everywhere(target: Target, step: str, password: str, seconds: int) -> None:
    if step == "store" and _is_generated(target):
        # First, because each start writes the files anew from there.
        service_login.change(target.path, password, target.host)
    for node in target.read().object(target.path).scope:
        try:
            target.reach(node, seconds).ask(take_step, target.locate(node), step, password)
        except HaError as error:
            why = str(error).removeprefix(f"{node}: ")
            then = "nothing was changed" if step == "check" else "fix that, and repeat this command"
            raise ApplyError(f"{node}: {step}: {why}; {then}") from error


def _is_generated(target: Target) -> bool:
    return target.config.password_file in service_login.files_of(target.path)


def _await_stored(target: Target, password: str, seconds: int) -> None:
    """Wait until each node's agent shows the new password. A start takes the password from its node's agent, and fails with the old one."""

    def has_it(node: str) -> bool:
        try:
            return target.reach(node, seconds).ask(is_stored, target.path, password)
        except HaError:
            return False

    for node in target.read().object(target.path).scope:
        if not target.host.wait(partial(has_it, node), seconds, every=1.0):
            raise ApplyError(
                f"{node}: the agent does not show the new password in {service_login.kept_at(target.path)} after {seconds} s, so a start"
                " would fail there; check heartbeats and clocks with `osvc-ha doctor`, and repeat this command"
            )


@answerable
def is_stored(host: Host, path: str, password: str) -> bool:
    """Does this node's agent show this password for a service?"""
    return service_login.show(path, host) == password


@answerable
def take_step(host: Host, where: Whereabouts, step: str, password: str) -> None:
    """Run one step on this node."""
    note(password)
    target = open_target(where)
    own = operations_of(target.system.name).rotation if target.system else None
    if not target.system or not own or not target.config.password_file:
        raise ConfigError(f"{target.path}: has no password_file on this node; `osvc-ha doctor` checks that the nodes have the same config")
    cluster = target.read()
    file = target.config.password_file
    instance = cluster.object(target.path).instances.get(cluster.local)
    if step == "check" and (instance is None or instance.avail == "down"):
        raise UnsafePlan("its instance is down, and would keep the old password; start it")
    if step in own:
        own[step](target.system.desired(target.config, cluster, Verb.FOLLOW), password, host)
    if step == "store":
        # The password's own file comes last, because the others are recognised by its text.
        for path, before in {**_read_proxy_logins(target), Path(file): ""}.items():
            host.replace(path.resolve(), f"{before}{password}\n", 0o600)
        _tell_poolers(target)
    if step == "use" and step not in own:
        reconcile(target.system, target.config, cluster, Verb.FOLLOW, host)
    if step == "proxy":
        _reconcile_proxy(target)


def _reconcile_proxy(target: Target) -> None:
    """Do what `osvc-ha apply haproxy` does."""
    origin = target.route.origin
    cluster = Source(origin.snapshot, origin.node, target.host, SettledFeed(target.host)).read()
    system, config = target.resource("haproxy")
    reconcile(system, config, cluster, Verb.FOLLOW, target.host)


def _tell_poolers(target: Target) -> None:
    """Have this node's poolers take the new password.

    A pooler looks its clients' passwords up with this one, and its follower would read the file only at the next resync.
    """
    cluster = target.read()
    paths = [path for path, _ in find_resources("pgbouncer", cluster)]
    for path in paths or [""]:
        try:
            system, config = target.resource("pgbouncer", path)
        except ConfigError:
            # There is none, or its own status reports a wrong keyword.
            continue
        if Path(config.password_file).resolve() == Path(target.config.password_file).resolve():
            reconcile(system, config, cluster, Verb.FOLLOW, target.host)


def _list_proxy_files(target: Target) -> set[Path]:
    return {Path(listener.auth) for listener in discover(target.read()).listeners if listener.path == target.path and listener.auth}


def _read_proxy_logins(target: Target) -> dict[Path, str]:
    """Map the files of the service's listeners that hold its password to the text before it. A user of their own keeps its password."""
    said = {file: (target.host.read(file) or "").strip().partition(":") for file in _list_proxy_files(target)}
    password = read_password(target.config.password_file, target.host)
    return {file: user + colon for file, (user, colon, secret) in said.items() if secret == password}
