"""START: the .res, up, connect, promote; and what speaks against a start of the agents' own disk.drbd. Pure."""

from __future__ import annotations

from osvc_ha.planner.types import Plan, Step, Verb
from osvc_ha.systems.drbd.config import GUARD
from osvc_ha.systems.drbd.state import PRIMARY, STANDALONE, Actual, Desired, Resource
from osvc_ha.systems.drbd.state.rendering import is_ours, render

from .promote import Kind, deciding, outlook, resolve
from .requirements import config_refusal, doubt_refusal, module_refusal, protection_refusal
from .split_brain import marked


def plan_start(actual: Actual, desired: Desired) -> Plan:
    """Return nothing while this node is Primary (the passive side: while it is up and connecting)."""
    if desired.config.mode == GUARD:
        return _guard(actual, desired)
    resource = actual.resource
    if actual.versions.missing and not actual.doubts:
        # Before anything about the file: drbdadm reads it by the rules of the module that it finds.
        return (resolve(desired, module_refusal(actual.versions, actual.local)),)
    if actual.doubts:
        # A file that cannot be read is not overwritten, even while this node is Primary.
        return () if resource and resource.primary else (resolve(desired, doubt_refusal(actual, desired)),)
    file = write_config(actual, desired)
    if file is not None and file.do == "resolve":
        return (file,)
    wrong = "" if file else config_refusal(actual, desired)
    if wrong and not (resource and resource.primary):
        return (resolve(desired, wrong),)
    begun: Plan = (file,) if file else ()
    if resource is None:
        begun += attach_file(actual, desired)
        return (*begun, *_from_nothing(actual, desired, bool(begun)))
    if file:
        begun = (file, Step("adjust", resource.name, f"{desired.config.file} has changed, so the kernel gets the new settings"))
    if resource.primary:
        return begun
    if desired.passive:
        return (*begun, *_reconnect(actual, resource))
    wrong = "" if file else protection_refusal(actual, desired) or _metadata_refusal(actual, desired)
    return (*begun, *((resolve(desired, wrong),) if wrong else _promote(actual, desired, resource)))


def write_config(actual: Actual, desired: Desired) -> Step | None:
    """Return the step that writes the .res, where that is our task and the file differs. A file of somebody else is never overwritten."""
    config = desired.config
    if not config.render:
        return None
    text = render(config, desired.nodes, desired.addresses, actual.versions.nine)
    if actual.file == text:
        return None
    if actual.file is not None and not is_ours(actual.file, config.path):
        foreign = f"{config.file} exists and was not written for {config.path}"
        return resolve(desired, f"{foreign}; move it away, or use it with render=false")
    why = "does not exist" if actual.file is None else "differs from the keywords"
    return Step("write-config", config.file, f"{config.file} {why}", payload=text)


def attach_file(actual: Actual, desired: Desired) -> Plan:
    """Return the steps that turn disk_file into the disk. Only a provision makes a missing file."""
    config = desired.config
    backing = actual.backing
    if backing is None or backing.attached == config.disk_file:
        return ()
    if backing.attached:
        return (resolve(desired, f"{config.disk} is in use for {backing.attached}; choose another loop device"),)
    attach = Step("attach", config.disk, f"{config.disk} does not show {config.disk_file}")
    missing = f"{config.disk_file} does not exist"
    if backing.exists:
        return (attach,)
    if desired.verb is Verb.PROVISION:
        return (Step("allocate", config.disk_file, missing), attach)
    return (resolve(desired, f"{missing}; provision {config.path} on {actual.local}"),)


def _from_nothing(actual: Actual, desired: Desired, rewritten: bool) -> Plan:
    """Of a resource that is not in the kernel. rewritten: the .res or the disk changes first, so what was read does not matter."""
    wrong = "" if rewritten else _metadata_refusal(actual, desired)
    if not desired.passive and not rewritten:
        wrong = wrong or protection_refusal(actual, desired)
    if wrong:
        return (resolve(desired, wrong),)
    res = desired.config.res
    up = Step("up", res, f"{res} is not up on {actual.local}")
    return (up,) if desired.passive else (up, _wait(desired, f"{res} has to reach its peers first"), _primary(desired))


def _metadata_refusal(actual: Actual, desired: Desired) -> str:
    for found in actual.metadata:
        if found.kind in ("none", "unreadable"):
            where = f"volume {found.volume} of {desired.config.res} on {actual.local} has no usable metadata ({found.text})"
            return f"{where}; correct the disk, or provision it if it may be overwritten (drbdadm create-md {desired.config.res})"
    return ""


def _reconnect(actual: Actual, resource: Resource) -> Plan:
    """Connect what is StandAlone, unless DRBD has a reason to disconnect it again: then a person decides, and the notes say so."""
    alone = [peer for peer in resource.peers if peer.connection == STANDALONE]
    unmet = any(not peer.client for peer in alone)
    if not alone or (unmet and (actual.dropped or (actual.split is not None and actual.split.known))):
        return ()
    # A plain connect discards nothing: DRBD compares the generations, and disconnects again if both nodes have written.
    names = " ".join(peer.name for peer in alone)
    return (Step("connect", resource.name, f"{resource.name} is not connected to {names} (StandAlone)", (("unmet", str(unmet).lower()),)),)


def _promote(actual: Actual, desired: Desired, resource: Resource) -> Plan:
    seen = outlook(actual, desired)
    if seen.kind is Kind.REFUSED:
        return (resolve(desired, seen.why),)
    connect = _reconnect(actual, resource)
    if seen.kind is Kind.READY:
        return (*connect, _primary(desired))
    patience = desired.config.wait_sync if seen.kind is Kind.SYNCING and not seen.brief else desired.config.connect_timeout
    if not patience and not connect:
        return (resolve(desired, seen.why),)
    return (*connect, _wait(desired, seen.why), _primary(desired))


def _wait(desired: Desired, why: str) -> Step:
    return deciding("wait", why, desired)


def _primary(desired: Desired) -> Step:
    why = f"OpenSVC starts {desired.config.path} on {desired.local}, so {desired.config.res} becomes Primary there"
    return deciding("promote", why, desired)


def _guard(actual: Actual, desired: Desired) -> Plan:
    """mode=guard, beside the agent's own disk.drbd: up while this node is Primary; the notes say what is wrong then."""
    if actual.resource is not None and actual.resource.primary:
        return ()
    why = f"{actual.local} is not Primary of {desired.config.res}; start the agent's disk.drbd first, which promotes it"
    return (resolve(desired, _obstacle(actual, desired) or why),)


def check(actual: Actual, desired: Desired) -> str:
    """Return why the agents' own disk.drbd should not be started now, in one sentence; "" when nothing speaks against it.

    The agent also asks before it starts the passive side, and does not say which side it is. So a Primary peer is no refusal: once
    connected, DRBD itself refuses a second one.
    """
    wrong = _obstacle(actual, desired)
    resource = actual.resource
    led = resource is not None and any(peer.role == PRIMARY for peer in resource.peers)
    dropped = resource is not None and bool(actual.dropped) and any(peer.connection == STANDALONE for peer in resource.peers)
    return wrong if dropped or not led or actual.doubts else config_refusal(actual, desired) or protection_refusal(actual, desired)


def _obstacle(actual: Actual, desired: Desired) -> str:
    """Return what a promotion by the agents' own disk.drbd would fail on, or "". The agent brings the resource up itself."""
    wrong = doubt_refusal(actual, desired) or config_refusal(actual, desired) or protection_refusal(actual, desired)
    if wrong or actual.resource is None:
        return wrong or _metadata_refusal(actual, desired) or _mark_refusal(actual, desired)
    if actual.resource.primary:
        return ""
    seen = outlook(actual, desired)
    return "" if seen.kind is Kind.READY else seen.why


def _mark_refusal(actual: Actual, desired: Desired) -> str:
    """After a reboot only the mark knows of a split brain, and the agent would bring the resource up and promote it at once."""
    res = desired.config.res
    mark = actual.split
    return marked(mark, res, f"run drbdadm up {res} by hand, then") if mark is not None and mark.known else ""
