"""For `status`: is each service serving? By its instances, its servers and this node's HAProxy."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Dict, List, Tuple

from osvc_ha.cli import listing
from osvc_ha.cluster.freezes import Reports
from osvc_ha.cluster.reasons import DEGRADED, DOWN, SERVING, STOPPED, Reason, of_instances, of_nodes, state_of
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.errors import NotConverged, ObserveError
from osvc_ha.planner.measures import spoken

UNKNOWN = "unknown"
# The first state that a service has decides.
EXIT = {DOWN: 1, UNKNOWN: ObserveError.exit_code, DEGRADED: NotConverged.exit_code, SERVING: 0, STOPPED: 0}
Row = Mapping[str, Any]


def judge(
    cluster: Cluster, paths: Collection[str], reports: Reports, stores: Sequence[Row], closed: Mapping[str, str]
) -> Tuple[Dict[str, str], List[Reason]]:
    """Service -> its state, and the reasons. closed: as ``stores.listeners_here`` has them."""
    states, reasons = {}, list(of_nodes(cluster, reports))
    for path in sorted(paths):
        state = state_of(cluster.object(path), cluster, reports)
        reasons += of_instances(cluster.object(path), cluster, reports)
        found = list(_of_servers(path, cluster.local, stores, closed)) if state in (SERVING, DEGRADED) else []
        states[path] = min((state, *(worse for worse, _ in found)), key=list(EXIT).index)
        # Missing instances explain a missing member already.
        reasons += [reason for worse, reason in found if worse != state][:1]
    return states, reasons


def _of_servers(path: str, local: str, stores: Sequence[Row], closed: Mapping[str, str]) -> Iterator[Tuple[str, Reason]]:
    for row in (one for one in stores if one["service"] == path):
        more = f"osvc-ha status {row['system']} --service {path}"
        if row["error"]:
            yield UNKNOWN, Reason(path, local, row["error"], more)
        elif row["serving"] is False:
            yield DOWN, Reason(path, "", f"its leader {row['leader']} takes no writes" if row["leader"] else "no member leads", more)
        elif row["members"] and row["in_sync"] < row["members"]:
            yield DEGRADED, Reason(path, "", f"only {row['in_sync']} of {row['members']} members are in sync", more)
    for key in (one for one, why in closed.items() if why and one.rpartition(":")[0] == path):
        yield DOWN, Reason(path, local, f"HAProxy refuses the clients of {key}", "osvc-ha status haproxy")


def exit_code(states: Mapping[str, str]) -> int:
    """0 only if everything that should run is serving."""
    return next((code for state, code in EXIT.items() if state in states.values()), 0)


def store_table(rows: Sequence[Row]) -> Any:
    """The table of the data services."""
    table = listing.new_table(("data service", "leader", "in sync", "lag", "last backup", "clients"))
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
    """Each reason, and below it the next command."""
    paths: Dict[Tuple[str, str, str], List[str]] = {}
    for one in reasons:
        paths.setdefault((one["node"], one["why"], one["command"]), []).append(one["path"])
    for (node, why, command), same in paths.items():
        yield f"! {' on '.join(filter(None, (', '.join(same), node)))}: {why}"
        if command:
            yield f"  > {command}"
