"""Reads a project's head from a majority of the nodes, and lets one command at a time write the next."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import replace

from osvc_ha.agents.orders import Orders
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import OtherRelease, Peer, Unreached
from osvc_ha.planner.errors import ApplyError, HaError, ObserveError, UnsafePlan
from osvc_ha.project.plan.head import Head, Stage
from osvc_ha.project.plan.revision import Revision, dump_revision, load_revision, name_revision
from osvc_ha.project.plan.votes import Ballot, Vote, find_last_ballot, find_newest, is_majority

from . import files
from .files import Standing

ASK_SECONDS = 30.0
EVERY = 1.0
# The agents need less than this to notice that a node has died.
SILENCE_SECONDS = 40.0


class Displaced(UnsafePlan):
    """This node may no longer write. The nodes with the majority go on with its work."""


class Busy(UnsafePlan):
    """Another command works on the project."""


def ask_living[T](ask: Callable[[Peer], T], orders: Orders, seconds: float = ASK_SECONDS) -> tuple[dict[str, T], dict[str, HaError]]:
    """Return the answer of each living node, and the errors of those that have given none."""

    def ask_node(node: str) -> T | HaError:
        try:
            return ask(orders.reach(node, seconds))
        except OtherRelease:
            raise
        except HaError as error:
            return error

    found = of_each(ask_node, orders.read().alive())
    errors = {node: answer for node, answer in found.items() if isinstance(answer, HaError)}
    return {node: answer for node, answer in found.items() if not isinstance(answer, HaError)}, errors


class Reader:
    """Holds the newest head that a majority knows, and gives its revisions. silent: the living nodes that have not answered."""

    def __init__(self, project: str, orders: Orders) -> None:
        self.project = project
        self._orders = orders
        self._texts: dict[str, str] = {}
        self._revisions: dict[str, Revision] = {}
        self._standings, self.silent = ask_living(lambda peer: peer.ask(files.read_standing, project), orders)
        self._require_majority(self._standings, self.silent)
        self._vote = find_newest([standing.vote for standing in self._standings.values()])

    def _require_majority(self, answers: Mapping[str, object], errors: Mapping[str, HaError]) -> None:
        if not is_majority(answers, self._orders.read().nodes):
            why = "; ".join(map(str, errors.values())) or "see `osvc-ha status`"
            raise Displaced(f"{self._orders.local} reaches no majority of the nodes, so it changes nothing of {self.project}: {why}")

    @property
    def head(self) -> Head:
        """The head."""
        return self._vote.head

    @property
    def current(self) -> Revision | None:
        """The revision that counts."""
        return self.find_revision(self.head.current)

    @property
    def is_spread(self) -> bool:
        """Each node that has answered has this head, and its revisions."""
        return all(one.vote.age == self._vote.age and {*one.revisions} >= {*self.head.names} for one in self._standings.values())

    @property
    def busy_node(self) -> str:
        """The other node on which the last writer still works, or may; "" if there is none."""
        node = find_last_ballot([standing.vote for standing in self._standings.values()]).node
        if node == self._orders.local:
            return ""
        if node in self.silent:
            return node if self.head.stage is not Stage.DONE else ""
        return node if node in self._standings and self._standings[node].is_writing else ""

    def find_revision(self, name: str) -> Revision | None:
        """Return a revision that the head names; None for ""."""
        if name and name not in self._revisions:
            self._revisions[name] = load_revision(self._read_text(name), f"the revision {name} of {self.project}")
        return self._revisions.get(name)

    def _read_text(self, name: str) -> str:
        holders = [node for node, standing in self._standings.items() if name in standing.revisions]
        holders.sort(key=lambda node: node != self._orders.local)
        while name not in self._texts:
            if not holders:
                raise ObserveError(f"no node that answers has the revision {name} of {self.project}; start the other nodes")
            if text := self._orders.reach(holders.pop(0), ASK_SECONDS).ask(files.find_revision_text, self.project, name):
                self._texts[name] = text
        return self._texts[name]

    def _offer(self, vote: Vote, peer: Peer) -> bool:
        known = self._standings.get(peer.node)
        texts = {name: self._read_text(name) for name in vote.head.names if not known or name not in known.revisions}
        return peer.ask(files.accept, self.project, vote, texts)

    def learn_head(self) -> None:
        """Give this node the head. That needs no ballot, because a writer has offered it to all."""
        if self.head.last:
            self._offer(self._vote, self._orders.reach(self._orders.local))


class Writer(Reader):
    """Is the only one who may change a project. ``claim_project`` makes it."""

    _ballot = Ballot()

    def take_ballot(self) -> bool:
        """Get the promise of a majority, and give all nodes the newest head. False if another writer has come first."""
        seen = find_last_ballot([standing.vote for standing in self._standings.values()])
        ballot = Ballot(seen.round + 1, self._orders.local)
        is_spread = self.is_spread
        age = self._vote.age
        answers, _ = ask_living(lambda peer: peer.ask(files.promise, self.project, ballot, seen), self._orders)
        promised = {node: standing for node, standing in answers.items() if standing}
        if not is_majority(promised, self._orders.read().nodes):
            return False
        self._ballot = ballot
        self._standings = promised
        self._vote = find_newest([standing.vote for standing in promised.values()])
        if not is_spread or age != self._vote.age:
            self.write(self.head)
        return True

    def add_revision(self, revision: Revision) -> str:
        """Return the name by which the next head may name a revision."""
        text = dump_revision(revision)
        name = name_revision(revision.number, text)
        self._texts[name] = text
        return name

    def write(self, head: Head) -> None:
        """Store a head on a majority. Displaced if that has failed, and a later writer may find either head."""
        serial = self._vote.serial + 1 if self._vote.accepted == self._ballot else 1
        vote = Vote(self._ballot, self._ballot, serial, head)
        for name in head.names:
            self._read_text(name)
        self._vote = replace(self._vote, accepted=self._ballot, serial=serial)
        answers, errors = ask_living(lambda peer: self._offer(vote, peer), self._orders)
        stored = {node: Standing(vote, head.names, False) for node, is_stored in answers.items() if is_stored}
        self._require_majority(stored, errors)
        self._standings = stored
        self._vote = vote

    def spread_head(self, nodes: Collection[str]) -> None:
        """Give the head to those of these nodes that have not answered when it was written."""
        if self.head.last and not self._standings.keys() >= {*nodes}:
            self.write(self.head)

    def check_turn(self) -> None:
        """Raise Displaced unless this is still the writer. It costs no call to another node, so each step asks."""
        orders = self._orders
        if not orders.read().has_majority() or files.read_vote(self.project, orders.host).promised > self._ballot:
            raise Displaced(f"{orders.local} has lost the other nodes, which go on with {self.project}; see `osvc-ha status` there")


@contextmanager
def claim_project(project: str, orders: Orders, seconds: float | None = None) -> Iterator[Writer]:
    """Yield the writer. seconds: how long another command is waited for, in place of the time limit for each step. Busy after that."""
    host = orders.host
    give_up = host.monotonic() + (orders.seconds if seconds is None else seconds)
    said = set[str]()

    def await_node(node: str) -> None:
        line = f"waiting for another command that works on {project}, on {node}"
        if host.monotonic() >= give_up:
            raise Busy(f"another command works on {project}, on {node}; see `osvc-ha status {project}`, and repeat this afterwards")
        if line not in said:
            orders.say(line)
            said.add(line)
        host.sleep(EVERY)

    with ExitStack() as held:
        while not _take_lock(project, held, orders):
            await_node(orders.local)
        while True:
            writer = Writer(project, orders.patiently())
            if not writer.busy_node and writer.take_ballot():
                break
            await_node(writer.busy_node or "another node")
        yield writer


def _take_lock(project: str, held: ExitStack, orders: Orders) -> bool:
    try:
        # Another node's question takes the lock for a moment.
        held.enter_context(orders.host.lock(files.locate_writer_lock(project), 0.2))
    except ApplyError as error:
        if isinstance(error.__cause__, OSError):
            raise
        return False
    return True


def await_answers(reader: Reader, orders: Orders) -> None:
    """Raise UnsafePlan unless each node that was silent answers now, or counts as down. A change would fail half way on such a node."""
    silent = dict(reader.silent)

    def is_explained() -> bool:
        _, errors = ask_living(lambda peer: peer.ask(files.read_standing, reader.project), orders)
        silent.clear()
        silent.update(errors)
        return not any(isinstance(error, Unreached) for error in errors.values())

    if silent:
        orders.say(f"waiting for {' and '.join(silent)} to answer, or to count as down")
        orders.host.wait(is_explained, SILENCE_SECONDS, EVERY)
    if silent:
        raise UnsafePlan(f"nothing was changed: root does not reach {'. '.join(map(str, silent.values()))}")
