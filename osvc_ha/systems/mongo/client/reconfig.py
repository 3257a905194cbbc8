"""One change of the set's configuration, and the wait until it is on a majority. Never by force."""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from osvc_ha.host import Host
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ApplyError, ConfigError, ObserveError, UnsafePlan
from osvc_ha.planner.types import Step, Verb
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.plan import NotWantedError, decide_again, plan
from osvc_ha.systems.mongo.state import Desired
from osvc_ha.systems.mongo.state.documents import Change, changed, first_config

from .folder import ADOPTED
from .link import Fault, Peer, Session, Trouble, is_writable, session
from .peers import keyfile_peer, members, own_peer, writable
from .reading import look

POLL = 0.05
# Somebody who changes the configuration again and again leaves a moment between two changes, a few milliseconds long: so the pauses are
# short, and none like the other.
LEAST_PAUSE = 0.002
MOST_PAUSE = 0.03
# Who competes is heard of sooner: a refusal with the same words is an answer, and a change is on a majority after a heartbeat, 2 s.
REFUSED_SECONDS = 1.0
UNCOMMITTED_SECONDS = 3.0
SLOW_PAUSE = 0.25
# What is said so long of the very same configuration is not going to change by asking.
STUCK_SECONDS = 10.0
# How long one replSetReconfig may wait for a majority of the voters: two heartbeats (2 s each) and some.
COMMIT_SECONDS = 10.0
# https://github.com/mongodb/mongo/blob/master/src/mongo/base/error_codes.yml: somebody else was quicker, or the primary changes.
# ConfigurationInProgress, NewReplicaSetConfigurationIncompatible (a version that is taken), CurrentConfigNotCommittedYet,
# ConflictingOperationInProgress, MaxTimeMSExpired, NotWritablePrimary, NotPrimaryNoSecondaryOk, NotPrimaryOrSecondary,
# InterruptedDueToReplStateChange, PrimarySteppedDown, InterruptedAtShutdown, ShutdownInProgress.
INCOMPATIBLE = 103
RACED = frozenset({109, INCOMPATIBLE, 308, 117, 50, 10107, 13435, 13436, 11602, 189, 11600, 91})
NOT_PRIMARY = frozenset({10107, 13435, 11602, 189})
# The greatest age of a decision when it is carried out. Where others change the configuration again and again, there is no time to check
# between two of their changes, so the members are looked at all the while.
FRESH_SECONDS = 1.0
NEVER = float("-inf")
# A member that is gone, a majority that is there, data that is in sync: after a wait of any length it may be otherwise.
OF_THE_MOMENT = frozenset({"remove", "vote"})
Attempt = tuple[bool, str]


def reconfigure(config: Config, step: Step, host: Host) -> None:
    """Make the change on the primary, from its own configuration, until it is there and committed.

    ApplyError when not in time, and when it is no longer wanted; but a START goes on then, for its ``wait-ready`` decides again.
    """
    try:
        _Change(config, step, host).make()
    except NotWantedError:
        if step.context.verb is not Verb.START:
            raise


class Decision:
    """That a step is wanted, as far as has been seen. ``step.context``: what to plan again for."""

    def __init__(self, config: Config, step: Step, host: Host) -> None:
        self._config = config
        self._step = step
        self._host = host
        self._made = NEVER if step.do in OF_THE_MOMENT else host.monotonic()

    @property
    def fresh(self) -> bool:
        """May it be carried out now?"""
        return self._host.monotonic() - self._made < FRESH_SECONDS

    def spoil(self) -> None:
        """An attempt came to nothing: whoever was quicker may have changed what this rests on."""
        self._made = NEVER

    def renew(self) -> bool:
        """Check and plan again; as ``decide_again``, which raises when it is no longer wanted. False: it cannot be told now."""
        wanted: Desired = self._step.context
        if not decide_again(self._step, look(self._config, wanted, self._host), wanted):
            return False
        self._made = self._host.monotonic()
        return True


@dataclass
class Race:
    """How it goes with others who change the configuration too: whether it moves on, or the same is said again and again.

    stamp: (term, version) of the configuration as it was read last. code: of the refusal, 0 for one that is only not committed yet.
    """

    stamp: tuple[int, int] = (-1, -1)
    words: str = ""
    code: int = 0
    since: float = 0.0

    def hear(self, stamp: tuple[int, int], words: str, code: int, now: float) -> None:
        """Note what came of an attempt."""
        if (stamp, words) != (self.stamp, self.words):
            self.stamp = stamp
            self.words = words
            self.since = now
        self.code = code

    def pause(self, now: float) -> float:
        """Return the seconds until the next attempt."""
        quick = now - self.since < (REFUSED_SECONDS if self.code else UNCOMMITTED_SECONDS)
        return random.uniform(LEAST_PAUSE, MOST_PAUSE) if quick else SLOW_PAUSE

    def stuck(self, now: float) -> bool:
        """Is it refused for what it is, rather than for who was quicker?"""
        return self.code == INCOMPATIBLE and now - self.since >= STUCK_SECONDS


class _Change:
    """One change, tried until it is made. Nothing is written that was decided longer ago than ``Decision`` allows."""

    def __init__(self, config: Config, step: Step, host: Host) -> None:
        self._host = host
        self._limit = config.ready_timeout
        self._change = Change.parse(step.arg("change"))
        self._peers = members(config, step, host)
        self._decision = Decision(config, step, host)
        self._race = Race()

    def make(self) -> None:
        """Repeat the change until it is there and committed."""
        give_up = self._host.monotonic() + self._limit
        while True:
            done, words = self._attempt(give_up)
            if done:
                return
            if self._host.monotonic() >= give_up:
                raise ApplyError(f"{self._change.text()}: timed out after {self._limit:g} s: {words}")
            self._host.sleep(POLL)

    def _attempt(self, give_up: float) -> Attempt:
        node = writable(self._peers)
        if not node:
            self._decision.spoil()
            return False, f"no primary among {' '.join(self._peers)}"
        seconds = max(1.0, min(COMMIT_SECONDS, give_up - self._host.monotonic()))
        try:
            with session(self._peers[node], seconds + 1.0) as talk:
                return self._compete(talk, seconds)
        except Trouble as trouble:
            if trouble.code in RACED or trouble.fault is Fault.SILENT:
                self._decision.spoil()
                return False, trouble.words
            raise ApplyError(trouble.words) from trouble

    def _compete(self, talk: Session, seconds: float) -> Attempt:
        """Attempts until it is there or the time is over, all with one member: its configuration names the term in which it may be
        changed."""
        give_up = self._host.monotonic() + seconds
        while True:
            document, committed = _read(talk)
            stamp = (int(document.get("term", -1)), int(document["version"]))
            code = 0
            try:
                done, words = self._once(talk, document, committed, give_up - self._host.monotonic())
            except Trouble as trouble:
                if trouble.code not in RACED - NOT_PRIMARY:
                    raise
                self._decision.spoil()
                done = False
                words = trouble.words
                code = trouble.code
            self._race.hear(stamp, words, code, self._host.monotonic())
            if self._race.stuck(self._host.monotonic()):
                raise ApplyError(f"{self._change.text()}: refused for {STUCK_SECONDS:g} s: {words}")
            pause = self._race.pause(self._host.monotonic())
            if done or self._host.monotonic() + pause >= give_up:
                return done, words
            self._host.sleep(pause)

    def _once(self, talk: Session, document: Mapping[str, Any], committed: bool, seconds: float) -> Attempt:
        if not committed:
            self._keep_fresh()
            return False, f"version {document.get('version')} of the configuration has not reached a majority of the voters yet"
        try:
            new = changed(document, self._change)
        except UnsafePlan as error:
            raise ApplyError(str(error)) from error
        if new is None:
            return True, ""
        if not self._decision.fresh and not self._decision.renew():
            return False, "no member is primary"
        # If the configuration has changed during that check, the version is taken, and mongod refuses this one.
        # It answers once the new one is on a majority (4.4 and later).
        talk.ask("replSetReconfig", new, maxTimeMS=max(1, int(seconds * 1000)))
        return True, ""

    def _keep_fresh(self) -> None:
        """While others are at it, so that the moment between two of their changes is not lost with looking."""
        if not self._decision.fresh and self._race.pause(self._host.monotonic()) <= MOST_PAUSE:
            self._decision.renew()


def _read(talk: Session) -> tuple[Mapping[str, Any], bool]:
    """Return the primary's configuration, and whether it is committed. Before 4.4 it does not say, and changes need no majority."""
    try:
        reply = talk.ask("replSetGetConfig", commitmentStatus=True)
    except Trouble as trouble:
        if trouble.code not in UNKNOWN_OPTION:
            raise
        return talk.ask("replSetGetConfig")["config"], True
    return reply["config"], bool(reply.get("commitmentStatus", True))


# FailedToParse, InvalidOptions, an unknown field of a command.
UNKNOWN_OPTION = frozenset({9, 72, 40415})


# The first member of a new set, and its first user: done on this node's own mongod, through the localhost exception.

INITIATE_SECONDS = 30.0
# Another run on this node checks twice, waits in between, and begins the set.
LOCK_SECONDS = 40.0
ALREADY_INITIALIZED = 23
USER_EXISTS = 51003


def initiate(config: Config, step: Step, host: Host) -> None:
    """Send replSetInitiate with this member alone; then wait until it is primary.

    Nothing when it is no longer this node's to do: whoever has begun the set meanwhile, or is to, is for ``wait-ready`` to find.
    """
    peer = own_peer(config, step.arg("host"), host)
    with host.lock(Path(config.directory) / "initiate.lock", LOCK_SECONDS):
        done = _begun(config, step, host)
        pause = float(step.arg("pause"))
        if done is False and pause:
            host.sleep(pause)
            done = _begun(config, step, host)
        if done is None:
            return
        if not done:
            document = first_config(config.replica_set, step.arg("host"), int(step.arg("priority")), config.election_timeout)
            _unauthenticated(config, peer, host, ("replSetInitiate", document), (ALREADY_INITIALIZED,))
    host.remove(Path(config.data, ADOPTED))
    _await_primary(peer, host)


def _begun(config: Config, step: Step, host: Host) -> bool | None:
    """Has this member been initiated? None: no, and by now the plan is not to. ApplyError for what only a person can resolve."""
    wanted: Desired = step.context
    actual = look(config, wanted, host)
    if actual.here.initiated:
        return True
    left = plan(actual, wanted)
    if left and left[0].do == "resolve":
        raise ApplyError(left[0].why)
    return False if left and left[0].do == "initiate" else None


def _await_primary(peer: Peer, host: Host) -> None:
    give_up = host.monotonic() + INITIATE_SECONDS
    while host.monotonic() < give_up:
        try:
            with session(peer, login=False) as talk:
                if is_writable(talk.hello()):
                    return
        except Trouble as trouble:
            if trouble.fault is not Fault.COMMAND:
                raise ApplyError(trouble.words) from trouble
        host.sleep(POLL)
    raise ApplyError(f"{peer}: did not become primary within {INITIATE_SECONDS:g} s after replSetInitiate; its log says why")


def create_users(config: Config, step: Step, host: Host) -> None:
    """Create the user osvc_ha logs in as, with the role root, on a set that has no user yet.

    Nothing where somebody else is primary after all.
    """
    peer = own_peer(config, step.arg("host"), host)
    try:
        password = read_password(config.password_file, host)
    except (ConfigError, ObserveError) as error:
        raise ApplyError(f"password_file={error}") from error
    wanted = {"pwd": password, "roles": [{"role": "root", "db": "admin"}], "writeConcern": {"w": "majority", "wtimeout": 10000}}
    over = (USER_EXISTS, *NOT_PRIMARY)
    _unauthenticated(config, peer, host, ("createUser", config.username), over, config.auth_source, **wanted)


def _unauthenticated(
    config: Config, peer: Peer, host: Host, command: tuple[str, object], over: tuple[int, ...], database: str = "admin", **more: Any
) -> None:
    """By the localhost exception; else (a container, whose network is not ours) with the keyfile. ``over``: codes of what needs no more."""
    ways = (replace(peer, username=""), keyfile_peer(config, peer, host))
    words = ""
    for way in ways:
        if way is None:
            continue
        try:
            with session(way, INITIATE_SECONDS) as talk:
                talk.ask(command[0], command[1], database, **more)
                return
        except Trouble as trouble:
            if trouble.code in over:
                return
            words = trouble.words
            if not trouble.denied:
                break
    raise ApplyError(words)


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {
    **dict.fromkeys(("add", "vote", "unvote", "priority", "remove"), reconfigure),
    "initiate": initiate,
    "create-users": create_users,
}
