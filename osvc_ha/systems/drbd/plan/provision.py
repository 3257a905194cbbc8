"""STOP, PROVISION and UNPROVISION. Pure."""

from __future__ import annotations

from osvc_ha.planner.types import Plan, Step
from osvc_ha.systems.drbd.config import GUARD
from osvc_ha.systems.drbd.state import NO_DISK, PRIMARY, Actual, Desired, Resource
from osvc_ha.systems.drbd.state.rendering import is_anothers, is_ours

from .promote import deciding, resolve
from .requirements import config_refusal, doubt_refusal, module_refusal
from .start import attach_file, write_config

# STOP: this node gives up the role of Primary, and nothing else.


def plan_stop(actual: Actual, desired: Desired) -> Plan:
    """Demote. The resource stays up and connected, because the next start on the other node needs an UpToDate Secondary here."""
    resource = actual.resource
    if desired.config.mode == GUARD or not desired.config.secondary_on_stop or resource is None or not resource.primary:
        return ()
    if is_anothers(actual.file, desired.config):
        return ()
    why = f"OpenSVC stops {desired.config.path} on {actual.local}, so {resource.name} becomes Secondary there and stays connected"
    return (Step("demote", resource.name, why, (("minors", " ".join(str(volume.minor) for volume in resource.volumes)),)),)


# PROVISION: metadata and the first sync; UNPROVISION: down, and our .res.
#
# This is the only place that ever forces a role, and only on disks that were never written through DRBD. The first node to be provisioned
# cannot know whether another one has data, so it waits until its peers are connected and as empty. Two things allow it to go ahead: the
# keyword provision_alone; and a peer that is alive and of which OpenSVC says that the service was not provisioned there, because agent 2.1
# provisions the leader with its file system before any other node. If such a peer has data after all, DRBD refuses to connect the two
# (unrelated data), and nothing is overwritten. Without these rules, a leader with a new, empty disk would overwrite the good copy.


def plan_provision(actual: Actual, desired: Desired) -> Plan:
    """Return the .res, metadata where there is none, up, and the first sync once all peers are seen to be empty too."""
    if desired.config.mode == GUARD:
        return ()
    if actual.versions.missing and not actual.doubts:
        return (resolve(desired, module_refusal(actual.versions, actual.local)),)
    if actual.doubts:
        return (resolve(desired, doubt_refusal(actual, desired)),)
    file = write_config(actual, desired)
    if file is not None and file.do == "resolve":
        return (file,)
    wrong = "" if file else config_refusal(actual, desired)
    if wrong:
        return (resolve(desired, wrong),)
    begun = (*((file,) if file else ()), *attach_file(actual, desired))
    return (*begun, *_bring_up(actual, desired, bool(begun)))


def _bring_up(actual: Actual, desired: Desired, rewritten: bool) -> Plan:
    """rewritten: the .res is written first, so the disk may be another one than was looked at."""
    res = desired.config.res
    steps = []
    if _half_up(actual):
        steps.append(Step("down", res, f"{res} is up on {actual.local} without its disk, which has no metadata yet"))
    if actual.resource is None or _half_up(actual):
        has_disk = desired.config.disk_of(actual.local) != NO_DISK
        if has_disk if rewritten else any(found.kind == "none" for found in actual.metadata):
            # Without --force: drbdmeta then refuses a disk that holds a file system, and keeps existing metadata.
            steps.append(deciding("create-metadata", f"the disk of {res} on {actual.local} has no metadata yet", desired))
        steps.append(Step("up", res, f"{res} is not up on {actual.local}"))
        steps.append(deciding("first-sync", f"if no node has data of {res}, one has to be the source of the first sync", desired))
    elif may_force(actual, desired):
        steps.append(deciding("first-sync", f"no node has data of {res} yet, so this one becomes the source", desired))
    return tuple(steps)


def _half_up(actual: Actual) -> bool:
    """The result of `drbdadm up` by hand where there is no metadata."""
    resource = actual.resource
    bare = resource is not None and not resource.primary and all(volume.disk == "Diskless" for volume in resource.volumes)
    return bare and any(found.kind == "none" for found in actual.metadata)


def may_force(actual: Actual, desired: Desired) -> bool:
    """Is every disk of every node empty, as far as can be known? With provision_alone, a peer that is not connected counts as empty."""
    resource = actual.resource
    if resource is None or not resource.volumes or resource.primary:
        return False
    ours = all(volume.disk == "Inconsistent" for volume in resource.volumes)
    fresh = {found.volume for found in actual.metadata if found.kind == "just-created"}
    return ours and fresh >= {volume.number for volume in resource.volumes} and _peers_empty(resource, desired)


def _peers_empty(resource: Resource, desired: Desired) -> bool:
    if any(peer.role == PRIMARY for peer in resource.peers):
        return False
    alone = desired.config.provision_alone or all(peer.connected or peer.name in desired.unused for peer in resource.copies)
    there = [peer for peer in resource.copies if peer.connected or not alone]
    return bool(there or alone) and all(
        peer.connected and peer.volumes and all(volume.disk == "Inconsistent" for volume in peer.volumes) for peer in there
    )


def plan_unprovision(actual: Actual, desired: Desired) -> Plan:
    """Stop, down, and remove the .res if we wrote it. Data and metadata stay: `drbdadm wipe-md` is left to a person."""
    config = desired.config
    if config.mode == GUARD:
        return ()
    steps = list(plan_stop(actual, desired))
    ours = actual.file is not None and is_ours(actual.file, config.path)
    # START refuses a resource that should be rendered and that somebody else's file defines: we have not brought it up.
    foreign = config.render and not ours and actual.configured is not None
    if actual.resource is not None and not foreign:
        steps.append(Step("down", config.res, f"OpenSVC unprovisions {config.path} on {actual.local}"))
    if actual.backing and actual.backing.attached == config.disk_file and not foreign:
        steps.append(Step("detach", config.disk, f"the data stays in {config.disk_file}"))
    if config.render and ours:
        steps.append(Step("remove-config", config.file, f"osvc_ha wrote {config.file} for {config.path}"))
    return tuple(steps)
