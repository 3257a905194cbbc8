"""For `status`: what this node's resources find, and whether each service is serving."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from osvc_ha.admin.operations.asking import Answer, ask_services
from osvc_ha.agents.siblings import Evaluated, find_resources, list_resources
from osvc_ha.cli.examining import Survey, needs_examination
from osvc_ha.cluster.backup_verdict import BACKUP
from osvc_ha.cluster.freezes import Reports
from osvc_ha.cluster.listeners import Listener
from osvc_ha.cluster.reasons import DEGRADED, DOWN, SERVING, STOPPED, Reason, of_instances, of_nodes, state_of
from osvc_ha.cluster.risks import Examination, find_risks, is_frozen_for_failover, list_warnings
from osvc_ha.cluster.site_names import follow_addresses, read_names, spell_remedy
from osvc_ha.cluster.stores import BY_SYSTEM, choose_scheme
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.host import Host
from osvc_ha.machine import backup_history as history
from osvc_ha.machine.extras import missing
from osvc_ha.machine.parallel import of_each
from osvc_ha.node.alerts.findings import Clients
from osvc_ha.planner.errors import HaError, NotConverged, ObserveError
from osvc_ha.planner.measures import UNITS, Group, spoken
from osvc_ha.planner.registry import find_systems, load_system
from osvc_ha.planner.types import System, Verb
from osvc_ha.planner.values import is_address, joined
from osvc_ha.plugins.terminal import listing
from osvc_ha.plugins.terminal.service import evaluate_quickly, is_disabled, read_service_keywords

# For `status`: is each service serving? By its instances, its servers and this node's HAProxy.

UNKNOWN = "unknown"
# The first state that a service has decides.
EXIT = {DOWN: 1, UNKNOWN: ObserveError.exit_code, DEGRADED: NotConverged.exit_code, SERVING: 0, STOPPED: 0}
Row = Mapping[str, Any]


def judge(
    cluster: Cluster,
    paths: Collection[str],
    reports: Reports,
    stores: Sequence[Row],
    closed: Mapping[str, str],
    answers: Sequence[Answer] = (),
    survey: Survey = Survey(),  # noqa: B008
    broken_links: Sequence[tuple[str, str]] = (),
) -> tuple[dict[str, str], list[Reason]]:
    """Map each service to its state, and the reasons. closed: as ``stores.listeners_here`` has them."""
    states = {}
    reasons = list(of_nodes(cluster, reports))
    for path in sorted(paths):
        state = state_of(cluster.object(path), cluster, reports)
        reasons += of_instances(cluster.object(path), cluster, reports)
        found = list(_of_servers(path, cluster.local, stores, closed)) if state in (SERVING, DEGRADED) else []
        states[path] = min((state, *(worse for worse, _ in found)), key=list(EXIT).index)
        # Missing instances explain a missing member already.
        reasons += [reason for worse, reason in found if worse != state][:1]
        for worse, reason in _of_clients(path, answers) if states[path] in (SERVING, DEGRADED, UNKNOWN) else ():
            states[path] = min(states[path], worse, key=list(EXIT).index)
            reasons.append(reason)
        if state == STOPPED:
            continue
        for worse, risk in _of_next_fault(cluster.object(path), cluster, reports, stores, survey, broken_links):
            states[path] = min(states[path], worse, key=list(EXIT).index)
            if risk and risk not in reasons:
                reasons.append(risk)
    return states, reasons


def judge_names(cluster: Cluster, paths: Collection[str], resolved: Mapping[str, Sequence[str]]) -> Iterator[tuple[str, Reason]]:
    """Yield a state and a reason for each name of a project that would lose visitors with one node, or loses some now."""
    for path in sorted(paths):
        for name in read_names(cluster.object(path)):
            addresses = resolved.get(name, ())
            lead = follow_addresses(addresses, cluster)
            remedy = spell_remedy(name, cluster)
            if lead.down:
                yield DEGRADED, Reason(path, "", f"{name} leads to {' and '.join(lead.down)}, which is down", remedy)
            elif lead.single:
                yield DEGRADED, Reason(path, "", f"{name} leads only to {lead.single}, so the site would stop with it", remedy)
            elif lead.strange and sum(":" not in address for address in addresses) == 1:
                yield SERVING, Reason(path, "", f"{name} has only one address, which may be that of one node", "osvc-ha audit")


def _of_next_fault(
    service: Object, cluster: Cluster, reports: Reports, stores: Sequence[Row], survey: Survey, broken_links: Sequence[tuple[str, str]]
) -> Iterator[tuple[str, Reason | None]]:
    examined = survey.found.get(service.path, {})
    for row in (store for store in stores if store["service"] == service.path):
        if directory := examined.get(row["leader"], Examination()).full_directory:
            yield DOWN, Reason(service.path, "", f"its leader {row['leader']} takes no writes, because {directory} has no room")
    for reason in find_risks(service, cluster, reports, examined, broken_links):
        yield DEGRADED, reason
    if is_frozen_for_failover(service, cluster):
        # The reasons of the nodes and of the instances name each freeze.
        yield DEGRADED, None
    for node, error in survey.errors.items():
        if node in service.scope:
            reason = Reason(service.path, node, f"the node was not examined: {error}", "osvc-ha doctor  # checks ssh and the versions")
            yield UNKNOWN if needs_examination(service) else SERVING, reason


def list_other_warnings(path: str, cluster: Cluster, reports: Reports, survey: Survey, said: Sequence[str]) -> list[str]:
    """Return the warnings of a service's resources that are in none of these sentences, each once with its nodes."""
    nodes: dict[str, list[str]] = {}
    service = cluster.object(path)
    systems = set(list_resources(service.config).values())
    for warning in list_warnings(service, cluster, reports, survey.found.get(path, {})):
        # A follower repeats each warning of a resource after the name of its system.
        system, _, rest = warning.why.partition(": ")
        why = rest if system in systems else warning.why
        if not any(why in sentence for sentence in said) and warning.node not in nodes.get(why, ()):
            nodes.setdefault(why, []).append(warning.node)
    return [f"{path} on {', '.join(where)}: {why}" for why, where in nodes.items()]


def find_unserved(evaluated: Evaluated, cluster: Cluster, host: Host) -> Clients:
    """Ask each running service as a client does, for the messages. Only what every node would find counts, so that they agree."""
    paths = [path for path, service in cluster.objects.items() if service.placed()]
    stores = store_rows(cluster, paths, (), {}, evaluate_quickly(cluster, evaluated), host)
    answers = ask_services(cluster, paths, host)
    unknown = {row["service"] for row in stores if row["serving"] is None}
    found = {}
    for path in paths:
        verdicts = (*_of_servers(path, cluster.local, stores, {}), *_of_clients(path, answers))
        why = next((reason.why.replace(" there:", ":", 1) for state, reason in verdicts if state == DOWN), None)
        if why or path not in unknown:
            found[path] = why
    return found


def _of_clients(path: str, answers: Sequence[Answer]) -> Iterator[tuple[str, Reason]]:
    """A firewall may close a port to other nodes and leave it open to clients, so a question that did not arrive changes no state."""
    own = [answer for answer in answers if answer.question.path == path]
    served = {answer.question.what for answer in own if not answer.refusal or answer.unreached}
    for answer in (answer for answer in own if answer.refusal):
        what = answer.question.what
        node = answer.question.node
        if answer.unreached:
            yield SERVING, Reason(path, node, f"{what} was not checked there: {answer.refusal}; open that port between the nodes")
        else:
            yield DEGRADED if what in served else DOWN, Reason(path, node, f"{what} does not serve clients there: {answer.refusal}")


def _of_servers(path: str, local: str, stores: Sequence[Row], closed: Mapping[str, str]) -> Iterator[tuple[str, Reason]]:
    for row in (store for store in stores if store["service"] == path):
        more = f"osvc-ha status {row['system']} --service {path}"
        if row["error"]:
            yield UNKNOWN, Reason(path, local, row["error"], more)
        elif row["serving"] is False:
            yield DOWN, Reason(path, "", f"its leader {row['leader']} takes no writes" if row["leader"] else "no member leads", more)
        elif row["members"] and row["in_sync"] < row["members"]:
            yield DEGRADED, Reason(path, "", f"only {row['in_sync']} of {row['members']} members are in sync", more)
        elif row["quorum"] is False and row["members"] > 2:
            yield DEGRADED, Reason(path, "", "no new leader could be elected now", more)
    for key in (reason for reason, why in closed.items() if why and reason.rpartition(":")[0] == path):
        yield DOWN, Reason(path, local, f"HAProxy refuses the clients of {key}", "osvc-ha status haproxy")


def exit_code(states: Mapping[str, str]) -> int:
    """Return 0 only if everything that should run is serving, and would survive the next fault."""
    return next((code for state, code in EXIT.items() if state in states.values()), 0)


def store_table(rows: Sequence[Row]) -> Any:
    """Return the table of the data services."""
    table = listing.make_table(("data service", "leader", "in sync", "lag", "last backup", "clients"))
    for row in rows:
        known = row["members"] is not None
        table.add_row(
            row["service"],
            (row["leader"] or "none") if known else "?",
            f"{row['in_sync']} of {row['members']}" if known else "?",
            "-" if row["lag"] is None else f"{row['lag']:.0f} {row['lag_unit']}",
            "none" if row["backup_age"] is None else f"{spoken(row['backup_age'])} ago",
            row["url"],
        )
    return table


def reason_lines(reasons: Sequence[Row]) -> Iterator[str]:
    """Yield each reason, and below it the next command."""
    paths: dict[tuple[str, str, str], list[str]] = {}
    for reason in reasons:
        paths.setdefault((reason["node"], reason["why"], reason["command"]), []).append(reason["path"])
    for (node, why, command), same in paths.items():
        yield f"! {' on '.join(filter(None, (', '.join(same), node)))}: {why}"
        if command:
            yield f"  > {command}"


# For `status`: what this node's resources find when they ask their servers. One row for each data service, and HAProxy's listeners.

StoreRow = dict[str, Any]
# The fact of cluster/backup_verdict.py. Only the node that took a backup has its record, and the agents carry the fact to the others.
LAST_BACKUP = re.compile(rf"last good {BACKUP}: (\d+) (\w+) ago")


def store_rows(
    cluster: Cluster, paths: Collection[str], listeners: Sequence[Listener], reports: Reports, evaluated: Evaluated, host: Host
) -> list[StoreRow]:
    """Return the rows of the data services, as in `--format json`.

    The services are asked side by side, because each waits for a dead node.
    """
    stores = find_systems("backup")
    found = {
        path: (rid, name) for path in sorted(paths) for rid, name in list_resources(cluster.object(path).config).items() if name in stores
    }

    def row(path: str) -> StoreRow:
        rid, name = found[path]
        group, taken, error = _ask(load_system(name), path, rid, cluster, evaluated, host)
        return {
            "service": path,
            "system": name,
            "leader": group and group.leader,
            "serving": group and bool(group.leader and group.takes_writes),
            "in_sync": group and group.healthy,
            "members": group and group.expected,
            "quorum": group and group.quorum,
            "lag": max(group.lags.values(), default=None) if group else None,
            "lag_unit": group and group.unit,
            "url": (group and group.url) or _url(path, listeners, cluster),
            "backup_age": min((*taken, *_backup_ages(path, reports)), default=None),
            "error": error,
        }

    return list(of_each(row, list(found)).values())


def _ask(
    system: System[Any, Any, Any], path: str, rid: str, cluster: Cluster, evaluated: Evaluated, host: Host
) -> tuple[Group | None, tuple[int, ...], str]:
    """Return the group, the age of this node's last backup, and why the group is unknown."""
    service = cluster.object(path)
    if system.reporting.group is None:
        placed = service.placed()
        return Group(placed[0] if placed else "", bool(placed), 1, len(placed)), (), ""
    if cluster.local not in service.scope:
        return None, (), ""
    try:
        config = system.parse(read_service_keywords(system, path, rid, evaluated, host))
        ended = history.read(config, BACKUP, host).ended
        group = system.reporting.group(system.observe(config, cluster, host), system.desired(config, cluster, Verb.FOLLOW))
    except HaError as error:
        return None, (), str(error)
    except ModuleNotFoundError as error:
        return None, (), missing(error)
    return group, (max(0, round(host.now() - ended)),) if ended else (), ""


def _backup_ages(path: str, reports: Reports) -> Iterator[int]:
    for report in reports.values():
        for found in filter(None, (LAST_BACKUP.match(text) for _, text in report.lines.get(path, ()))):
            yield int(found[1]) * UNITS.get(found[2], 1)


def _url(path: str, listeners: Sequence[Listener], cluster: Cluster) -> str:
    """Of the listener for writers, on this node. Every node has the same port."""
    for listener in listeners:
        kind = BY_SYSTEM.get(listener.check.name.partition("-")[0])
        if listener.path == path and kind and not listener.check.replicas:
            # A listener with an address of its own may not be at the node's name.
            at = joined(next(filter(is_address, listener.bind), cluster.local), listener.port)
            return f"{choose_scheme(kind, listener.check_tls)[0]}://{at}"
    return ""


def listeners_here(cluster: Cluster, evaluated: Evaluated, host: Host) -> dict[str, str]:
    """Map listener to why this node's HAProxy refuses its clients, in the words of the metric listener_closed; "" for an open one."""
    system = load_system("haproxy")
    found = {}
    for path, rid in find_resources(system.name, cluster):
        # The resource's own status says what cannot be read.
        with suppress(HaError):
            if system.reporting.measures and cluster.is_placed(path) and not is_disabled(evaluated(path, rid)):
                config = system.parse(read_service_keywords(system, path, rid, evaluated, host))
                measures = system.reporting.measures(system.observe(config, cluster, host), system.desired(config, cluster, Verb.FOLLOW))
                found.update({measure.labels["listener"]: measure.labels["reason"] for measure in measures})
    return found
