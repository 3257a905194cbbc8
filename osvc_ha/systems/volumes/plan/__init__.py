"""Plans for one volume: mounted where OpenSVC runs the service, and nowhere else.

``mounted`` says whether the mount is ours, and ``status`` is what an operator reads.

Theory.

1. *Nothing here decides who may write.* For ext4 and xfs one node mounts at a time, which is the work of the resource below
   (DRBD's role). As a second check, START is refused while OpenSVC has the service up on another living node.
2. *A mount is ours when it is the right thing at the right place*: by the number of the device, the name of the Gluster volume,
   the folder of the CephFS, the folder itself. Anything else that is mounted there is not ours: START refuses, STOP
   does not touch it.
3. *Unknown is not down.* A mount that hangs is mounted; its status is warn. It may come back by itself (a Gluster client
   waits 42 s for a dead server), so START only reports it, and STOP does only what the keyword ``stuck`` allows.
4. *A client that the servers have evicted never recovers*: after an eviction (CephFS) or the death of the FUSE process every
   call fails until somebody unmounts. START does that and mounts anew. So does a filesystem that turned read only after an
   error: unmount, check, mount.
5. *Nothing is repaired that a person should look at.* fsck -p repairs what is safe and refuses the rest; xfs_repair only reads.
6. *Unmounting is complete.* It is never lazy unless the keyword says so, because what is still open goes on writing after the next node
   took over; processes that keep the mount busy are named, and ended only if the keyword says so.
"""

from __future__ import annotations

from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.guard import refuse_unresolved
from osvc_ha.planner.types import Plan, Step, Verb
from osvc_ha.systems.volumes.config import Config, Kind
from osvc_ha.systems.volumes.state import Actual, Desired

from .mounted import are, ended, hangs, is_cut_off, is_ours, resolve, what_is_there
from .status import by_hand, facts, no_quorum, notes

# START: check, mount, and mount again what cannot recover by itself.


def plan_start(actual: Actual, desired: Desired) -> Plan:
    """Return nothing when the right thing is mounted and answers."""
    config = desired.config
    if actual.mount is None:
        return _mount_anew(actual, desired)
    if not is_ours(actual, config):
        why = f"{what_is_there(actual.mount)} is mounted at {actual.place.path}, not {config.device}"
        return (resolve(config, f"{why}; unmount it, or choose another mount point"),)
    lacks = no_quorum(actual.volume)
    if actual.answer.hung:
        why = f"{hangs(actual, config)}; {lacks}" if lacks else hangs(actual, config)
        return (resolve(config, f"{why}; start does not touch it, because it may recover"),)
    reason = _spoiled(actual, config)
    if reason:
        kill = (("kill", "yes"),) if config.kills_at_start else ()
        return (Step("unmount", actual.place.path, f"{reason}{ended(actual, config.kills_at_start)}", kill), *_mounting(actual, config))
    if actual.answer.error:
        return (resolve(config, f"{actual.place.path} is mounted, but returns an error: {actual.answer.words}{_why_lost(lacks, config)}"),)
    # The client reconnects to its bricks by itself.
    return (Step("await-bricks", config.device, lacks, theirs=True),) if lacks else ()


def _why_lost(lacks: str, config: Config) -> str:
    """Of a Gluster client that runs: why it has no servers, or where to look."""
    if config.kind is not Kind.GLUSTERFS:
        return ""
    return f"; {lacks or f'its client has lost its bricks or their quorum; see `gluster volume status {config.volume}`'}"


def _spoiled(actual: Actual, config: Config) -> str:
    """Return why it has to be mounted again, or ""."""
    mount = actual.mount
    answer = actual.answer
    assert mount is not None
    if is_cut_off(actual, config):
        who = "the kernel has shut the filesystem down" if config.kind.block else "its servers have evicted this client, or the client died"
        return f"{actual.place.path} returns {answer.words!r}: {who}; it is mounted again"
    if mount.read_only and not config.read_only:
        cause = "after an error" if mount.struck else "although options does not say ro"
        done = "unmounted, checked" if _checks(config) else "unmounted"
        return f"{actual.place.path} is mounted read only {cause}; it is {done} and mounted again"
    return ""


def _mount_anew(actual: Actual, desired: Desired) -> Plan:
    config = desired.config
    hindrance = _hindrance(actual, desired)
    if hindrance:
        return (resolve(config, hindrance),)
    make = Step("make-directory", actual.place.path, f"the mount point {actual.place.path} does not exist")
    return (*((make,) if actual.place.kind == "absent" else ()), *_mounting(actual, config))


def _hindrance(actual: Actual, desired: Desired) -> str:
    config = desired.config
    place = actual.place
    if place.link:
        return f"mount={config.mount} is a symbolic link to {place.link}; name the directory itself"
    if place.kind == "other":
        return f"mount={config.mount} is not a directory; choose another"
    if actual.answer.hung or actual.answer.error:
        return f"cannot read {place.path}: {actual.answer.words or 'no answer'}; check the filesystem that it is on"
    inside = _inside_itself(actual, config)
    if inside:
        return inside
    if actual.damage and config.fsck != "no":
        return f"{by_hand(config)}; its last check says: {actual.damage}"
    if place.entries and not config.allow_not_empty:
        shown = ", ".join(place.entries)
        return f"{place.path} is not empty ({shown}, …), and a mount would hide its files; move them away, or set allow_not_empty=true"
    if actual.device.trouble:
        return f"{actual.device.trouble}{_way_to(config)}"
    if actual.elsewhere and config.kind.block:
        return f"{config.device} is already mounted at {', '.join(actual.elsewhere)}; unmount it there"
    if desired.others and config.kind.block:
        return (
            f"{config.path} is up on {', '.join(desired.others)}, and two nodes that write to one {config.kind.value} destroy it; "
            f"stop it there first"
        )
    return ""


def _inside_itself(actual: Actual, config: Config) -> str:
    """Return why a local folder cannot be mounted there: into or over its own data, or without the mounts inside it. Or ""."""
    folder = actual.device.real
    place = actual.place.path
    if config.kind is not Kind.LOCAL or not folder:
        return ""
    if f"{place}/".startswith(f"{folder}/"):
        return f"mount={config.mount} is inside the volume's own data, {folder}; choose a mount point outside"
    if folder.startswith(f"{place}/"):
        return f"mount={config.mount} would hide the volume's own data, {folder}; choose a mount point outside"
    if actual.hidden and not {"rbind", "bind,rbind"} & set(config.options):
        named = ", ".join(actual.hidden)
        return f"{named} {are(actual.hidden)} mounted inside {folder}, and would be empty at {place}; unmount that, or set options=rbind"
    return ""


def _way_to(config: Config) -> str:
    if config.kind.block:
        return "; start the resource that provides it first (DRBD: promote it), or correct device"
    return "; create it, or correct device"


def _checks(config: Config) -> bool:
    return config.fsck == "force" and config.kind.block or config.fsck == "auto" and config.kind.value == "ext4"


def _mounting(actual: Actual, config: Config) -> Plan:
    how = "in full" if config.fsck == "force" else "as far as needed"
    check = Step("check", config.device, f"{config.device} is checked {how} before it is mounted")
    mount = Step("mount", actual.place.path, f"{config.device} is not mounted at {actual.place.path}")
    return (*((check,) if _checks(config) else ()), mount)


# STOP: unmount what is ours, and decide about a mount that hangs.


def plan_stop(actual: Actual, config: Config) -> Plan:
    """Return nothing when nothing of ours is mounted."""
    place = actual.place.path
    if actual.mount is None or not is_ours(actual, config):
        return ()
    if actual.below:
        return (resolve(config, f"{', '.join(actual.below)} {are(actual.below)} mounted inside {place}; unmount that first"),)
    why = f"OpenSVC stops {config.path or 'the volume'} on this node"
    if not actual.answer.hung:
        kill = (("kill", "yes"),) if config.kills else ()
        return (Step("unmount", place, f"{why}{ended(actual, config.kills)}", kill),)
    if config.stuck == "refuse":
        return (resolve(config, f"{hangs(actual, config)}; {_ways_out(config)}"),)
    return (Step("abort" if config.stuck == "abort" else "detach", place, f"{why}, and {hangs(actual, config)}"),)


def _ways_out(config: Config) -> str:
    if config.kind.block:
        return "its device does not answer; see the kernel log; stuck=lazy detaches the mount, but the device stays in use"
    return (
        "repair the connection to its servers, or set stuck=abort, which ends the client and loses what it has not written, "
        "or stuck=lazy, which only detaches the mount"
    )


# PROVISION: a filesystem on a device that holds nothing.


def plan_provision(actual: Actual, config: Config) -> Plan:
    """Return nothing unless format=true."""
    if not config.format or is_ours(actual, config) or actual.content == config.kind.value:
        return ()
    if actual.device.trouble:
        return (resolve(config, actual.device.trouble),)
    if actual.content is None:
        return (resolve(config, f"cannot read what {config.device} holds, so it is not formatted; see `blkid -p {config.device}`"),)
    if actual.content:
        why = f"{config.device} holds {actual.content}, not {config.kind.value}, so it is not formatted"
        return (resolve(config, f"{why}; if its data is not needed, run `wipefs -a {config.device}`"),)
    return (Step("format", config.device, f"{config.device} is empty, so it gets an {config.kind.value} filesystem"),)


__all__ = ["desired", "facts", "guard", "notes", "plan"]

MOUNTED = {Verb.START: True, Verb.STOP: False, Verb.UNPROVISION: False}


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Return whether it should be mounted here, and where the service is besides. A stop may know this node alone."""
    found = cluster.objects.get(config.path)
    others: tuple[str, ...] = ()
    if found is not None and found.topology == "failover":
        up = (node for node in found.placed() if node != cluster.local and node in cluster.nodes)
        others = tuple(node for node in up if cluster.nodes[node].alive)
    moves = found is None or len(found.scope) > 1
    return Desired(verb, config, cluster.local, MOUNTED.get(verb), others, moves)


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the steps for the verb; empty when there is nothing to do."""
    if desired.verb is Verb.PROVISION:
        return plan_provision(actual, desired.config)
    if desired.mounted is None:
        return ()
    return plan_start(actual, desired) if desired.mounted else plan_stop(actual, desired.config)


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """Raise UnsafePlan where only a person can go on, with the sentence that says how."""
    refuse_unresolved("volumes", plan)
