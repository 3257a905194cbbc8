"""A member is asked to stand for election, because the primary is gone. Whether it wins is the others' vote."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping
from typing import Any, Dict

from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.mongo.config import Config

from .handover import line_up
from .hello import ask
from .link import Peer, Trouble, is_writable, session
from .peers import peer_at

POLL = 0.05
# An election takes some hundredths of a second, and longer on a busy machine. Whoever takes this long does not answer.
ELECTION_SECONDS = 1.0
FREE_SECONDS = 2.0


def elect(config: Config, step: Step, host: Host) -> None:
    """Ask one after the other until one is elected, whoever asked. ApplyError when the election time-out is over, with their answers."""
    peers = _peers(config, step, host)
    give_up, answers = host.monotonic() + config.election_timeout / 1000, dict.fromkeys(peers, "")
    while True:
        for place, peer in peers.items():
            answers[place] = _stand(peer)
            head = place if not answers[place] else _leader(peers)
            if head:
                if step.context.lost:
                    _free(head, peers, host)
                return
        if host.monotonic() >= give_up:
            raise ApplyError(f"no member was elected within {config.election_timeout / 1000:g} s: {'; '.join(answers.values())}")
        host.sleep(POLL)


def _peers(config: Config, step: Step, host: Host) -> Dict[str, Peer]:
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
    """Which of them is primary by its own words, whether or not it takes writes yet; "" for none."""
    found = (place for place, reply in ask(peers).items() if reply.get("primary") and reply["primary"] == reply.get("me"))
    return next(found, "")


def _free(head: str, peers: Mapping[str, Peer], host: Host) -> None:
    """Nobody waits for the silent node: the new primary, for newer operations, nor the others, which copied from it.

    After a death they find the new primary by themselves (``mongod_conf.RECONNECTS``). Asked to take it again, 8.0 sleeps for a second.
    """

    def takes_writes() -> bool:
        replies = ask(peers)
        if not is_writable(replies[head]):
            _wait_no_longer(head, peers[head], replies)
        return is_writable(replies[head])

    seconds = distance.allow(FREE_SECONDS, 8, *(peer.host for peer in peers.values()))
    give_up = host.monotonic() + seconds
    if host.wait(takes_writes, seconds):
        line_up([peer for place, peer in peers.items() if place != head], str(peers[head]), give_up, host)


def _wait_no_longer(head: str, peer: Peer, replies: Mapping[str, Mapping[str, Any]]) -> None:
    """Not where another one who answers has a newer operation."""
    written = {place: reply["lastWrite"]["opTime"]["ts"] for place, reply in replies.items() if "lastWrite" in reply}
    if head in written and written[head] == max(written.values()):
        with contextlib.suppress(Trouble), session(peer, ELECTION_SECONDS) as talk:
            talk.ask("replSetAbortPrimaryCatchUp")


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {"elect": elect}
