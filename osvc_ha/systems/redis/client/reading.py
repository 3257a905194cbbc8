"""One round of questions to every server and Sentinel of the group: ``observe_group``, ``observe_authority``."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.planner.values import is_address, joined
from osvc_ha.plugins.sentinel.authority import Claim, View, Vote
from osvc_ha.plugins.sentinel.connections import Answer, Command, Peer, Silence, links
from osvc_ha.plugins.sentinel.endpoints import resolve
from osvc_ha.plugins.sentinel.protocol import Refusal, normalize_host
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.state import Actual, Health, Sentinel, Server
from osvc_ha.systems.redis.state.replies import Names, parse_info, parse_pairs, parse_sentinel, parse_server

from .peers import LOOK_SECONDS, sentinel_peer, server_peer

REACH_SECONDS = 0.1
REFUSALS = {"LOADING": Health.LOADING, "BUSY": Health.BUSY, "NOAUTH": Health.DENIED, "WRONGPASS": Health.DENIED, "NOPERM": Health.DENIED}


def channel(config: Config) -> str:
    """Return the channel that a running handover listens to on the master: PUBSUB NUMSUB tells whether it lives."""
    return f"osvc_ha:handover:{config.group}"


def observe_group(
    config: Config, local: str, addresses: Mapping[str, str], host: Host, dead: Collection[str] = (), silent: Collection[str] = ()
) -> Actual:
    """Return the servers and Sentinels, all asked at once; what does not answer is part of the reading.

    dead: nodes whose heartbeat is lost. silent: nodes that are not asked.
    """
    names = names_of(config, addresses)
    servers = {node: server_peer(config, joined(at, config.port), host) for node, at in addresses.items()}
    sentinels = {node: sentinel_peer(config, joined(at, config.sentinel_port), host) for node, at in addresses.items()}
    questions: dict[Peer, tuple[Command, ...]] = {peer: _server_questions(config) for peer in servers.values()}
    questions.update({peer: _sentinel_questions(config) for peer in sentinels.values()})
    unasked = {peers[node] for peers in (servers, sentinels) for node in silent}
    asked = {peer: commands for peer, commands in questions.items() if peer not in unasked}
    answers: dict[Peer, Answer] = dict.fromkeys(unasked, Silence("its node is silent"))
    answers.update(_ask(asked, {peers[node] for peers in (servers, sentinels) for node in dead} - unasked))
    return Actual(
        local=local,
        servers={node: _server(node, answers[peer], names, peer) for node, peer in servers.items()},
        sentinels={node: _sentinel(node, answers[peer], names) for node, peer in sentinels.items()},
        round_trips=distance.measured(addresses),
    )


def _ask(questions: Mapping[Peer, Sequence[Command]], dead: Collection[Peer]) -> Mapping[Peer, Answer]:
    """A living kernel accepts a connection at once, however busy its servers are. Where none does, no answer is waited for."""
    if not dead:
        return links().ask(questions, LOOK_SECONDS)
    for peer in dead:
        # An open connection would hide that nobody is there.
        links().drop(peer)
    answers = links().ask(questions, REACH_SECONDS)
    late = {peer: questions[peer] for peer, answer in answers.items() if _is_late(answer) and (peer not in dead or _reached(answer))}
    return {**answers, **links().ask(late, LOOK_SECONDS)}


def _is_late(answer: Answer) -> bool:
    return isinstance(answer, Silence) and not answer.refused


def _reached(answer: Answer) -> bool:
    return isinstance(answer, Silence) and answer.reached


def observe_authority(
    config: Config, addresses: Mapping[str, str], host: Host, seconds: float = 0.2, only: Collection[str] | None = None
) -> View:
    """Return who says what about who is master: a View for plan.find_grant.

    ``addresses``: node -> host, of the whole scope. only: ask these nodes.
    Over persistent connections below a millisecond on one machine; a peer that hangs costs ``seconds``.
    """
    names = names_of(config, addresses)
    asked = {node: at for node, at in addresses.items() if only is None or node in only}
    servers = {server_peer(config, joined(at, config.port), host): node for node, at in asked.items()}
    sentinels = {sentinel_peer(config, joined(at, config.sentinel_port), host): node for node, at in asked.items()}
    questions: dict[Peer, tuple[Command, ...]] = {peer: (("ROLE",),) for peer in servers}
    # Epoch first, name second: see authority.py.
    votes = (("SENTINEL", "MASTER", config.group), ("SENTINEL", "get-master-addr-by-name", config.group))
    questions.update({peer: votes for peer in sentinels})
    answers = links().ask(questions, seconds)
    return View(
        votes=tuple(_vote(node, answers[peer], names) for peer, node in sentinels.items()),
        claims=tuple(_claim(node, answers[peer], names) for peer, node in servers.items()),
    )


def names_of(config: Config, addresses: Mapping[str, str]) -> Names:
    """Return every spelling of the nodes' addresses: as configured, and as their names resolve."""
    known = {normalize_host(at): node for node, at in addresses.items()}
    for node, at in addresses.items():
        if not is_address(at):
            try:
                known.setdefault(normalize_host(str(resolve(at, 0)[1][0])), node)
            except OSError:
                continue
    return Names(known, config.port, config.sentinel_port)


def _server_questions(config: Config) -> tuple[Command, ...]:
    # No DBSIZE: a replica that serves no stale data answers it -MASTERDOWN; INFO always answers.
    return (("INFO",), ("CONFIG", "GET", "*replica*"), ("PUBSUB", "NUMSUB", channel(config)), ("CONFIG", "GET", "master*"))


def _sentinel_questions(config: Config) -> tuple[Command, ...]:
    words = ("MASTER", "get-master-addr-by-name", "REPLICAS", "SENTINELS", "CKQUORUM")
    return (*(("SENTINEL", word, config.group) for word in words), ("INFO",), ("SENTINEL", "MYID"))


def _health(answer: Answer) -> tuple[Health, str]:
    if isinstance(answer, Silence):
        return (Health.ABSENT if answer.refused else Health.SILENT), answer.words
    first = answer[0]
    if isinstance(first, Refusal) and first.code in REFUSALS:
        return REFUSALS[first.code], first.words
    return Health.ANSWERS, ""


def _server(node: str, answer: Answer, names: Names, peer: Peer) -> Server:
    health, trouble = _health(answer)
    if health is not Health.ANSWERS or isinstance(answer, Silence):
        return Server(node, health, trouble)
    info, config, holders, login = answer
    for reply in (info, config):
        if isinstance(reply, Refusal):
            return Server(node, Health.DENIED, reply.words)
    found = parse_server(node, parse_info(str(info)), parse_pairs(config), isinstance(holders, list) and bool(holders[-1]), names)
    return replace(found, logs_in=_logs_in(parse_pairs(login), peer))


def _logs_in(settings: Mapping[str, str], peer: Peer) -> bool:
    """What a password is compared with stays here. Not asked where we have none, or where it may not be read."""
    if not peer.secret or "masterauth" not in settings:
        return True
    return settings["masterauth"] == peer.secret and settings.get("masteruser", "") == peer.username


def _sentinel(node: str, answer: Answer, names: Names) -> Sentinel:
    health, trouble = _health(answer)
    if health is not Health.ANSWERS or isinstance(answer, Silence):
        return Sentinel(node, health, trouble)
    master, address, replicas, others, quorum, info, own = answer
    fields = parse_info(str(info))
    return replace(
        parse_sentinel(node, master, address, replicas, others, names),
        unusable=quorum.words if isinstance(quorum, Refusal) else "",
        pid=int(fields.get("process_id", "0")),
        file=fields.get("config_file", ""),
        tilt=fields.get("sentinel_tilt") == "1",
        id=own if isinstance(own, str) else "",
    )


def _vote(node: str, answer: Answer, names: Names) -> Vote:
    if isinstance(answer, Silence):
        return Vote(node, answered=False)
    seen = parse_sentinel(node, answer[0], answer[1], None, None, names)
    return Vote(node, seen.master, seen.epoch, not isinstance(answer[0], Refusal) or answer[0].code == "ERR", seen.deposing)


def _claim(node: str, answer: Answer, names: Names) -> Claim:
    if isinstance(answer, Silence) or not isinstance(answer[0], list):
        return Claim(node)
    role: list[object] = answer[0]
    return Claim(node, str(role[0]), names.server(str(role[1]), str(role[2])) if role[0] == "slave" else "")
