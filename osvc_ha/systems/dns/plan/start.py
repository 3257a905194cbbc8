"""START and STOP: which node writes the records. Pure.

The rest of START is the same as FOLLOW: follow.py.
"""

from __future__ import annotations

from dataclasses import replace

from osvc_ha.cluster.our_resources import is_front
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.types import Plan, Step, Verb
from osvc_ha.systems.dns.config import AUTO, Config, Mode
from osvc_ha.systems.dns.state import Actual
from osvc_ha.systems.dns.state.wanted import Desired


def take_over(actual: Actual, desired: Desired) -> Plan:
    """Plan START on a node that does not write yet: create the mark file."""
    config = desired.config
    why = f"OpenSVC placed {config.path} on {desired.local}, so this node now writes the DNS records"
    return () if actual.holds else (Step("hold", str(config.mark_file), why),)


def hand_over(actual: Actual, desired: Desired) -> Plan:
    """Plan STOP: remove the mark file."""
    why = "this node no longer writes DNS records; the records stay (osvc-ha dns remove deletes them)"
    return (Step("release", str(desired.config.mark_file), why),) if actual.holds else ()


def await_majority(desired: Desired, changes: int) -> Plan:
    """Return what START does in place of changes to the zone while the cluster has no majority."""
    count = f"{changes} DNS change{'s' if changes > 1 else ''}"
    why = f"no majority: only {desired.present} of {desired.total} nodes are heard; {count} will be made when a majority is back"
    return (Step("await-majority", desired.config.domain, why, theirs=True),)


def writer_of(config: Config, cluster: Cluster, verb: Verb) -> tuple[bool, str]:
    """Does this node write the records? If not, a sentence for the operator, where one helps.

    START means that OpenSVC chose this node. That holds also just after a peer's death, when the peer is still heard but reports no
    instance. While two instances are up, the first in scope order writes.

    A node that was cut off, or whose daemon restarted, hears its peers before they report what they run. Until then a follower writes
    nothing: one of the peers may be the writer, and running ingress nodes would look stopped.
    """
    if not config.path:
        return True, ""
    config = with_ingress(config, cluster, [])
    owner = cluster.objects.get(config.path)
    if owner is None:
        return verb is Verb.START, ""
    here = owner.instances.get(cluster.local)
    if verb is Verb.FOLLOW and (here is None or here.leaving or not (here.up or here.state.startswith("starting"))):
        return False, ""
    untold = sorted({node for path in (config.path, config.ingress) if path in cluster.objects for node in cluster.untold(path)})
    if untold and verb is Verb.FOLLOW:
        return False, f"{', '.join(untold)}: heard, but services not yet reported; the DNS records stay unchanged until then"
    for node in owner.scope:
        if node == cluster.local:
            return True, ""
        if node in owner.placed() and node in cluster.alive():
            words = f"{config.path} also runs on {node}, which comes first in its scope and writes the DNS records"
            return False, f"{words}; stop one of the two: om {config.path} giveback"
    return True, ""


def with_ingress(config: Config, cluster: Cluster, problems: list[str]) -> Config:
    """Resolve ``auto`` to the one service with an osvc_ha HAProxy resource; to "" when there is none, or more than one."""
    if config.ingress != AUTO:
        return config
    found = sorted(path for path, service in cluster.objects.items() if any(is_front(section) for section in service.config.values()))
    found = [path for path in found if path in cluster.objects_here()] or found
    if len(found) > 1:
        problems.append(f"ingress=auto is ambiguous: {' and '.join(found)} run HAProxy; set ingress to the service that clients use")
    if not found and any(name.mode is not Mode.VIP for name in config.global_names):
        problems.append("ingress=auto: no service of this cluster runs HAProxy; create one from l4-ingress.conf, or set ingress")
    return replace(config, ingress=found[0] if len(found) == 1 else "")
