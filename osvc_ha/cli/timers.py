"""The first import of a project shortens the time for which the agents wait for a lost node, as `doctor --fix` does."""

from __future__ import annotations

from osvc_ha.admin.doctor.checks.cluster import check_takeover
from osvc_ha.admin.doctor.facts import Facts
from osvc_ha.admin.doctor.gather import gather
from osvc_ha.admin.doctor.planned import examine_planned
from osvc_ha.cli import doctor
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.plugins.findings import Finding

# The checks of the doctor. The wait for a node at a boot follows from the heartbeat's time-out.
TIMERS = ("takeover", "blackout")


def _explain_kept_timers(finding: Finding) -> list[str]:
    """Return a warning when the doctor changes nothing until a person has acted."""
    return [f"! the agents' timers stay as they are: {finding.found}; run: {finding.fix}"] if finding.fix and not finding.changes else []


def foresee_timers(host: Host) -> list[str]:
    """Return what the import would do to the agents' timers. They are no obstacle to the move."""
    try:
        finding = dict(examine_planned(("app",), host))[TIMERS[0]]
    except HaError as error:
        return [f"! the agents' timers were not checked: {error}"]
    if not finding.changes:
        return _explain_kept_timers(finding)
    changes = (
        f"the timers would be changed on all nodes, by `{finding.fix}`. A node that is cut off gives up its services after that time-out"
    )
    return [f"{finding.found}; {changes}. --keep-timers leaves them"]


def shorten_timers(host: Host) -> list[str]:
    """Return what has failed. The application has moved by now, so no failure here is one of the import."""
    readings: list[Facts] = []

    def read_facts() -> Facts:
        readings.append(gather(host, {}))
        return readings[-1]

    try:
        rows = doctor.fix_all(read_facts, True, False, TIMERS, host)
    except HaError as error:
        rows = [{"node": "the agents", "error": str(error)}]
    failures = [f"! the timers of {row['node']}: {row['error']}; run `osvc-ha doctor --fix --yes`" for row in rows if row["error"]]
    return failures or _explain_kept_timers(check_takeover(readings[-1]))
