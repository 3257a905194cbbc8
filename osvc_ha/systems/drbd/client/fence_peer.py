"""The fence-peer handler: collects what plan/fence_peer.py decides on. DRBD's disk, the cluster, the witnesses, the peer's own answer.

Whatever may hang (a peer that is gone, a witness behind a cut cable) is asked in a thread of its own, and the decision does not wait
for it. A question stays open as long as the handler runs: a busy node that is asked anew never gets to answer.
Nothing that was known before the handler began is evidence.
"""

from __future__ import annotations

import contextlib
import json
import re
import shlex
import threading
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.systems.drbd.plan.copies import HARMLESS_DISKS
from osvc_ha.systems.drbd.plan.fence_peer import REFUSED, Answer, Evidence, Witness, Word, answer
from osvc_ha.systems.drbd.state import DISKS, ROLES
from osvc_ha.systems.drbd.state.metadata import Lineage, parse_lineage

from . import witness
from .marks import NOTES, Fenced, Noted, is_fenced, lineage_of
from .programs import REMOTE, over, whereabouts

IDENTIFIERS = re.compile(r"([0-9A-F]{16}:){4}")
PROGRAM = "/usr/share/osvc-ha/bin/osvc-ha"
DIRECTORY = Path("/run/osvc_ha/drbd")
SECONDS = 30.0
# DRBD 8.4 asks four times before it refuses a promotion (drbd_nl.c, drbd_set_role); a Primary that lost its peer, once.
TRIES = 4
SETUP = ("drbdsetup", "drbdsetup-84")
EVERY = 0.1
# Questions that are open when the time is up may still be answered; after that, hooks/drbd-fence-peer ends the process.
GRACE = 2.0
WITNESS_SECONDS = 3.0
LONGEST_LOG = 200_000


@dataclass(frozen=True)
class Case:
    """Which peer to fence from which resource, and by which means. spent: how many of ``seconds`` have passed."""

    resource: str
    peer: str
    seconds: float = SECONDS
    spent: float = 0.0
    snapshot: Path | None = None
    remote: str = REMOTE
    program: str = PROGRAM
    drbdadm: str = "drbdadm"
    directory: Path = DIRECTORY
    notes: Path = NOTES


class Question:
    """A question that may hang: asked in a thread, repeatedly while it is needed, one at a time."""

    def __init__(self, ask: Callable[[], Any]) -> None:
        self._ask = ask
        self._thread: threading.Thread | None = None
        self.answer: Any = None

    def run(self) -> None:
        """Ask, unless it is being asked."""
        if self._thread is None or not self._thread.is_alive():
            # A daemon thread does not keep the process from ending.
            self._thread = threading.Thread(target=self._go, daemon=True)
            self._thread.start()

    def _go(self) -> None:
        try:
            found = self._ask()
        except HaError:
            found = None
        self.answer = found if found is not None else self.answer
        time.sleep(EVERY)


class Inquiry:
    """One run of the handler."""

    def __init__(self, case: Case, host: Host) -> None:
        self._began = time.monotonic() - case.spent
        self._case = case
        self._host = host
        self._eyes = witness.Eyes(case.snapshot, host)
        self._fenced = Fenced(case.resource, host, case.notes)
        self._lineage = lineage_of(case.resource, host, case.drbdadm)
        self._witnesses: dict[str, Question] = {}
        self._outdating: Question | None = None
        self._unanswered = Word.NOT_ASKED
        self._local = ""
        self._note = self._noted_here = False

    def decide(self, seconds: float) -> tuple[Answer, Evidence]:
        """Check repeatedly, until nothing can change the answer or the time is up."""
        give_up = time.monotonic() + seconds
        while True:
            evidence = self.evidence()
            found = answer(evidence)
            if found.final or found.code != REFUSED or time.monotonic() >= give_up:
                return found, evidence
            if found.note and not self._noted_here:
                self._note = True
                self._note_here()
                continue
            if found.ask and self._outdating is not None:
                self._unanswered = Word.UNREACHABLE
                self._outdating.run()
            self._host.sleep(EVERY)

    def patience(self) -> float | None:
        """Return the seconds of this run; None when earlier runs for the same promotion have used them.

        The runs for a promotion share one deadline, so that the first can wait for a slow witness. Equal shares would each be too short.
        """
        if self._drbd("role").partition("/")[0] == "Primary":
            # The first questions count, too. Past its time the hook kills this process, and no evidence is logged.
            return self._case.seconds - (time.monotonic() - self._began)
        promotion = self._promotion()
        if not promotion:
            return self._case.seconds / TRIES
        left = self._case.seconds - processes.age_of(promotion, self._host)
        return left if left > EVERY else None

    def _promotion(self) -> int:
        """Return the pid of the `drbdsetup primary` that waits for this resource, or 0."""
        found = processes.search(lambda process: process.argv[1:2] == ("primary",), self._host, SETUP)
        minors = set(self._drbd("sh-minor").split()) if found else set()
        return next((process.pid for process in found if minors.intersection(process.argv[2:3])), 0)

    def evidence(self) -> Evidence:
        """Read the evidence as it is now."""
        case = self._case
        disk = self._disk()
        trouble = ""
        cluster: Cluster | None = None
        fenced: Noted = frozenset()
        ours: Noted = frozenset()
        try:
            cluster = self._eyes.look()
            fenced = ours = self._fenced.read()
        except HaError as error:
            trouble = str(error)
        if cluster is not None:
            self._local = cluster.local
            self._send_out(cluster)
        words = {name: question.answer for name, question in self._witnesses.items() if question.answer is not None}
        fenced = fenced.union(*(word.fenced for word in words.values()))
        names = {node for node, _ in fenced if node != self._local or is_fenced(fenced, node, self._lineage)}
        word = self._outdating.answer if self._outdating is not None else None
        noted = {name for name, answer in words.items() if answer.noted}
        if (case.peer, self._lineage.noted) in ours:
            noted.add(self._local)
        total = len(cluster.nodes) if cluster is not None else 0
        return Evidence(
            resource=case.resource,
            local=self._local,
            peer=case.peer,
            local_disk=disk,
            nodes=tuple(sorted(cluster.nodes)) if cluster is not None else (),
            alive=cluster.alive() if cluster is not None else (),
            trouble=trouble,
            witnesses=tuple(Witness(name, answer.hears_peer, answer.hears_us) for name, answer in sorted(words.items())),
            word=word or self._unanswered,
            fenced=tuple(sorted(names)),
            noted=bool(total) and 2 * len(noted) > total,
        )

    def _note_here(self) -> None:
        """Record it on this node; where that fails, the other nodes have to make the majority."""
        self._noted_here = True
        with contextlib.suppress(HaError):
            self._fenced.add(self._case.peer, self._local, self._lineage)

    def _disk(self) -> str:
        """Return the worst state of several volumes; "" when it is unknown."""
        found = {line.partition("/")[0] for line in self._drbd("dstate").split()}
        return next(iter(sorted(found - {"UpToDate"})), "UpToDate" if found else "")

    def _drbd(self, what: str) -> str:
        try:
            done = self._host.run((self._case.drbdadm, what, self._case.resource))
        except ApplyError:
            return ""
        return done.out.strip() if done.code == 0 else ""

    def _send_out(self, cluster: Cluster) -> None:
        """Ask every other node at once, and prepare the question to the peer."""
        case = self._case
        for name, node in cluster.nodes.items():
            if name in (cluster.local, case.peer):
                continue
            address = whereabouts(cluster, name)
            if name not in self._witnesses:
                # In a cluster of three, this is the only other vote that a majority needs: its answer and its record in one call.
                self._note = self._note or len(cluster.nodes) <= 3
                self._witnesses[name] = Question(lambda name=name, address=address: self._ask_witness(name, address))  # type: ignore[misc]
            if node.alive:
                self._witnesses[name].run()
        if self._outdating is None and case.peer in cluster.nodes:
            peer = whereabouts(cluster, case.peer)
            self._outdating = Question(lambda: self._ask_peer(peer))

    def _ask_witness(self, name: str, address: str) -> witness.Testimony | None:
        case = self._case
        words = [case.program, "drbd", "witness", case.resource, "--peer", case.peer, "--by", self._local]
        words += ["--lineage", str(self._lineage), "--seconds", f"{WITNESS_SECONDS:g}", *(["--note"] if self._note else [])]
        if case.snapshot is not None:
            words += ["--snapshot", str(case.snapshot)]
        reported = witness.read(self._there(address, shlex.join(words)))
        return reported if reported is not None and reported.node == name else None

    def _ask_peer(self, address: str) -> Word:
        """To outdate itself, unless it has data that we lack, which may be the better copy. Only its state afterwards counts."""
        res = shlex.quote(self._case.resource)
        try:
            before = self._state_there(address, f"drbdadm role {res}; drbdadm get-gi {res}")
            if before.role != "Secondary":
                return Word.PRIMARY if before.role == "Primary" else Word.UNREACHABLE
            if not before.lineage.current or not before.lineage.current <= self._lineage.current | self._lineage.before:
                return Word.REFUSED
            after = self._state_there(address, f"drbdadm outdate {res}; drbdadm role {res}; drbdadm dstate {res}")
        except ApplyError:
            return Word.UNREACHABLE
        return Word.OUTDATED if after.role == "Secondary" and after.disks and after.disks <= HARMLESS_DISKS else Word.REFUSED

    def _state_there(self, address: str, command: str) -> State:
        return parse_state(self._there(address, command))

    def _there(self, address: str, command: str) -> str:
        return self._host.run(over(self._case.remote, address, command), seconds=self._case.seconds).out


@dataclass(frozen=True)
class State:
    """Holds the state of the peer, as its drbdadm printed it."""

    role: str
    disks: frozenset[str]
    lineage: Lineage


def parse_state(text: str) -> State:
    """Read the state from the lines of DRBD; a remote shell may print others around them.

    Of ``LOCAL/PEER``, the first is the peer's own.
    """
    pairs = [words[0] for words in (line.strip().split("/") for line in text.splitlines()) if len(words) == 2]
    gi = "\n".join(line for line in text.splitlines() if IDENTIFIERS.match(line.strip()))
    role = next((word for word in pairs if word in ROLES), "")
    return State(role, frozenset(word for word in pairs if word in DISKS), parse_lineage(gi))


def decide(case: Case, host: Host) -> Answer:
    """Return the handler's answer: FENCED, OUTDATED or REFUSED. The evidence is logged in ``DIRECTORY/RES.fence.log``, a line of JSON."""
    inquiry = Inquiry(case, host)
    began = time.monotonic()
    seconds = inquiry.patience()
    if seconds is None:
        # Not logged, so that the log ends with the reason.
        return Answer(REFUSED, f"the {case.seconds:g} s of this promotion are over; see {case.directory}/{case.resource}.fence.log")
    found, evidence = inquiry.decide(seconds)
    log(case, found, evidence, time.monotonic() - began, host)
    return found


def log(case: Case, found: Answer, evidence: Evidence, took: float, host: Host) -> None:
    """Write one line. If it cannot be written, the answer stays the same."""
    file = case.directory / f"{case.resource}.fence.log"
    at = datetime.fromtimestamp(host.now(), UTC).isoformat(timespec="milliseconds")
    line = {"at": at, "took": round(took, 3), "code": found.code, "why": found.why, **asdict(evidence), "word": evidence.word.value}
    try:
        before = host.read(file, lossy=True) or ""
        host.replace(file, before[-LONGEST_LOG:] + json.dumps(line) + "\n")
    except HaError:
        return
