"""The check of the certificates' dates."""

from __future__ import annotations

from osvc_ha.admin.doctor.facts import Facts
from osvc_ha.planner.expiry import sort_by_end, warn_of_expiry
from osvc_ha.plugins.findings import Finding, fail, ok, unknown, warn


def check_expiry(facts: Facts) -> Finding:
    """Check that no certificate expires soon. Open connections outlive a certificate, so often only a failover shows its end."""
    if facts.agent is None:
        return unknown(facts.silence)
    found = sort_by_end(facts.certificates)
    if not found:
        return ok("no certificate with an end date was found")
    warnings = "; ".join(warn_of_expiry(found, facts.now))
    if warnings:
        verdict = fail if facts.now > found[0].ends else warn
        return verdict(warnings, "osvc-ha doctor  # after the renewal: docs/monitoring.md#certificates")
    return ok(f"the certificates found on this node are valid until {found[0].date}")
