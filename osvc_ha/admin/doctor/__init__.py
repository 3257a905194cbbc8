"""Finds problems that would break a failover. gather.py reads, checks/ judge (pure).

A system adds rows through the programs in its record, and through a file ``doctor.py`` in its directory.
"""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.admin.doctor.checks import boot, cluster, machine, ours, services
from osvc_ha.admin.doctor.checks.certificates import check_expiry
from osvc_ha.admin.doctor.facts import Check, Facts
from osvc_ha.planner.registry import SYSTEMS, find_systems, load_system
from osvc_ha.plugins.findings import Finding, Verdict

PART = "doctor"
# In the order of the table: first the checks that the others depend on. The systems' rows come between the two lists.
FIRST: tuple[Check, ...] = (
    Check("agent", cluster.check_agent_version),
    Check("installed", ours.check_installation),
    Check("drivers", ours.check_drivers),
    Check("packages", ours.check_packages),
    Check("versions", ours.check_versions),
    Check("hook", ours.check_hook),
    Check("follower", ours.check_follower),
    Check("quorum", cluster.check_quorum),
    Check("ready period", cluster.check_ready_period),
    Check("split action", cluster.check_split_action),
    Check("guard", cluster.check_guard),
    Check("stonith", cluster.check_stonith),
    Check("heartbeat", cluster.check_heartbeats),
    Check("links", cluster.check_links),
    Check("network", cluster.check_network),
    Check("takeover", cluster.check_takeover),
    Check("frozen nodes", cluster.check_frozen_nodes),
    Check("blackout", boot.check_blackout),
    Check("flex_min", boot.check_flex_min),
    Check("vpn", boot.check_vpn),
    Check("pid file", boot.check_pid_file),
    Check("ssh", boot.check_ssh),
    Check("certificate", boot.check_certificate),
    Check("clocks", cluster.check_clocks),
    Check("config dates", cluster.check_config_dates),
    Check("own name", services.check_own_name),
    Check("agent ports", machine.check_agent_ports),
    Check("server ports", services.check_server_ports),
    Check("labels", services.check_labels),
    Check("listener ports", machine.check_listener_ports),
    Check("open files", machine.check_open_files),
)
LAST: tuple[Check, ...] = (
    Check("other programs", machine.check_other_programs),
    Check("accounts", machine.check_accounts),
    Check("backups", services.check_backups),
    Check("expiry", check_expiry),
    Check("schedules", services.check_schedules),
    Check("podman", services.check_podman),
    Check("strangers", services.check_strangers),
    Check("node ports", services.check_node_ports),
    Check("secrets", machine.check_secret_files),
    Check("env values", services.check_env_values),
    Check("kernel", machine.check_kernel),
)

FAILED = 1
WARNED = 6


def find_checks() -> tuple[Check, ...]:
    """Return every check, in the order of the table."""
    return (*FIRST, *_list_system_checks(), *LAST)


def _list_system_checks() -> Iterator[Check]:
    own = find_systems(PART)
    for name in SYSTEMS:
        programs = [keyword for keyword in load_system(name).requires.programs if keyword.row]
        yield from (machine.make_program_check(name, keyword) for keyword in programs)
        if name in own and name not in [keyword.row for keyword in programs]:
            yield machine.make_system_check(name)


def examine(facts: Facts, programs_only: bool = False) -> tuple[tuple[str, Finding], ...]:
    """Return every check's name and finding, in the order of the table. programs_only: only programs, packages and accounts."""
    names = {"packages", "other programs", "accounts", *(check.name for check in _list_system_checks())}
    return tuple((check.name, check.judge(facts)) for check in find_checks() if check.name in names or not programs_only)


def exit_code(findings: tuple[tuple[str, Finding], ...]) -> int:
    """Return 1 if a check fails, 6 if one only warns, else 0. An unknown result counts as no problem."""
    verdicts = {finding.verdict for _, finding in findings}
    if Verdict.FAIL in verdicts:
        return FAILED
    return WARNED if Verdict.WARN in verdicts else 0
