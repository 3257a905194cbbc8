"""The steps of a takeover, as plan/takeover.py orders them. Each checks again: what was true a moment ago may have ended with its node."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.plugins.sentinel.authority import View
from osvc_ha.plugins.sentinel.connections import Command, Peer, Silence, links
from osvc_ha.plugins.sentinel.protocol import Refusal
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.plan import takeover
from osvc_ha.systems.redis.plan.steps import URGENT, USUAL
from osvc_ha.systems.redis.state import Actual, Desired

from .peers import sentinel_peer, server_peer
from .reading import observe_authority, observe_group

POLL = 0.005
# The kernel of the dead master's node delivers what it had sent, and then closes the connections.
DRAIN_SECONDS = 0.2
# A Sentinel that has read INFO a moment ago reads it again after a second.
REREAD_SECONDS = 1.2
ASK_SECONDS = 0.5
BACK_SECONDS = 0.01


def level(config: Config, step: Step, host: Host) -> None:
    """Wait until the replicas' links have ended. If Sentinel would not choose the fullest one, prefer that one."""
    wanted: Desired = step.context
    found: list[Actual] = []

    def drained() -> bool:
        found[:] = [_look(config, wanted, host)]
        return not takeover.is_reading(found[0], wanted)

    host.wait(drained, distance.allow(DRAIN_SECONDS, 1, *wanted.addresses.values()), POLL)
    actual = found[0]
    if takeover.hindrance(actual, wanted):
        raise ApplyError(takeover.hindrance(actual, wanted))
    heir = takeover.chosen(actual, wanted)
    if heir and takeover.needs_preference(actual, wanted):
        # A handover that was killed may have left another one preferred.
        priorities = {node: USUAL for node in takeover.heirs(actual, wanted) if actual.servers[node].priority == URGENT}
        priorities[heir] = URGENT
        _set_priorities(config, wanted, priorities, host)


def _set_priorities(config: Config, wanted: Desired, priorities: Mapping[str, int], host: Host) -> None:
    commands = {node: ("CONFIG", "SET", "replica-priority", str(priority)) for node, priority in priorities.items()}
    _tell({_server(config, wanted, node, host): (command,) for node, command in commands.items()})


def _await_informed(config: Config, wanted: Desired, host: Host) -> tuple[str, ...]:
    """Return the Sentinels that may be asked after ``level``; none when the master needs no replacement any more."""
    give_up = host.monotonic() + distance.allow(REREAD_SECONDS, 2, *wanted.addresses.values())
    while takeover.gone(actual := _look(config, wanted, host), wanted):
        if found := takeover.informed(actual, wanted):
            return found
        if host.monotonic() >= give_up:
            if takeover.any_will_do(actual, wanted):
                return takeover.sentinels(actual, wanted)
            raise ApplyError("no Sentinel has read yet which replica has the most data, so the Sentinels are left to decide by themselves")
        host.sleep(POLL)
    return ()


def _look(config: Config, wanted: Desired, host: Host) -> Actual:
    return observe_group(config, wanted.local, wanted.addresses, host, wanted.dead, wanted.silent)


def _server(config: Config, wanted: Desired, node: str, host: Host) -> Peer:
    return server_peer(config, wanted.server_at(node), host)


def _tell(commands: Mapping[Peer, tuple[Command, ...]]) -> None:
    """A server that does not answer is no error: Sentinel does the same to it later."""
    links().ask(commands, ASK_SECONDS)


def ask(config: Config, step: Step, host: Host) -> None:
    """Send SENTINEL FAILOVER at the first Sentinel that accepts it. Nothing, if the old master serves again or has been replaced."""
    wanted: Desired = step.context
    old = step.arg("old")
    nodes = step.arg("sentinels").split() or _await_informed(config, wanted, host)
    if old in wanted.dead and _is_back(_server(config, wanted, old, host)):
        raise ApplyError(f"{old} answers again, and stays the master")
    refused: list[str] = []
    for node in nodes:
        # Only what may have changed since the last check: a container engine restarts a server within milliseconds.
        view = observe_authority(config, wanted.addresses, host, only={node, old} - set(wanted.dead))
        vote = next(vote for vote in view.votes if vote.sentinel == node)
        if any(claim.node == old and claim.role == "master" for claim in view.claims):
            return
        if vote.answered and vote.master != old:
            refused.append(f"the Sentinel on {node} names {vote.master or 'no master'}, not {old}")
            continue
        words = _fail_over(config, sentinel_peer(config, wanted.sentinel_at(node), host))
        if not words:
            return
        refused.append(words)
    if takeover.gone(_look(config, wanted, host), wanted):
        raise ApplyError("; ".join(refused))


def _is_back(peer: Peer) -> bool:
    """Silence was a guess, and it took a while to decide on it. A node without power costs BACK_SECONDS more."""
    answer = links().ask({peer: [("ROLE",)]}, BACK_SECONDS)[peer]
    return not isinstance(answer, Silence) and isinstance(answer[0], list) and answer[0][0] == "master"


def _fail_over(config: Config, peer: Peer) -> str:
    """Return why it does not, or ""."""
    try:
        reply = links().call(peer, "SENTINEL", "FAILOVER", config.group, seconds=ASK_SECONDS)
    except ObserveError as error:
        return str(error)
    return f"{peer}: SENTINEL FAILOVER: {reply.words}" if isinstance(reply, Refusal) and reply.code != "INPROG" else ""


def attach(config: Config, step: Step, host: Host) -> None:
    """Let the other replicas follow the promoted one. An old master that comes back meanwhile takes no writes, and becomes a replica."""
    wanted: Desired = step.context
    old = step.arg("old")
    alive = set(wanted.addresses) - set(wanted.dead)
    give_up = host.monotonic() + config.promote_timeout
    while True:
        view = observe_authority(config, wanted.addresses, host, only=alive)
        roles = {claim.node: claim.role for claim in view.claims}
        risen = [node for node, role in roles.items() if role == "master" and node != old]
        if risen or _is_over(view, old):
            break
        if roles.get(old) == "master":
            pause = ("CLIENT", "PAUSE", str(int(config.promote_timeout * 1000)), "WRITE")
            _tell({_server(config, wanted, old, host): (pause,)})
        if host.monotonic() >= give_up:
            raise ApplyError(f"no replica was promoted within {config.promote_timeout:g} s")
        host.sleep(POLL)
    if len(risen) == 1:
        follow = ("REPLICAOF", wanted.addresses[risen[0]], str(config.port))
        late = [claim.node for claim in view.claims if claim.follows == old or (claim.node == old and claim.role == "master")]
        _tell({_server(config, wanted, node, host): (follow, ("CLIENT", "UNPAUSE")) for node in late})
        # Its preference would outlast its data, once it is a replica again.
        _set_priorities(config, wanted, {risen[0]: USUAL}, host)


def _is_over(view: View, old: str) -> bool:
    """The old master serves again, and no Sentinel replaces it."""
    serves = any(claim.node == old and claim.role == "master" for claim in view.claims)
    return serves and not any(vote.deposing for vote in view.votes)


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {"level": level, "ask": ask, "attach": attach}
