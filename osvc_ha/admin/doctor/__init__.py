"""Finds problems that would break a failover. gather.py reads, checks/ judge (pure).

A system adds rows through the programs in its record, and through a file ``doctor.py`` in its directory.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Tuple

from osvc_ha.admin.doctor.checks import boot, cluster, machine, ours, services
from osvc_ha.admin.doctor.checks.certificates import check_expiry
from osvc_ha.admin.doctor.facts import Check, Facts
from osvc_ha.planner.registry import SYSTEMS, find_systems, load_system
from osvc_ha.plugins.findings import Finding, Verdict

PART = "doctor"
# In the order of the table: first the checks that the others depend on. The systems' rows come between the two lists.
FIRST: Tuple[Check, ...] = (
    Check("agent", cluster.version),
    Check("installed", ours.installed),
    Check("drivers", ours.drivers),
    Check("packages", ours.packages),
    Check("versions", ours.everywhere),
    Check("hook", ours.hook),
    Check("follower", ours.watcher),
    Check("quorum", cluster.quorum),
    Check("ready period", cluster.ready_period),
    Check("split action", cluster.split_action),
    Check("stonith", cluster.stonith),
    Check("heartbeat", cluster.heartbeat),
    Check("links", cluster.links),
    Check("takeover", cluster.takeover),
    Check("frozen nodes", cluster.frozen),
    Check("blackout", boot.blackout),
    Check("flex_min", boot.flex_min),
    Check("vpn", boot.vpn),
    Check("pid file", boot.pid_file),
    Check("ssh", boot.ssh),
    Check("certificate", boot.certificate),
    Check("clocks", cluster.clocks),
    Check("config dates", cluster.config_dates),
    Check("own name", services.own_name),
    Check("agent ports", machine.agent_ports),
    Check("server ports", services.taken),
    Check("labels", services.labels),
    Check("listener ports", machine.listeners),
    Check("open files", machine.files),
)
LAST: Tuple[Check, ...] = (
    Check("other programs", machine.others),
    Check("accounts", machine.accounts),
    Check("backups", services.backups),
    Check("expiry", check_expiry),
    Check("schedules", services.schedules),
    Check("podman", services.podman),
    Check("strangers", services.strangers),
    Check("node ports", services.node_ports),
    Check("second start", services.check_fencing),
    Check("secrets", machine.secrets),
    Check("env values", services.env),
    Check("kernel", machine.kernel),
)

FAILED = 1
WARNED = 6


def find_checks() -> Tuple[Check, ...]:
    """Return every check, in the order of the table."""
    return (*FIRST, *_of_systems(), *LAST)


def _of_systems() -> Iterator[Check]:
    own = find_systems(PART)
    for name in SYSTEMS:
        programs = [keyword for keyword in load_system(name).requires.programs if keyword.row]
        yield from (machine.of_program(name, keyword) for keyword in programs)
        if name in own and name not in [keyword.row for keyword in programs]:
            yield machine.of_system(name)


def examine(facts: Facts, programs_only: bool = False) -> Tuple[Tuple[str, Finding], ...]:
    """Return every check's name and finding, in the order of the table. programs_only: only programs, packages and accounts."""
    names = {"packages", "other programs", "accounts", *(check.name for check in _of_systems())}
    return tuple((check.name, check.judge(facts)) for check in find_checks() if check.name in names or not programs_only)


def exit_code(findings: Tuple[Tuple[str, Finding], ...]) -> int:
    """Return 1 if a check fails, 6 if one only warns, else 0. An unknown result counts as no problem."""
    verdicts = {finding.verdict for _, finding in findings}
    return FAILED if Verdict.FAIL in verdicts else WARNED if Verdict.WARN in verdicts else 0
