"""The rest of a replica set that has lost its majority, and the configuration that a person may force on it. Pure.

Only `osvc-ha mongo force-reconfig` uses this: a forced configuration gives none of the guarantees that plan/__init__.py describes.
"""

from __future__ import annotations

import copy
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from osvc_ha.planner.errors import UnsafePlan

from .documents import Document, parse_config
from .setconfig import Member, SetConfig, same_host

HAS_DATA = frozenset({"PRIMARY", "SECONDARY"})


@dataclass(frozen=True)
class Report:
    """One member as it reports itself. trouble: why it does not. there: its port answers all the same, so it can vote.

    denied: it refuses the login or the certificate.
    optime: (term, seconds, counter) of its last operation: the higher, the newer its data. document: its configuration.
    """

    host: str
    trouble: str = ""
    there: bool = True
    state: str = ""
    optime: tuple[int, int, int] = (-1, 0, 0)
    document: Mapping[str, Any] | None = None
    denied: bool = False

    @property
    def config(self) -> SetConfig | None:
        """The document as a SetConfig. ObserveError when it is no configuration."""
        return parse_config(self.document) if self.document else None


@dataclass(frozen=True)
class Remains:
    """Describes what is left of a set.

    ``survivors``: host:port of the members that are left, as a person says. ``reports``: what each member reports.
    """

    survivors: tuple[str, ...]
    reports: tuple[Report, ...]

    @property
    def named(self) -> tuple[Report, ...]:
        """The survivors' reports."""
        return tuple(report for report in self.reports if self.survives(report.host))

    @property
    def base(self) -> Report:
        """The survivor with the newest configuration."""
        return max(
            (report for report in self.named if report.config), key=lambda report: report.config.stamp if report.config else (-1, -1)
        )

    def survives(self, host: str) -> bool:
        """Is that member one of the survivors?"""
        return any(same_host(host, survivor) for survivor in self.survivors)

    def report(self, host: str) -> Report | None:
        """Return the report of that member."""
        return next((report for report in self.reports if same_host(report.host, host)), None)


def refusal(remains: Remains) -> str:
    """Return why no configuration may be forced on these survivors, as a sentence; or ""."""
    return next(filter(None, _refusals(remains)), "")


def _refusals(remains: Remains) -> Iterator[str]:
    for host in remains.survivors:
        found = remains.report(host)
        if found is not None and found.denied:
            yield f"{found.trouble}; name the right username and password_file, and with tls the right certificates"
        if found is None or found.trouble or found.config is None:
            words = found.trouble if found is not None else ""
            yield f"{host} does not answer as a member ({words or 'it is in no replica set'}), so it cannot be a survivor"
    ids = {report.config.id for report in remains.named if report.config}
    if len(ids) > 1:
        yield f"the survivors belong to {len(ids)} replica sets ({', '.join(sorted(ids))}); name the survivors of one set"
    config = remains.base.config
    assert config is not None
    for host in remains.survivors:
        if config.at(host) is None:
            yield f"{host} is not a member of {config.name}; its members are {' '.join(member.host for member in config.members)}"
    yield _no_need(config, remains)
    yield _not_freshest(config, remains)


def _no_need(config: SetConfig, remains: Remains) -> str:
    head = next((report.host for report in remains.reports if report.state == "PRIMARY"), "")
    if head:
        return f"{head} is the primary, so the set has its majority; to remove a member, unprovision its instance"
    there = [member.host for member in config.voters if (other := remains.report(member.host)) and other.there]
    if len(there) >= config.majority:
        return (
            f"{len(there)} of {len(config.voters)} voting members answer ({' '.join(there)}), and {config.majority} are a majority, which "
            "elects a primary by itself; `osvc-ha status mongo` says what prevents that"
        )
    return ""


def _not_freshest(config: SetConfig, remains: Remains) -> str:
    """A member votes for no candidate with older data, and the writes that only it has would be rolled back. So the newest data leads."""
    newest = max(report.optime for report in remains.reports)
    holders = [report for report in remains.reports if report.optime == newest]
    if not any(remains.survives(report.host) for report in holders):
        return f"{holders[0].host} has newer data than every survivor; name it as a survivor too, or stop it if that data is not needed"
    if not _leader(config, remains):
        reported = ", ".join(f"{report.host} ({report.state or 'unknown'})" for report in holders)
        return f"no survivor with the newest data can be primary: {reported}"
    return ""


def _leader(config: SetConfig, remains: Remains) -> str:
    newest = max(report.optime for report in remains.reports)
    fit = [report for report in remains.named if report.optime == newest and report.state in HAS_DATA and _may_lead(config.at(report.host))]
    # Among equals the one that would win an election.
    return max(fit, key=lambda report: _priority(config.at(report.host))).host if fit else ""


def _may_lead(member: Member | None) -> bool:
    return member is not None and (member.electable or _gets_vote(member))


def _gets_vote(member: Member) -> bool:
    """osvc_ha left it without a vote, because the number was odd without it, or because it had just joined."""
    return member.ours and not member.votes


def _priority(member: Member | None) -> float:
    return member.priority if member is not None else 0.0


def leader(remains: Remains) -> str:
    """Return host:port of the survivor that gets the configuration: it has the newest data and can be primary.

    UnsafePlan if there is none.
    """
    words = refusal(remains)
    if words:
        raise UnsafePlan(f"{words}; nothing was changed")
    config = remains.base.config
    assert config is not None
    return _leader(config, remains)


def forced(remains: Remains) -> Document:
    """Return the configuration with the survivors only, unchanged except that the leader has a vote. For replSetReconfig with force."""
    head = leader(remains)
    base = remains.base
    made: Document = copy.deepcopy(dict(base.document or {}))
    made["members"] = [entry for entry in made["members"] if remains.survives(entry["host"])]
    for entry in made["members"]:
        member = parse_config(made).at(entry["host"])
        if same_host(entry["host"], head) and member is not None and _gets_vote(member):
            entry["votes"] = 1
            entry["priority"] = 1
    made["version"] = int(made["version"]) + 1
    # A forced configuration has no term: the server refuses any but its own.
    made.pop("term", None)
    return made


def dropped(remains: Remains) -> tuple[str, ...]:
    """Return the members that the forced configuration removes."""
    config = remains.base.config
    return tuple(member.host for member in config.members if not remains.survives(member.host)) if config is not None else ()
