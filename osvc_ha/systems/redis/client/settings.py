"""Joining, settings of servers and Sentinels, and the waits of START."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from dataclasses import replace

from osvc_ha.host import Host
from osvc_ha.machine.daemon import Refused
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.plugins.sentinel.connections import Peer, links
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.plan.priority import describe_bar, needs_ages, plan_priority
from osvc_ha.systems.redis.plan.roles import Move, moved_master, named_master, part
from osvc_ha.systems.redis.plan.settings import monitor_step
from osvc_ha.systems.redis.plan.status import behind, causes, missing
from osvc_ha.systems.redis.plan.steps import BARRED, USUAL, at_sentinel, at_server
from osvc_ha.systems.redis.state import Actual, Desired, Health
from osvc_ha.systems.redis.state.replies import parse_info

from .ages import add_ages, tell_age
from .folders import disk, server_directory
from .log import replication_errors
from .peers import ACT_SECONDS, sentinel_peer, server_peer, tell
from .process import end_sentinel, end_server, refuse_ended
from .reading import observe_group
from .switching import announce

POLL = 0.1
LOADING_SECONDS = 10.0
LINGER_SECONDS = 3.0
LINK_SECONDS = 0.5
LINK_POLL = 0.005


def set_server(config: Config, step: Step, host: Host) -> None:
    """Send CONFIG SET, one at a time: Redis 6.2 takes no more, and none before it has loaded its data."""
    pairs = tuple(pair for pair in step.args if pair[0] != "at")
    _set(server_peer(config, step.arg("at"), host), pairs, config, host)


def _set(peer: Peer, pairs: tuple[tuple[str, str], ...], config: Config, host: Host) -> None:
    give_up = host.monotonic() + config.ready_timeout
    while True:
        try:
            tell(peer, *(("CONFIG", "SET", *pair) for pair in pairs), seconds=LOADING_SECONDS)
            return
        except ApplyError:
            if host.monotonic() >= give_up or not _loading(peer):
                raise
        host.sleep(POLL)


def _loading(peer: Peer) -> bool:
    """Does it load its data? Then it answers between two chunks only."""
    return parse_info(str(tell(peer, ("INFO", "persistence"), seconds=LOADING_SECONDS)[0])).get("loading") == "1"


def set_sentinel(config: Config, step: Step, host: Host) -> None:
    """Send SENTINEL SET."""
    pairs = [pair for pair in step.args if pair[0] != "at"]
    tell(sentinel_peer(config, step.arg("at"), host), *(("SENTINEL", "SET", config.group, *pair) for pair in pairs))


def set_login(config: Config, step: Step, host: Host) -> None:
    """Set the login to the servers, of a replica or a Sentinel, or that to the other Sentinels; kept, for all may restart without us."""
    if step.arg("what") == "peer":
        pairs = (("sentinel-user", config.sentinel_username), ("sentinel-pass", read_password(config.sentinel_password_file, host)))
        tell(sentinel_peer(config, step.arg("at"), host), *(("SENTINEL", "CONFIG", "SET", *pair) for pair in pairs))
        return
    secret = read_password(config.password_file, host)
    if step.arg("what") == "sentinel":
        set_one = ("SENTINEL", "SET", config.group)
        user = [(*set_one, "auth-user", config.username)] if config.username else []
        tell(sentinel_peer(config, step.arg("at"), host), *user, (*set_one, "auth-pass", secret))
        return
    peer = server_peer(config, step.arg("at"), host)
    _set(peer, (("masteruser", config.username), ("masterauth", secret)), config, host)
    # Where its file cannot be written, the next start sets it again.
    links().ask({peer: [("CONFIG", "REWRITE")]}, ACT_SECONDS)


def monitor(config: Config, step: Step, host: Host) -> None:
    """Send REMOVE if it monitors the group already, then MONITOR and every setting, in one go.

    The master is the one named in the step, else the one that the node's own server leads or follows by now.
    """
    peer = sentinel_peer(config, step.arg("at"), host)
    master = (step.arg("master"), str(config.port)) if step.arg("master") else _followed(config, step, host)
    links().call(peer, "SENTINEL", "REMOVE", config.group, seconds=ACT_SECONDS)
    own = ("at", "server", "master", "quorum")
    pairs = [pair for pair in step.args if pair[0] not in own]
    if config.username:
        pairs.append(("auth-user", config.username))
    if config.password_file:
        pairs.append(("auth-pass", read_password(config.password_file, host)))
    begin = ("SENTINEL", "MONITOR", config.group, *master, step.arg("quorum"))
    tell(peer, begin, *(("SENTINEL", "SET", config.group, *pair) for pair in pairs))


def _followed(config: Config, step: Step, host: Host) -> tuple[str, str]:
    peer = server_peer(config, step.arg("server"), host)
    role = tell(peer, ("ROLE",))[0]
    return (str(role[1]), str(role[2])) if role[0] == "slave" else (peer.host, str(peer.port))


def reset(config: Config, step: Step, host: Host) -> None:
    """Send SENTINEL RESET of this one group: its replicas and other Sentinels are found anew, the dead are not."""
    tell(sentinel_peer(config, step.arg("at"), host), ("SENTINEL", "RESET", config.group))


def join(config: Config, step: Step, host: Host) -> None:
    """Take the part that joining.part gives, as soon as it can be told. ApplyError when it may not, or not in time."""
    wanted: Desired = step.context
    give_up = host.monotonic() + config.ready_timeout
    while True:
        actual = _look_at_own(config, wanted, host, ("server",))
        _correct_priority(actual, wanted, host)
        if master := moved_master(actual, wanted):
            monitor(config, monitor_step(actual.watcher, wanted, f"{master} has a new address", master), host)
        elif _took_part(config, wanted, actual, host):
            return
        if host.monotonic() >= give_up:
            raise ApplyError(f"no role was decided within {config.ready_timeout:g} s: {_why_not(actual, wanted)}")
        host.sleep(POLL)


def _correct_priority(actual: Actual, wanted: Desired, host: Host) -> None:
    """Do what plan/priority.py asks for now. A start does this all along, because the group changes while it waits."""
    if needs_ages(actual):
        actual = add_ages(actual, wanted, host)
    for step in plan_priority(actual, wanted):
        do = tell_age if step.do == "tell-age" else set_server
        do(wanted.config, step, host)


def _look(config: Config, wanted: Desired, host: Host) -> Actual:
    return observe_group(config, wanted.local, wanted.addresses, host)


def _look_at_own(config: Config, wanted: Desired, host: Host, running: tuple[str, ...]) -> Actual:
    """Ended when one of these processes of ours has ended, and Refused when it does not let us ask: no wait would change that."""
    actual = _look(config, wanted, host)
    for what, process in (("server", actual.here), ("sentinel", actual.watcher)):
        if what in running and config.launch and process.health is Health.ABSENT:
            refuse_ended(config, what, host)
        if what in running and what in wanted.launches and process.health is Health.DENIED:
            raise Refused(f"the {what} on {wanted.local} refuses osvc_ha: {process.trouble}")
    return actual


def _why_not(actual: Actual, wanted: Desired) -> str:
    here = actual.here
    return part(actual, wanted).why if here.answers else f"redis-server on {here.node} is not ready: {here.trouble or here.health.value}"


def _took_part(config: Config, wanted: Desired, actual: Actual, host: Host) -> bool:
    if not actual.here.answers:
        return False
    role = part(actual, wanted)
    peer = server_peer(config, wanted.server_at(wanted.local), host)
    if role.move is Move.REFUSE:
        words = role.why + _written(role.rivals, config, wanted, host)
        if config.launch:
            # Left running, it would be turned into a replica by the Sentinels that remember it, and be wiped.
            end_server(config, Step("end-server", wanted.local, role.why, (("at", str(peer)),)), host)
        if config.launch and role.rivals:
            # It monitors no master yet, and its folder is about to be moved away.
            end_sentinel(config, Step("end-sentinel", wanted.local, role.why, at_sentinel(wanted, wanted.local)), host)
        raise Refused(words)
    if role.move is Move.LEAD and actual.here.role != "master":
        tell(peer, ("REPLICAOF", "NO", "ONE"), ("CONFIG", "SET", "replica-priority", str(USUAL)))
    if role.move is Move.FOLLOW and actual.here.master != role.master:
        tell(peer, ("REPLICAOF", wanted.addresses[role.master], str(config.port)))
    return role.move in (Move.LEAD, Move.FOLLOW)


def _written(rivals: tuple[str, ...], config: Config, wanted: Desired, host: Host) -> str:
    """When the data of each was last written; and time for the others to see the same, before this server ends."""
    if not rivals:
        return ""
    tell_age(config, Step("tell-age", wanted.local, "", at_server(wanted, wanted.local)), host)
    reported: dict[str, str] = {}

    def all_told() -> bool:
        for node, server in add_ages(_look(config, wanted, host), wanted, host).servers.items():
            if server.written is not None:
                reported[node] = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(server.written)) if server.written else "never"
        return reported.keys() >= set(rivals)

    # A server answers a moment before its own start has told its age.
    host.wait(all_told, LINGER_SECONDS, POLL)
    host.sleep(LINGER_SECONDS)
    return "; last written: " + ", ".join(f"{node} {reported.get(node, 'unknown')}" for node in rivals)


def wait_ready(config: Config, step: Step, host: Host) -> None:
    """Wait until status.missing has nothing to say."""
    wanted: Desired = step.context

    def reasons() -> str:
        own = replace(disk(config, host), logged=replication_errors(server_directory(config)))
        actual = replace(_look(config, wanted, host), disk=own)
        return "".join(f"; {line}" for line in (own.obstacle, *causes(actual), *describe_bar(actual, wanted)) if line)

    def left() -> str:
        actual = _look_at_own(config, wanted, host, ("server", "sentinel"))
        _correct_priority(actual, wanted, host)
        if actual.here.priority == BARRED and actual.here in behind(actual):
            _admit_at_link(server_peer(config, wanted.server_at(wanted.local), host), host)
        return "; ".join(missing(actual, wanted))

    _wait(left, config, host, "not ready", reasons)


def _admit_at_link(peer: Peer, host: Host) -> None:
    """Give a replica its priority the moment that it is in sync. A Sentinel that finds it in sync reads it next in 10 s, not in 1 s."""

    def is_linked() -> bool:
        answer = links().ask({peer: [("ROLE",)]}, LINK_SECONDS)[peer]
        return isinstance(answer, list) and isinstance(answer[0], list) and "connected" in answer[0]

    if host.wait(is_linked, LINK_SECONDS, LINK_POLL):
        tell(peer, ("CONFIG", "SET", "replica-priority", str(USUAL)))


def wait_deposed(config: Config, step: Step, host: Host) -> None:
    """Wait until the Sentinels name another master than this node, which has lost its data."""
    wanted: Desired = step.context

    def left() -> str:
        name = named_master(_look(config, wanted, host), wanted)
        return "" if name not in ("", wanted.local) else f"the Sentinels name {name or 'no master'}"

    _wait(left, config, host, f"no other master than {wanted.local}, which has lost its data, was elected")


def wait_preferred(config: Config, step: Step, host: Host) -> None:
    """Wait until the Sentinel that will be asked has read the replica's new priority."""
    wanted: Desired = step.context
    master, heir = (server_peer(config, wanted.server_at(node), host) for node in (wanted.local, step.on))
    # Otherwise a follower would correct the priority.
    announce(config, master)

    def left() -> str:
        # Again, because a correction may have been under way.
        tell(heir, ("CONFIG", "SET", "replica-priority", step.arg("priority")))
        sentinel = _look(config, wanted, host).sentinels[step.arg("sentinel")]
        if any(seen.where == step.on and seen.priority == int(step.arg("priority")) for seen in sentinel.replicas):
            return ""
        return f"the Sentinel on {sentinel.node} has not read its new priority"

    _wait(left, config, host, f"{step.on} did not become the preferred replica")


def _wait(left: Callable[[], str], config: Config, host: Host, what: str, reasons: Callable[[], str] = str) -> None:
    give_up = host.monotonic() + config.ready_timeout
    while True:
        words = left()
        if not words:
            return
        if host.monotonic() >= give_up:
            raise ApplyError(f"{what} within {config.ready_timeout:g} s: {words}{reasons()}")
        host.sleep(POLL)


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {
    "set-server": set_server,
    "set-sentinel": set_sentinel,
    "set-login": set_login,
    "monitor": monitor,
    "reset": reset,
    "join": join,
    "wait-ready": wait_ready,
    "wait-deposed": wait_deposed,
    "wait-preferred": wait_preferred,
}
