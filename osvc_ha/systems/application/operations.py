"""``osvc-ha rotate-password`` for an application: new logins for all of its bindings."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterable
from dataclasses import replace

from osvc_ha.cluster.bindings import Login
from osvc_ha.host import Host
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ApplyError, ConfigError, UnsafePlan
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.logins import read_login
from osvc_ha.plugins.operations import Operations, Result
from osvc_ha.plugins.target import Target, Whereabouts
from osvc_ha.plugins.terminal.targets import open_target

from . import SYSTEM
from .client import logins
from .config import NONE
from .plan import desired


def rotate(target: Target, finish: bool, yes: bool, seconds: int, say: Callable[[str], None]) -> Result:
    """Make the next logins, or with ``finish`` end the earlier ones. An interrupted run is completed by the same command."""
    config = target.config
    host = target.host
    cluster = target.read()
    wanted = desired(config, cluster, Verb.START)
    lines = []
    if wanted.mistakes or not wanted.with_login:
        raise ConfigError(
            next(iter(wanted.mistakes), f"{target.path}: has no binding with a login; name an application with one, or a store")
        )
    known = {name: login for name, access in wanted.with_login.items() if (login := read_login(access.binding, host))}
    if known.keys() != wanted.with_login.keys():
        raise UnsafePlan(f"{target.path} has a binding without a login; start the service first")
    due = {name: login for name, login in known.items() if login.rotating == finish}
    if finish and not due:
        raise UnsafePlan(f"--finish: {target.path} has no old login; run this command without --finish first")
    for name, login in due.items():
        access = wanted.with_login[name]
        other = login.generation + 1
        lines.append(f"{access.store.path} {'ends' if finish else 'gets'} the login {access.binding.user(other)}")
        if yes and not finish:
            known[name] = replace(login, generation=other, password=secrets.token_hex(20), rotating=True)
            logins.establish(access, known[name], config, host)
    # With `finish` too, because the run before it may have ended before this part.
    for node in cluster.members(target.path) if yes else ():
        say(f"writing the files on {node}")
        target.reach(node, seconds).ask(use_logins, target.locate(node), _generations(known.values()))
    for name, login in due.items() if yes and finish else ():
        logins.retire(wanted.with_login[name], login.generation - 1, config, host)
        logins.publish(wanted.with_login[name], replace(login, rotating=False), config, host)
    restart = "restart the application" if config.engine == NONE else f"run `osvc-ha switchover {target.path} --yes`"
    then = f"the old logins work until you repeat this with --finish; before that, {restart}, unless the application reads its files again"
    return Result({"bindings": sorted(due)}, lines, "" if finish else then)


def _generations(known: Iterable[Login | None]) -> str:
    return " ".join(str(login.generation) for login in known if login)


@answerable
def use_logins(host: Host, where: Whereabouts, generations: str) -> None:
    """Write this node's files, as soon as its agent has the new logins."""
    target = open_target(where)
    cluster = target.read()
    bindings = [binding for binding in desired(target.config, cluster, Verb.START).bindings if binding.login]
    if not host.wait(lambda: _generations(read_login(binding, host) for binding in bindings) == generations, 30.0, 0.2):
        raise ApplyError(f"the agent on {cluster.local} has not got the new logins; repeat this command")
    reconcile(SYSTEM, target.config, cluster, Verb.PROVISION, host)


OPERATIONS = Operations(logins=rotate)
