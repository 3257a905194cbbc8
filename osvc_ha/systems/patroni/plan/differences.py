"""Where a member's PostgreSQL differs from the keywords or from another member, and in which order restarts end that. Pure.

A replica does not start with less of some resources than its leader has, and stops replaying when the leader gets more. So a higher
value needs the replicas first, and a lower one needs the leader first. The leader has to stay the leader, or it would start as a replica.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from osvc_ha.planner.values import at
from osvc_ha.systems.patroni.config import LOG
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.parameters import (
    IN_ETCD,
    LEAST,
    OF_THE_SESSION,
    InForce,
    Parameter,
    is_private,
    merged,
    place,
    rules_in,
    spelled,
)
from osvc_ha.systems.patroni.state.rendering import by_hand, dynamic, postgresql

# Those resources -> Patroni's default.
LIMITS = {"max_connections": 100, "max_locks_per_transaction": 64, "max_prepared_transactions": 0, "max_wal_senders": 10}
LIMITS |= {"max_worker_processes": 8}
# Patroni sets these by the member's role, or under another name.
BY_ROLE = re.compile(
    r"(archive_cleanup_command|hot_standby|primary_.*|promote_trigger_file|recovery_(end|min|target).*|restore_command|wal_keep_segments)\Z"
)
STANDBYS = "synchronous_standby_names"
BY_PATRONI = ("cluster_name", "listen_addresses", "port", STANDBYS)
BY_CITUS = ("max_prepared_transactions", "shared_preload_libraries", "wal_level")
# Members may differ in these. wal_sender_timeout grows when all have quorum commit, which each learns at its own time.
OF_A_NODE = (*BY_PATRONI, "unix_socket_directories", "data_directory", "hot_standby_feedback", "wal_sender_timeout")
RESTART = "restart"


class Difference(NamedTuple):
    """Describes a setting that is not in force.

    wants: "" for the default. cause: RESTART, or the end of a sentence. lowered: the leader has to restart first.
    """

    name: str
    has: str
    wants: str
    cause: str
    lowered: bool = False

    def __str__(self) -> str:
        if not self.has:
            return f"{self.name} is not in force"
        if is_private(self.name, self.has) or is_private(self.name, self.wants):
            return f"{self.name} differs from the keywords"
        return f"{self.name} is {self.has} instead of {self.wants or 'its default'}"


def wanted_parameters(actual: Actual, desired: Desired) -> dict[str, str]:
    """Return what Patroni should give to PostgreSQL, by names in lower case."""
    own = {"postgresql": postgresql(actual, desired)} if desired.config.launch else actual.given.settings
    found = {**LIMITS, **_parameters(dynamic(actual, desired))}
    found |= {name: value for name, value in _parameters(own).items() if name not in IN_ETCD}
    skipped = ("hba_file", "ident_file", *(BY_CITUS if "citus" in actual.given.settings else ()))
    texts = {name: spelled(value) if isinstance(value, bool) else str(value) for name, value in found.items() if value is not None}
    return {name: text for name, text in texts.items() if name not in skipped and not BY_ROLE.match(name)}


def _parameters(document: Mapping[str, Any]) -> dict[str, Any]:
    found = at(document, "postgresql.parameters")
    return {name.lower(): value for name, value in found.items()} if isinstance(found, dict) else {}


def differences(wanted: Mapping[str, str], server: InForce) -> list[Difference]:
    """List the differences of one member. They include what waits for a restart and is not in the keywords."""
    found = []
    for name in sorted({*wanted, *server.parameters}) if server.parameters else ():
        parameter = server.parameters.get(name, Parameter())
        if name in wanted and not parameter.holds(wanted[name]):
            lowered = name in LIMITS and parameter.number(wanted[name]) < parameter.number(parameter.value)
            found.append(Difference(name, parameter.shown, wanted[name], _cause(name, wanted[name], parameter), lowered))
        elif name not in wanted and parameter.pending and not BY_ROLE.match(name):
            found.append(Difference(name, parameter.shown, parameter.filed or "", RESTART))
    return found


def _cause(name: str, text: str, parameter: Parameter) -> str:
    if parameter.altered and not parameter.equal(text, parameter.filed):
        return _cause_altered(name)
    if name in BY_PATRONI:
        return "Patroni sets it itself; remove it from the settings"
    if not parameter.kind and "." not in name:
        return "PostgreSQL has no such parameter; correct its name"
    least = LEAST.get(name, parameter.least)
    if parameter.is_number and not float(least) <= parameter.number(text) <= float(parameter.most):
        return f"it takes {least} to {parameter.most}{f' (in {parameter.unit})' if parameter.unit else ''}; correct the value"
    return RESTART if parameter.at_start else ""


def _cause_altered(name: str) -> str:
    return f"ALTER SYSTEM overrules it; on this member run `ALTER SYSTEM RESET {name}` and `SELECT pg_reload_conf()`"


def turns(due: Mapping[str, Sequence[Difference]], leader: str) -> list[str]:
    """Return the members to restart, in order. A replica goes first where it can, so a value that PostgreSQL refuses stops no leader."""
    replicas = sorted(due.keys() - {leader})
    first = [node for node in replicas if not all(difference.lowered for difference in due[node])]
    return [
        *first,
        *([leader] if due.get(leader) else ()),
        *(node for node in replicas if any(difference.lowered for difference in due[node])),
    ]


def of_settings(actual: Actual, desired: Desired) -> Iterator[str]:
    """Yield the warnings of the status."""
    config = desired.config
    server = actual.server.in_force
    if actual.given.trouble or actual.no_etcd or actual.server.trouble:
        return
    yield from _overruled(actual, desired) if config.launch else ()
    if not server.parameters:
        yield f"PostgreSQL does not tell its settings, so they are unchecked; {config.file(LOG)} says why"
        return
    found = differences(wanted_parameters(actual, desired), server)
    untaken = f"if that lasts, {config.file(LOG) if config.launch else 'the log of Patroni'} says why"
    if config.synchronous and server.parameters.get(STANDBYS, Parameter()).altered:
        yield f"{STANDBYS} is not Patroni's, so a failover can lose commits; {_cause_altered(STANDBYS)}"
    yield from (f"{difference}; {difference.cause or untaken}" for difference in found if difference.cause != RESTART)
    due = [difference for difference in found if difference.cause == RESTART]
    if due:
        order = "the leader first" if any(difference.lowered for difference in due) else "the leader last"
        own = f"`osvc-ha patroni apply-settings --service {config.path} --yes`"
        command = own if config.launch else config.patronictl(f"restart {config.scope} MEMBER")
        yield f"{', '.join(map(str, due))}; that needs a restart of PostgreSQL, {order}: {command}"
    yield from (f"{error}; correct it, or the next start of PostgreSQL may fail" for error in server.errors)
    own_file = "hba_file" in _parameters(dynamic(actual, desired)) | _parameters(actual.given.settings)
    rules = postgresql(actual, desired)["pg_hba"] if config.launch else None
    if rules and (place(actual.given.settings, True).rules or not own_file) and server.rules != rules_in("\n".join(map(str, rules))):
        yield f"pg_hba.conf has other rules than the keywords and the settings; {'remove hba_file from those' if own_file else untaken}"
    for node, other in sorted(actual.others.items()):
        yield from _between(desired, node, server, other)


def is_of_a_node(name: str) -> bool:
    """May the members differ in this parameter?"""
    return name in OF_A_NODE or bool(BY_ROLE.match(name)) or name.endswith("_file")


def _between(desired: Desired, node: str, here: InForce, there: InForce) -> Iterator[str]:
    said = []
    for name in sorted(here.parameters.keys() & there.parameters.keys()):
        pair = here.parameters[name], there.parameters[name]
        own = is_of_a_node(name) or (name == "archive_command" and bool(desired.config.pgbackrest_config))
        written = any(parameter.filed is not None for parameter in pair) and not any(
            parameter.source in OF_THE_SESSION for parameter in pair
        )
        mine, theirs = (parameter.shown or parameter.filed or "empty" for parameter in pair)
        if written and not own and mine != theirs:
            said.append(name if is_private(name, mine) or is_private(name, theirs) else f"{name} ({theirs}, here {mine})")
    said += ["pg_hba.conf"] if there.parameters and here.rules != there.rules else []
    if said:
        yield f"{node} differs from the leader in {', '.join(said)}; see its status, and give every node the same settings"


def _overruled(actual: Actual, desired: Desired) -> Iterator[str]:
    """Yield what is written down, and loses to something else."""
    config = desired.config
    settings = actual.given.settings
    own = postgresql(actual, desired)
    rules = place(settings, True).rules
    written = {key: value for key, value in (at(settings, "bootstrap.dcs.postgresql") or {}).items() if key not in ("pg_hba", "pg_ident")}
    stored = by_hand(actual).get("postgresql")
    for path in _unequal(merged(stored if isinstance(stored, dict) else {}, written), own):
        if path[-1].lower() in IN_ETCD:
            continue
        where = "below bootstrap.dcs of the settings" if _has(written, path) else "in etcd"
        yield f"postgresql.{'.'.join(path)} {where} has no effect, because patroni.yml has another value; remove it"
    for path in _unequal(written, settings.get("postgresql", {})):
        if path[-1].lower() in IN_ETCD:
            yield f"postgresql.{'.'.join(path)} has no effect, because bootstrap.dcs has another value; remove one"
    if "pg_hba" in settings.get("postgresql", {}):
        lost = [*(["the rules below bootstrap"] if rules else ()), *(["the keyword clients"] if config.clients else ())]
        yield from (f"postgresql.pg_hba in the settings replaces all rules, also {rule}; remove one" for rule in lost)
        return
    for role in (config.role, config.replicator):
        if any(_rejects(rule) == role for rule in rules):
            yield f"a pg_hba rule rejects {role}, which osvc_ha needs, so it does not hold for the nodes and their listeners; remove it"


def _rejects(rule: str) -> str:
    words = rule.partition("#")[0].split()
    return words[2] if len(words) > 3 and words[0].startswith("host") and words[-1] == "reject" else ""


def _has(document: Any, path: tuple[str, ...]) -> bool:
    return not path or (isinstance(document, dict) and path[0] in document and _has(document[path[0]], path[1:]))


def _unequal(first: Mapping[str, Any], other: Mapping[str, Any]) -> Iterator[tuple[str, ...]]:
    """Yield the paths of the values that both have, and that differ."""
    for key in sorted(first.keys() & other.keys()):
        if isinstance(first[key], dict) and isinstance(other[key], dict):
            yield from ((key, *below) for below in _unequal(first[key], other[key]))
        elif spelled(first[key]) != spelled(other[key]):
            yield (key,)
