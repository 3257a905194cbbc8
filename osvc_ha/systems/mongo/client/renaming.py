"""Members get other names: on the primary where there is one, else by force on the member with the newest data."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from osvc_ha.cluster.addresses import is_loopback
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.state.documents import Document, parse_config, renamed

from .link import Trouble, is_writable, session
from .peers import peer_at

CHANGE_SECONDS = 30.0
POLL = 0.2


@dataclass(frozen=True)
class Found:
    """What answers at a host:port. last: (term, seconds, counter) of its newest operation. process: tells one mongod from another."""

    at: str
    trouble: str = ""
    leads: bool = False
    last: tuple[int, int, int] = (-1, 0, 0)
    document: Mapping[str, Any] = field(default_factory=dict)
    process: str = ""


@dataclass(frozen=True)
class Renaming:
    """What would be done. on: whom the new configuration is given. force: there is no primary to take it."""

    on: str
    force: bool
    document: Document
    lines: tuple[str, ...]


def prepare(config: Config, pairs: Sequence[tuple[str, str]], host: Host) -> Renaming:
    """Ask everybody, and change nothing. UnsafePlan when it must not be done."""
    new = _all(config, [after for _, after in pairs], host)
    for answer in new:
        if not answer.document:
            raise UnsafePlan(f"{answer.at} does not answer as a mongod with the set's data ({answer.trouble}); nothing was changed")
    base = max(new, key=lambda member: parse_config(member.document).stamp)
    if len({parse_config(member.document).id for member in new}) > 1:
        raise UnsafePlan(f"{' and '.join(member.at for member in new)} are of several replica sets; nothing was changed")
    names = [member.host for member in parse_config(base.document).members]
    there = [
        member
        for member in _all(config, names, host)
        if member.document and parse_config(member.document).id == parse_config(base.document).id
    ]
    _refuse_another(pairs, new, there)
    head = next((member for member in (*new, *there) if member.leads), None)
    # Whoever has less would roll back what only the others have.
    on = head or max((*new, *there), key=lambda member: member.last)
    lines = [f"{before} becomes {after}" for before, after in pairs]
    lines.append(
        f"{on.at} is the primary, and takes the change" if head else f"there is no primary: by force on {on.at}, which has the newest data"
    )
    return Renaming(on.at, head is None, renamed((head or base).document, pairs), tuple(lines))


def _refuse_another(pairs: Sequence[tuple[str, str]], new: Sequence[Found], there: Sequence[Found]) -> None:
    """Where the old name still leads to a mongod of the set, it has to be the very one that gets the new name."""
    for (before, after), found in zip(pairs, new):
        other = next((member for member in there if member.at == before), None)
        if other is not None and other.process != found.process and not is_loopback(before.rpartition(":")[0].strip("[]")):
            raise UnsafePlan(f"{before} answers, and is another mongod than {after}; stop the one whose data is to go; nothing was changed")


def rename(config: Config, wanted: Renaming, host: Host) -> str:
    """Do it, and wait for a primary: host:port, or "" when the members that are there elect none."""
    made = {key: value for key, value in wanted.document.items() if not (wanted.force and key == "term")}
    try:
        with session(peer_at(config, wanted.on, host), CHANGE_SECONDS) as talk:
            talk.ask("replSetReconfig", made, force=wanted.force)
    except Trouble as trouble:
        raise ApplyError(trouble.words) from trouble
    found: list[str] = []
    names = [str(entry["host"]) for entry in made["members"]]

    def led() -> bool:
        found.extend(member.at for member in _all(config, names, host) if member.leads)
        return bool(found)

    host.wait(led, config.election_timeout / 1000 + CHANGE_SECONDS, POLL)
    return found[0] if found else ""


def _all(config: Config, places: Sequence[str], host: Host) -> tuple[Found, ...]:
    answers = of_each(lambda at: _ask(config, at, host), places)
    return tuple(answers[at] for at in places)


def _ask(config: Config, at: str, host: Host) -> Found:
    try:
        with session(peer_at(config, at, host)) as talk:
            hello = talk.hello()
            document = talk.ask("replSetGetConfig")["config"]
            last = talk.ask("find", "oplog.rs", "local", sort={"$natural": -1}, limit=1)["cursor"]["firstBatch"]
            process = str(hello.get("topologyVersion", {}).get("processId", ""))
            return Found(at, "", is_writable(hello), _read_oplog_position(last[0] if last else None), document, process)
    except Trouble as trouble:
        return Found(at, trouble.words)


def _read_oplog_position(entry: Mapping[str, Any] | None) -> tuple[int, int, int]:
    return (int(entry.get("t", -1)), int(entry["ts"].time), int(entry["ts"].inc)) if entry else (-1, 0, 0)
