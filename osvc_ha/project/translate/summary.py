"""Says what becomes of a project's containers, on one screen. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from osvc_ha.admin.operations.folders import AUTO
from osvc_ha.cluster.conventions import MIRROR
from osvc_ha.planner.errors import ConfigError

from .groups import Group
from .placement import is_server
from .project import CHANGED, KEPT, MOST_NAMED, REFUSED, Choices, Entry, name_some
from .services import Import
from .ties import has_only_socket

# A larger project has its services, and its keys, only in the report.
MOST_SERVICES = 12
MOST_KEYS = 5
MOVE = "move"
STORES = "stores"
EVERYWHERE = "everywhere"
STAY = "stay"


class Proposal(NamedTuple):
    """Holds the import with the options that would free more containers. freed: the names of those."""

    result: Import
    options: Mapping[str, Sequence[str]] = {}
    freed: Sequence[str] = ()


def count_fates(result: Import) -> dict[str, int]:
    """Return how many containers move, are replicated stores, run on every node, and stay."""
    counts = {MOVE: 0, STORES: len(result.stores), EVERYWHERE: int(bool(result.proxy)), STAY: 0}
    for group in result.groups:
        if group.moves:
            counts[MOVE] += len(group.containers)
        elif group.pinned:
            counts[STAY] += len(group.containers)
        else:
            counts[EVERYWHERE] += len(group.containers)
    return counts


def summarise(result: Import, convert: Callable[[Choices], Import], where: str) -> Iterator[str]:
    """Yield the lines for the terminal. convert: imports the project with other options. where: says where all keys are."""
    proposal = _propose_options(result, convert)
    places = list(result.places())
    verdicts = Counter(entry.verdict for entry in result.report)
    is_large = len(places) > MOST_SERVICES
    remarks = [entry for entry in result.report if entry.how and entry.verdict != CHANGED]
    if is_large:
        yield from _condense_remarks(remarks)
    else:
        yield from (f"{entry.verdict} {entry.key}: {entry.how}" for entry in remarks)
        yield from places
    yield f"keys: {', '.join(f'{verdicts[verdict]} {verdict}' for verdict in (KEPT, CHANGED, REFUSED))}; {where}"
    counts = count_fates(result)
    fates = f"{counts[MOVE]} moving, {counts[STORES]} replicated, {counts[EVERYWHERE]} on every node"
    yield f"containers: {fates}, {counts[STAY]} staying on {result.choices.home}"
    if is_large:
        yield from _explain_staying(result, proposal)
    yield from _warn_of_parted_data(proposal.result)
    if proposal.options:
        yield _advise_options(result, proposal)


def _condense_remarks(remarks: Sequence[Entry]) -> Iterator[str]:
    """Yield a few lines for all remarks. Those about data come first, and then those about a whole container or network."""
    alike: dict[str, list[Entry]] = {}
    for entry in sorted(remarks, key=lambda entry: (not entry.key.endswith(".data"), "profile" in entry.how, entry.key.count("."))):
        alike.setdefault(entry.how, []).append(entry)
    for how, (first, *others) in list(alike.items())[:MOST_KEYS]:
        more = f" and {len(others)} more" if others else ""
        yield f"{first.verdict} {first.key}{more}: {how}"
    if len(alike) > MOST_KEYS:
        yield f"the report has {len(alike) - MOST_KEYS} more remarks"


def _explain_staying(result: Import, proposal: Proposal) -> Iterator[str]:
    """Say why containers stay. Containers with the same reason share a line."""
    best = proposal.result
    if proposal.freed:
        yield f"  {name_some(proposal.freed)}: the options of the last line free them"
    reasons: dict[str, list[str]] = {}
    for group in (group for group in best.groups if group.pinned):
        for container in group.containers:
            reasons.setdefault(_explain_one(container.name, group, best), []).append(container.name)
    yield from (f"  {name_some(names)}: {reason}" for reason, names in reasons.items())
    for group in (group for group in best.groups if not group.pinned):
        if staying := [other.name for other in group.list_needed() if other.pinned]:
            yield f"  {group.name} does not work without {name_some(staying)} on {result.choices.home}"


def _explain_one(name: str, group: Group, result: Import) -> str:
    if name in group.ties or not group.ties:
        return group.ties.get(name) or str(group.pinned)
    tied = next(iter(group.ties))
    return f"shares a folder or a namespace with {tied}; {result.choices.advise('apart', tied)} parts their folders"


def _warn_of_parted_data(result: Import) -> Iterator[str]:
    for group in (group for group in result.groups if group.way not in (None, MIRROR) and not any(map(is_server, group.containers))):
        for server in (one for other in group.needs if other.way for one in other.containers if is_server(one)):
            option = result.choices.advise("together", f"{group.containers[-1].name},{server.name}")
            yield f"after a power cut, {server.name} may name a file that {group.name} lacks; {option} puts both into one snapshot"


def _propose_options(result: Import, convert: Callable[[Choices], Import]) -> Proposal:
    """Try `auto` for each option that takes it, and keep those that change something."""
    choices = result.choices
    staying = {container.name for group in result.groups if group.pinned for container in group.containers}
    takers = ("replicate", "everywhere", "movable")
    # An option replaces its remembered values.
    kept = {option: [value for value in getattr(choices, option) if option != "replicate" or "=" in value] for option in takers}
    options: dict[str, Any] = {option: (AUTO, *kept[option]) for option in takers if AUTO not in getattr(choices, option)}
    if not (staying and options):
        return Proposal(result)
    try:
        best = convert(choices._replace(**options))
    except ConfigError:
        return Proposal(result)
    freed = [(group, one) for group in best.groups if not group.pinned for one in group.containers if one.name in staying]
    helps = {
        "replicate": any(group.way for group, _ in freed),
        "everywhere": any(group.everywhere for group, _ in freed),
        "movable": any(has_only_socket(container, result.project) for _, container in freed),
    }
    left = {container.name for group in best.groups if group.pinned for container in group.containers}
    return Proposal(best, {option: values for option, values in options.items() if helps[option]}, sorted(staying - left))


def _advise_options(result: Import, proposal: Proposal) -> str:
    options = " ".join(f"--{option} {value}" for option, values in proposal.options.items() for value in values)
    paths = [group.path for group in result.groups if any(container.name in proposal.freed for container in group.containers)]
    named = ", ".join(paths) if len(paths) <= MOST_NAMED else f"{len(paths)} services"
    gain = "move or run on every node" if "everywhere" in proposal.options else "move"
    return f"to let {named} {gain}, run `osvc-ha import compose {options}`"
