"""Another member becomes the primary: by a planned handover, or by an election after the primary's death."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.state import Desired
from osvc_ha.systems.mongo.state.setconfig import same_host, spelled

from .link import Fault, Peer, Trouble, is_writable, session
from .peers import HELLO_SECONDS, ask, hellos, members, own_peer, peer_at
from .reconfig import NOT_PRIMARY, POLL

# Another member becomes the primary: the others are lined up behind it, this one steps down, and the set has named the next.

LINE_UP_SECONDS = 6.0
ASK_AGAIN_SECONDS = 1.0
EXCEEDED_TIME_LIMIT = 262


def sync_from(config: Config, step: Step, host: Host) -> None:
    """The heir copies from this node's member, and then the others from the heir: never two from each other.

    It only saves time: whoever refuses, is silent or takes long is left as it is.
    """
    wanted: Desired = step.context
    heir = step.arg("heir")
    local = wanted.member_at(wanted.local)
    peers = [peer for peer in members(config, step, host).values() if not same_host(str(peer), local)]
    own = own_peer(config, step.arg("host"), host)

    def note() -> None:
        # They look for another source when there is something to copy.
        with contextlib.suppress(Trouble), session(own, HELLO_SECONDS) as talk:
            talk.ask("appendOplogNote", data={"osvc_ha": f"{heir} takes over"})

    give_up = host.monotonic() + LINE_UP_SECONDS
    if line_up([peer for peer in peers if same_host(str(peer), heir)], local, give_up, host, note):
        line_up([peer for peer in peers if not same_host(str(peer), heir)], heir, give_up, host, note)


def line_up(peers: Sequence[Peer], source: str, give_up: float, host: Host, each_time: Callable[[], None] = lambda: None) -> bool:
    """Have these members copy from ``source``. True when they do, False when the time is over.

    Each is asked once a second at most, and not in the last one: MongoDB 8.0 lets go of the source when it is asked, and sleeps for a
    second if it does not find the new one ahead of itself at that moment.
    """
    left = list(peers)
    due = 0.0
    while left and host.monotonic() < give_up:
        now = host.monotonic()
        ask = now >= due and now + ASK_AGAIN_SECONDS < give_up
        due = now + ASK_AGAIN_SECONDS if ask else due
        left = [peer for peer, done in of_each(partial(_copies_from, source=source, ask=ask), left).items() if not done]
        each_time()
        if left:
            host.sleep(POLL)
    return not left


def _copies_from(peer: Peer, source: str, ask: bool) -> bool:
    """Does it? If not, it may be asked to. True also of one that says nothing."""
    try:
        with session(peer, HELLO_SECONDS) as talk:
            if same_host(str(talk.ask("replSetGetStatus").get("syncSourceHost", "")), source):
                return True
            if ask:
                talk.ask("replSetSyncFrom", source)
    except Trouble as trouble:
        return trouble.fault is not Fault.COMMAND
    return False


def step_down(config: Config, step: Step, host: Host) -> None:
    """Send replSetStepDown: mongod refuses while no electable secondary has caught up, and hands over to one that has."""
    seconds = int(step.arg("seconds"))
    catch_up = int(step.arg("catch_up"))
    try:
        with session(own_peer(config, step.arg("host"), host), catch_up + 5.0) as talk:
            talk.ask("replSetStepDown", seconds, secondaryCatchUpPeriodSecs=catch_up)
    except Trouble as trouble:
        # It is none any more: that is what was asked for. Nobody has caught up: what the override is for.
        if trouble.code not in NOT_PRIMARY and not (trouble.code == EXCEEDED_TIME_LIMIT and config.allow_stop_without_handover):
            raise ApplyError(trouble.words) from trouble


def wait_primary(config: Config, step: Step, host: Host) -> None:
    """Wait until a majority of the members names one primary that is not the one of before, and takes writes.

    Not until that one's writes have a majority again: who copied from the old primary only looks for another source when that ends, so
    to wait for the one and then cause the other would be two outages. With the override keyword: no longer when the old one remained.
    """
    peers = members(config, step, host)
    before = spelled(step.arg("not"))
    seen: dict[str, str] = {}

    def elected() -> bool:
        replies = hellos(peers)
        seen.update({node: spelled(str(reply.get("primary", ""))) for node, reply in replies.items()})
        if config.allow_stop_without_handover and seen[step.context.local] == before:
            return True
        total = max((len(reply.get("hosts", ())) for reply in replies.values()), default=0)
        heads = {spelled(str(reply.get("me", ""))) for reply in replies.values() if is_writable(reply)}
        return any(head != before and 2 * list(seen.values()).count(head) > total for head in heads)

    limit = config.election_timeout / 1000 + config.catch_up
    if not host.wait(elected, limit, POLL):
        reported = ", ".join(f"{node} names {name or 'none'}" for node, name in seen.items())
        raise ApplyError(f"no new primary instead of {before} was elected within {limit:g} s ({reported})")


def freeze(config: Config, step: Step, host: Host) -> None:
    """Keep a member from standing for election; 0 seconds ends that. A refusal is no error, because the new primary is checked later."""
    with contextlib.suppress(Trouble), session(peer_at(config, step.arg("host"), host)) as talk:
        talk.ask("replSetFreeze", int(step.arg("seconds")))


def drain(config: Config, step: Step, host: Host) -> None:
    """Wait."""
    host.sleep(float(step.arg("seconds")))


# A member is asked to stand for election, because the primary is gone. Whether it wins is the others' vote.

# An election takes some hundredths of a second, and longer on a busy machine. Whoever takes this long does not answer.
ELECTION_SECONDS = 1.0
FREE_SECONDS = 2.0


def elect(config: Config, step: Step, host: Host) -> None:
    """Ask one after the other until one is elected, whoever asked. ApplyError when the election time-out is over, with their answers."""
    peers = _peers(config, step, host)
    give_up = host.monotonic() + config.election_timeout / 1000
    answers = dict.fromkeys(peers, "")
    while True:
        for place, peer in peers.items():
            answers[place] = _stand(peer)
            head = place if not answers[place] else _leader(peers)
            if head:
                if step.context.lost:
                    _free(head, peers, step.context, host)
                return
        if host.monotonic() >= give_up:
            raise ApplyError(f"no member was elected within {config.election_timeout / 1000:g} s: {'; '.join(answers.values())}")
        host.sleep(POLL)


def _peers(config: Config, step: Step, host: Host) -> dict[str, Peer]:
    order = dict(pair.split("=", 1) for pair in step.arg("order").split())
    return {place: peer_at(config, at, host) for place, at in order.items()}


def _stand(peer: Peer) -> str:
    """ "" when it is primary now, else its own words, or that it is silent."""
    try:
        with session(peer, ELECTION_SECONDS) as talk:
            talk.ask("replSetStepUp")
    except Trouble as trouble:
        return trouble.words
    return ""


def _leader(peers: Mapping[str, Peer]) -> str:
    """Return which of them is primary by its own words, whether or not it takes writes yet; "" for none."""
    found = (place for place, reply in ask(peers).items() if reply.get("primary") and reply["primary"] == reply.get("me"))
    return next(found, "")


def _free(head: str, peers: Mapping[str, Peer], wanted: Desired, host: Host) -> None:
    """Nobody waits for the silent node: the new primary, for newer operations, nor the others, which copied from it.

    After a death they find the new primary by themselves (``mongod_conf.RECONNECTS``). Asked to take it again, 8.0 sleeps for a second.
    """

    def takes_writes() -> bool:
        if is_writable(ask({head: peers[head]})[head]):
            return True
        _wait_no_longer(peers[head], wanted, host)
        return False

    seconds = distance.allow(FREE_SECONDS, 8, *(peer.host for peer in peers.values()))
    give_up = host.monotonic() + seconds
    if host.wait(takes_writes, seconds):
        line_up([peer for place, peer in peers.items() if place != head], str(peers[head]), give_up, host)


def _wait_no_longer(primary: Peer, wanted: Desired, host: Host) -> None:
    """End the new primary's catch-up, if each member on a node that is not lost says that it has no newer operation.

    One that could not be elected counts too: what only it has would be rolled back.
    """
    lost = {spelled(wanted.member_at(node)) for node in wanted.lost}
    with contextlib.suppress(Trouble), session(primary, ELECTION_SECONDS) as talk:
        entries = talk.ask("replSetGetConfig")["config"]["members"]
        with_data = {spelled(entry["host"]) for entry in entries if not entry.get("arbiterOnly")}
        replies = ask({name: peer_at(wanted.config, name, host) for name in with_data - lost})
        own = _read_last_write(talk.hello())
        written = [_read_last_write(reply) for reply in replies.values()]
        if own is not None and all(theirs is not None and theirs <= own for theirs in written):
            talk.ask("replSetAbortPrimaryCatchUp")


def _read_last_write(hello: Mapping[str, Any]) -> tuple[int, Any] | None:
    """Return the term and the time of a member's newest operation; None if it has not said."""
    if "lastWrite" not in hello:
        return None
    optime = hello["lastWrite"]["opTime"]
    return optime["t"], optime["ts"]


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {
    "sync-from": sync_from,
    "step-down": step_down,
    "wait-primary": wait_primary,
    "freeze": freeze,
    "drain": drain,
    "elect": elect,
}
