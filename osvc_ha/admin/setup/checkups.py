"""What the doctor says of a node. Its examination is the slowest step of a repeated command, so a node that is settled gets only one."""

from __future__ import annotations

from typing import NamedTuple

from osvc_ha.admin.doctor import examine
from osvc_ha.admin.doctor.fixing import Fix, fixes_in, make
from osvc_ha.admin.doctor.gather import gather
from osvc_ha.admin.operations.folders import accepts_delay
from osvc_ha.admin.setup.proof import describe_agent, read_proven
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.host import Host
from osvc_ha.machine.peers import answerable
from osvc_ha.plugins.copies import load_copies
from osvc_ha.plugins.findings import Verdict
from osvc_ha.plugins.terminal import options


class Checkup(NamedTuple):
    """Holds sentences. faults: the failed checks. errors: the fixes that have failed. is_settled: `doctor --fix` would change nothing.

    agent: what a proof depends on here. proven: what the last one has held for. lack: why it cannot have a mirror.
    """

    faults: list[str]
    errors: list[str]
    is_settled: bool
    agent: str
    proven: str
    lack: str


@answerable
def check_node(host: Host, tries_fixes: bool) -> Checkup:
    """Examine this node. tries_fixes: also try the fixes, if all of them may run on all nodes at once."""
    findings = examine(gather(host, options.read_keywords(None, host)))
    faults = [f"{name}: {finding.found}; run there: {finding.fix}" for name, finding in findings if finding.verdict is Verdict.FAIL]
    fixes = fixes_in(findings, True)
    if tries_fixes and all(map(_is_quiet, fixes)):
        fixes = [make(fix, host, lambda change: None) for fix in fixes]
    errors = [f"{fix.check}: {fix.error}" for fix in fixes if fix.error]
    return Checkup(faults, errors, len(errors) == len(fixes), describe_agent(host), read_proven(host), _explain_lack(host))


def _explain_lack(host: Host) -> str:
    lack = load_copies().explain_lack(host)
    return "" if lack and accepts_delay(Source(None, "", host).read()) else lack


def _is_quiet(fix: Fix) -> bool:
    return not any(change.shared or change.om or "restart" in change.command for change in fix.changes)
