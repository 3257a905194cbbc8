"""One look at every mongod of the set, all at once: ``look``. What does not answer is part of the reading."""

from __future__ import annotations

import calendar
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.extras import preload
from osvc_ha.machine.port_holders import who_listens
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.state import Actual, Desired, Health, MemberView
from osvc_ha.systems.mongo.state.replies import CONNECTION_LINES, names_of, parse_view

from .folder import disk
from .link import LOOK_SECONDS, NO_REPLICATION, NOT_YET_INITIALIZED, Fault, Peer, Session, Trouble, is_writable, session
from .peers import keyfile_peer, peer_at, socket_peer
from .process import find_process

Replies = dict[str, Mapping[str, Any]]

# Beyond the conversation's own deadline: a resolver that hangs cannot be told to stop.
LATE_SECONDS = 0.5
# Three conversations, while there is no user yet.
ROUND_TRIPS = 60
# A node that the cluster does not hear is asked all the same, and not waited for: every check while it is gone would take that long.
LOST_SECONDS = 0.25
NO_ANSWER = "{}: no answer within {:g} s"
UNRESOLVED = "does not resolve here"
HEALTH = {Fault.REFUSED: Health.ABSENT, Fault.LOGIN: Health.DENIED, Fault.TLS: Health.DENIED}
# serverStatus is asked for three words; these sections cost most.
SECTIONS = "metrics wiredTiger locks tcmalloc transactions repl opcounters opcountersRepl indexStats network flowControl mirroredReads"
WITHOUT: Mapping[str, object] = {name: 0 for name in SECTIONS.split()}


class Found(NamedTuple):
    """One mongod. misled: why its member's name does not lead to it, or "". late: why that is not known yet, or ""."""

    view: MemberView
    misled: str = ""
    late: str = ""


def look(config: Config, wanted: Desired, host: Host, parameters: bool = False, own_seconds: float = LOOK_SECONDS) -> Actual:
    """Return the whole scope in one round, and this node's directory.

    parameters: with all server parameters, which a wait has no use for. own_seconds: the time-out for this node's mongod.
    """
    found = {node: Found(MemberView(node, Health.SILENT, "its node is silent")) for node in wanted.silent}
    hosts = {node: wanted.member_at(node) for node in wanted.scope}
    peers = {node: peer_at(config, at, host) for node, at in hosts.items()}
    seconds = {node: own_seconds if node == wanted.local else LOOK_SECONDS for node in hosts}
    names = names_of(hosts)

    def ask(node: str) -> None:
        views = _Views(config, host, names, parameters, seconds[node])
        for reported in views.own(node, peers[node]) if node == wanted.local else [views.other(node, peers[node])]:
            found[node] = reported

    preload("pymongo")
    now = host.now()
    # Those that are not waited for come last.
    asked = sorted((node for node in hosts if node not in wanted.silent), key=wanted.lost.__contains__)
    threads = {node: threading.Thread(target=ask, args=(node,), daemon=True) for node in asked}
    for thread in threads.values():
        thread.start()
    began = time.monotonic()
    for node, thread in threads.items():
        patience = LOST_SECONDS if node in wanted.lost else seconds[node] + LATE_SECONDS
        thread.join(max(0.0, began + patience - time.monotonic()))
        if node not in wanted.lost:
            # Only now is it known how far that node is.
            thread.join(max(0.0, distance.allow(began + patience, ROUND_TRIPS, peers[node].host) - time.monotonic()))
    for node in hosts:
        found.setdefault(node, Found(MemberView(node, Health.SILENT, NO_ANSWER.format(peers[node], seconds[node] + LATE_SECONDS))))
    own_name = found[wanted.local]
    here = _gone(own_name.view, config, host)
    listens = here.health is not Health.ABSENT
    pid = find_process(config, host)
    process = not listens and pid > 0
    own = disk(config, wanted.hosts[wanted.local], wanted.hosts.values(), listens or process, process, host)
    return Actual(
        local=wanted.local,
        now=now,
        views={node: here if node == wanted.local else found[node].view for node in hosts},
        disk=replace(own, taken=_describe_port_holder(here, config, host)),
        unreached={hosts[node]: found[node].misled for node in hosts if found[node].misled},
        late=own_name.late,
        pid=pid,
        round_trips=distance.measured({node: peer.host for node, peer in peers.items() if node != wanted.local}),
    )


def _gone(here: MemberView, config: Config, host: Host) -> MemberView:
    """A name that does not resolve, or a resolver that hangs, says nothing of this node's mongod: where nobody listens there is none."""
    if here.health is Health.SILENT and all(port != config.port for _, port in host.listening()):
        return replace(here, health=Health.ABSENT)
    return here


def _describe_port_holder(here: MemberView, config: Config, host: Host) -> str:
    """Say that a mongod without a set, such as that of a distribution's own unit, has the port, and how to free it; else ""."""
    alone = here.health in (Health.ANSWERS, Health.DENIED) and here.initiated is False
    return who_listens(config.port, host) if config.launch and alone and not find_process(config, host) else ""


class _Views:
    """Asks one mongod. seconds: the time-out of each conversation."""

    def __init__(self, config: Config, host: Host, names: Mapping[str, str], parameters: bool, seconds: float) -> None:
        self._config = config
        self._host = host
        self._names = names
        self._parameters = parameters
        self._seconds = seconds

    def other(self, node: str, peer: Peer) -> Found:
        """Return the mongod of another node."""
        view, _ = self._converse(node, peer)
        return Found(view, view.trouble if UNRESOLVED in view.trouble else "")

    def own(self, node: str, peer: Peer) -> Iterator[Found]:
        """Yield this node's: by its socket too, whatever its name and address lead to. The last counts.

        What the socket tells is told at once: it must not be lost because nobody answers by the name.
        """
        path = Path(self._config.socket)
        if not self._config.launch or path.name not in self._host.names(path.parent):
            yield self.other(node, peer)
            return
        inside, process = self._converse(node, socket_peer(self._config, self._host))
        if not process:
            yield self.other(node, peer)
            return
        yield Found(inside, late=NO_ANSWER.format(peer, self._seconds + LATE_SECONDS))
        try:
            with session(peer, self._seconds, login=False) as talk:
                led_to = _process(talk.hello())
        except Trouble as trouble:
            # A busy machine answers late, and that says nothing about the name.
            yield Found(inside, late=trouble.words) if trouble.fault is Fault.SILENT else Found(inside, trouble.words)
        else:
            yield Found(inside, "" if led_to == process else f"it leads {node} to another mongod than its own")

    def _converse(self, node: str, peer: Peer) -> tuple[MemberView, str]:
        """Return the view through one address, and what identifies the process behind it."""
        replies: Replies = {}
        trouble, no_users = self._questions(peer, replies)
        if trouble is not None and "hello" not in replies:
            return MemberView(node, HEALTH.get(trouble.fault, Health.SILENT), trouble.words), ""
        view = parse_view(node, replies, self._names)
        if trouble is not None:
            view = replace(view, health=Health.DENIED if trouble.denied else Health.SILENT, trouble=trouble.words)
        return replace(view, no_users=no_users), _process(replies["hello"])

    def _questions(self, peer: Peer, replies: Replies) -> tuple[Trouble | None, bool]:
        """Fill in the replies. Returns why the rest cannot be asked, or None; and whether there is no user yet."""
        try:
            with session(peer, self._seconds) as talk:
                return _ask_all(talk, replies, self._parameters), False
        except Trouble as trouble:
            if trouble.fault is not Fault.LOGIN:
                return trouble, False
            refused = trouble
        try:
            with session(peer, self._seconds, login=False) as talk:
                replies["hello"] = mapping(talk.hello())
            member = keyfile_peer(self._config, peer, self._host)
            if member is None:
                return refused, False
        except Trouble:
            return refused, False
        try:
            with session(member, self._seconds) as talk:
                if replies["hello"].get("setName") and _has_users(talk):
                    return refused, False
                return _ask_all(talk, replies), True
        except Trouble as trouble:
            words = f"{peer}: neither {peer.username} may log in nor does it accept the keyfile {self._config.keyfile}"
            return (Trouble(Fault.LOGIN, words, trouble.code) if trouble.denied else trouble), False


def _has_users(talk: Session) -> bool:
    return bool(talk.ask("usersInfo", {"forAllDBs": True})["users"])


def _process(hello: Mapping[str, Any]) -> str:
    """4.4 and later; before, "", and one is as good as the other."""
    return str(hello.get("topologyVersion", {}).get("processId", ""))


def _ask_all(talk: Session, replies: Replies, parameters: bool = False) -> Trouble | None:
    """Trouble when the status is refused: whoever may not ask for that is not let in."""
    replies["hello"] = mapping(talk.hello())
    try:
        replies["replSetGetStatus"] = mapping(talk.ask("replSetGetStatus"))
    except Trouble as trouble:
        if trouble.code not in (NOT_YET_INITIALIZED, NO_REPLICATION) and not _between(trouble):
            return trouble
    primary = is_writable(replies["hello"])
    questions: tuple[tuple[str, str, Mapping[str, object]], ...] = (
        ("replSetGetConfig", "admin", {"commitmentStatus": True} if primary else {}),
        ("serverStatus", "admin", WITHOUT),
        ("listDatabases", "admin", {"nameOnly": True}),
        ("getDefaultRWConcern", "admin", {}),
        ("getParameter", "admin", {"quiet": 1, CONNECTION_LINES: 1}),
    )
    jobs: list[Callable[[Session], None]] = [
        partial(_try, replies, command, database, more, "*" if parameters and command == "getParameter" else 1)
        for command, database, more in questions
        if command != "getDefaultRWConcern" or primary
    ]
    in_set = replies["hello"].get("setName")
    talk.together([*jobs, partial(_oldest, replies)] if in_set else jobs)
    if not in_set and "replSetGetConfig" not in replies:
        # The last of all: what was counted before it is then known to be of no set.
        _saved(talk, replies)
    return None


def _between(trouble: Trouble) -> bool:
    """It is there and just changes its part: it answers again in a moment."""
    return trouble.fault is Fault.COMMAND and not trouble.denied


def _try(replies: Replies, command: str, database: str, more: Mapping[str, object], argument: object, talk: Session) -> None:
    """What is refused (by an older version, in this state, to this user) is left out."""
    try:
        replies[command] = mapping(talk.ask(command, argument, database, **more))
    except Trouble as trouble:
        if trouble.fault is not Fault.COMMAND:
            raise


def _oldest(replies: Replies, talk: Session) -> None:
    first = _first(talk, "oplog.rs", sort={"$natural": 1}, projection={"ts": 1})
    if first:
        replies["oldest"] = {"ts": first["ts"]}


def _saved(talk: Session, replies: Replies) -> None:
    """The configuration on its disk. A member that starts says, until it has found itself among the names there, that it has none."""
    saved = _first(talk, "system.replset")
    if saved:
        replies["saved"] = saved


def _first(talk: Session, collection: str, **more: object) -> Mapping[str, Any] | None:
    """Of a collection in ``local``; None when it is empty, or may not be read."""
    try:
        cursor = mapping(talk.ask("find", collection, "local", limit=1, **more))
    except Trouble as trouble:
        if trouble.fault is not Fault.COMMAND:
            raise
        return None
    batch: Sequence[Mapping[str, Any]] = cursor["cursor"]["firstBatch"]
    return batch[0] if batch else None


def mapping(reply: Mapping[str, Any]) -> dict[str, Any]:
    """Return a reply, plain all through."""
    return {str(key): plain(value) for key, value in reply.items()}


def plain(value: Any) -> Any:
    """Convert dates and Timestamps as seconds since the epoch, and ObjectIds as text: what the pure side understands."""
    if isinstance(value, Mapping):
        return mapping(value)
    if isinstance(value, (list, tuple)):
        return [plain(each) for each in value]
    if isinstance(value, datetime):
        return calendar.timegm(value.timetuple()) + value.microsecond / 1e6
    kind = type(value).__name__
    if kind == "Timestamp":
        return float(value.time)
    return str(value) if kind == "ObjectId" else value
