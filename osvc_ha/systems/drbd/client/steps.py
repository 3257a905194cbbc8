"""Does each step of a plan: the .res, metadata, up, connect, down, and the change of role with the waiting before it."""

from __future__ import annotations

import contextlib
import re
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path

from osvc_ha.host import Completed, Host
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.systems.drbd.config import Config
from osvc_ha.systems.drbd.plan.copies import is_good
from osvc_ha.systems.drbd.plan.promote import Kind, Outlook, outlook
from osvc_ha.systems.drbd.plan.provision import may_force
from osvc_ha.systems.drbd.state import Desired, Holder
from osvc_ha.systems.drbd.state.holders import mounts_of, process, sentence, stacked_on, swaps_of

from . import backing_file
from .kernel import memory
from .marks import Marks
from .programs import message
from .reading import look

# Writes and removes the .res of a service.
#
# drbdadm reads all files of a node for every command, and fails if one is invalid or two resources share a port, a device or a name. Then
# no resource of the node can be promoted. So drbdadm judges a new text first, alone and beside the other resources.

SECONDS = 30.0
# `drbdadm dump` indents everything inside a resource.
RESOURCE = re.compile(r"^resource (\S+) \{\n.*?^\}\n", re.MULTILINE | re.DOTALL)
ADDRESS = re.compile(r"\baddress\s+(?:\w+\s+)?(\S+:\d+)")
CONFLICT = re.compile(r"conflicting use of (\w+)")


def write_config(config: Config, step: Step, host: Host) -> None:
    """Write the new .res. ApplyError, with nothing written, when drbdadm would reject it."""
    # Two services may be provisioned at the same time.
    with host.lock(Path(config.runtime_dir) / "res-files.lock", SECONDS):
        why = _invalid(config, step.payload, host) or _conflict(config, step.payload, host)
        if why:
            raise ApplyError(f"{config.file} is left as it was, because {why}")
        host.replace(Path(config.file), step.payload, 0o644)
    memory(config, host).files = None


def remove_config(config: Config, step: Step, host: Host) -> None:
    """Remove the .res that we wrote."""
    host.remove(Path(config.file))
    memory(config, host).files = None


def _invalid(config: Config, text: str, host: Host) -> str:
    done = _judged(config, text, host)
    # 10 alone may mean that it has nothing for this host. A mistake in the text is reported with a line number.
    return f"drbdadm rejects the new text: {message(done)}" if done.code and f"/{config.res}.res:" in done.err + done.out else ""


def _conflict(config: Config, text: str, host: Host) -> str:
    """Return what the text shares with another resource, and the way out; "" for nothing."""
    others = _others(config, host)
    if config.res in others:
        return f"another file defines the resource {config.res}; choose another res, or use that file with render=false"
    if not others or not _shared(config, text, "".join(others.values()), host):
        return ""
    # One by one, to name it: the line numbers in the message of DRBD 9 are 0.
    for name, other in others.items():
        what = _shared(config, text, other, host)
        if what:
            return f"the resource {name} has the same {what}; give each resource of a node its own port, device and disk"
    return ""


def _shared(config: Config, text: str, others: str, host: Host) -> str:
    # drbdadm of 9 accepts the same address twice; only the resource that comes up first could listen there.
    if set(ADDRESS.findall(text)) & set(ADDRESS.findall(others)):
        return f"port {config.port}"
    found = CONFLICT.search(_judged(config, others + text, host).err)
    what = found.group(1) if found else ""
    return f"device {config.device}" if what == "device" else what


def _others(config: Config, host: Host) -> dict[str, str]:
    """Map name to text of the resources that stay when ours is written. Empty while drbdadm rejects the files: ours may be the repair."""
    done = host.run((config.drbdadm, "dump"), SECONDS)
    found = {match.group(1): match.group(0) for match in RESOURCE.finditer("" if done.code else done.out)}
    if host.read(Path(config.file), lossy=True) is not None:
        found.pop(config.res, None)
    return found


def _judged(config: Config, text: str, host: Host) -> Completed:
    """Return what drbdadm says of a configuration.

    The folder is private, because the text may hold the shared secrets of other resources.
    """
    with tempfile.TemporaryDirectory(prefix="osvc_ha-") as folder:
        candidate = Path(folder) / f"{config.res}.res"
        host.replace(candidate, text)
        return host.run((config.drbdadm, "-c", str(candidate), "dump", config.res), SECONDS)


EVERY = 0.1
# Room in the metadata of DRBD 9, 32 MiB for each TiB and peer; LINSTOR's number.
MOST_PEERS = 7
HELD = "(-12)"
# Another change of state is under way, here or on a peer: -10, -18, -19 of drbd_state_err (8.4.11), the same words in 9.
PASSING = ("refused by peer", "transient state", "Concurrent state changes", "in-flight")
HINTS = {
    "(-7)": "the fence-peer handler refused: see its log in {directory}",
    "(-1)": "a peer has become Primary; stop the service there first",
}


def drbdadm(config: Config, host: Host, *words: str, seconds: float = SECONDS) -> None:
    """Run it on the resource. ApplyError with its message."""
    memory(config, host).changed()
    done = host.run((config.drbdadm, *words, config.res), seconds)
    if done.code:
        raise ApplyError(f"{config.drbdadm} {' '.join(words)} {config.res}: {message(done)}")


def create_metadata(config: Config, step: Step, host: Host) -> None:
    """Create the metadata where there is none.

    Without --force: drbdmeta then refuses a disk with a file system, and asks before it overwrites metadata.
    """
    seen = look(config, step.context.local, host)
    others = seen.configured.copies - 1 if seen.configured is not None else 0
    # By default, drbdadm of 9 leaves room only for the peers that the file has now.
    room = (f"--max-peers={max(MOST_PEERS, others)}",) if seen.versions.nine else ()
    for found in seen.metadata:
        if found.kind == "none":
            argv = (config.drbdadm, "create-md", *room, f"{config.res}/{found.volume}")
            done = host.run(argv, 300.0)
            if done.code:
                raise ApplyError(f"{' '.join(argv)}: {message(done)}")


def up(config: Config, step: Step, host: Host) -> None:
    """Attach and begin to connect. If one part fails, all is undone: otherwise the resource stays up without a disk or a peer."""
    try:
        drbdadm(config, host, "up")
    except ApplyError:
        host.run((config.drbdadm, "down", config.res), SECONDS)
        raise


def adjust(config: Config, step: Step, host: Host) -> None:
    """Apply the file to the kernel."""
    drbdadm(config, host, "adjust")


def connect(config: Config, step: Step, host: Host) -> None:
    """Make a plain connect, which never discards.

    It is marked before: if the peer dies first, only the mark knows that it was StandAlone.
    """
    marks = Marks(config, host)
    # unmet false: only diskless peers were StandAlone, and those have no data to compare.
    if step.arg("unmet") != "false" and marks.split() is None:
        marks.note_split(known=False)
    drbdadm(config, host, "connect")


def down(config: Config, step: Step, host: Host) -> None:
    """Take the resource out of the kernel."""
    drbdadm(config, host, "down")


def wait(config: Config, step: Step, host: Host) -> None:
    """Wait until a promotion is possible, or will not become so; the promote step then says why. At most connect_timeout and wait_sync."""
    desired: Desired = step.context

    def now() -> Outlook:
        return outlook(look(config, desired.local, host, states=True), desired)

    if host.wait(lambda: now().kind is not Kind.CONNECTING, config.connect_timeout, EVERY):
        patience = max(config.wait_sync, config.connect_timeout if now().brief else 0.0)
        host.wait(lambda: now().kind is not Kind.SYNCING, patience, EVERY)


def promote(config: Config, step: Step, host: Host) -> None:
    """Check once more, then `primary`, never with --force."""
    desired: Desired = step.context

    def attempt() -> bool:
        seen = outlook(look(config, desired.local, host, states=True), desired)
        if seen.kind is not Kind.READY:
            raise ApplyError(seen.why)
        done = host.run((config.drbdadm, "primary", config.res), config.promote_timeout)
        if done.code and not any(word in done.words for word in PASSING):
            words = message(done)
            hint = next((text for code, text in HINTS.items() if code in words), "").format(directory=config.runtime_dir)
            raise ApplyError(f"{config.drbdadm} primary {config.res}: {words}" + (f"; {hint}" if hint else ""))
        memory(config, host).role_only = not done.code
        return not done.code

    if not host.wait(attempt, min(config.promote_timeout, 10.0), EVERY):
        raise ApplyError(f"{config.res}: a peer refused the change of role for 10 s; see dmesg on both nodes")


def demote(config: Config, step: Step, host: Host) -> None:
    """Run `secondary` by drbdsetup, which reads no file. While the device is held open, it is tried again until demote_timeout."""
    minors = step.arg("minors").split()
    # 8.4 takes a minor, any of the resource; 9 takes the name.
    nine = (host.read(Path("/proc/drbd")) or "").startswith("version: 9")
    argv = (config.drbdsetup, "secondary", config.res if nine or not minors else minors[0])
    last = Completed(0, "", "")

    def attempt() -> bool:
        nonlocal last
        last = host.run(argv, config.promote_timeout)
        return not last.code or not (_is_held(last) or any(word in last.words for word in PASSING))

    done = host.wait(attempt, config.demote_timeout, EVERY)
    if done and not last.code:
        return
    if _is_held(last):
        who = sentence(holders(tuple(int(minor) for minor in minors), host))
        raise ApplyError(f"/dev/drbd{minors[0]} is still in use after {config.demote_timeout:g} s: {who}")
    raise ApplyError(f"{' '.join(argv)}: {message(last)}")


def _is_held(done: Completed) -> bool:
    return HELD in done.words or "held open" in done.words


def holders(minors: tuple[int, ...], host: Host) -> tuple[Holder, ...]:
    """Return who has these devices open: mounts in any namespace, swap, devices on top, and processes."""
    stacked = {minor: host.names(Path(f"/sys/block/drbd{minor}/holders")) for minor in minors}
    found = list(stacked_on(stacked) + swaps_of(host.read(Path("/proc/swaps")) or "", minors))
    for pid in (int(name) for name in host.names(Path("/proc")) if name.isdigit()):
        # Each container has mounts of its own. A process may end while its table is read.
        with contextlib.suppress(ObserveError):
            table = host.read(Path(f"/proc/{pid}/mountinfo"), lossy=True) or ""
            found += mounts_of(table, minors)
    return (*dict.fromkeys(found), *_processes(minors, host))


def _processes(minors: tuple[int, ...], host: Host) -> tuple[Holder, ...]:
    """By `find`, which reads all links of all processes in one go, and is installed everywhere."""
    tests = [word for minor in minors for word in ("-o", "-lname", f"/dev/drbd{minor}")][1:]
    with contextlib.suppress(ApplyError):
        done = host.run(("find", "/proc", "-mindepth", "3", "-maxdepth", "3", "-path", "/proc/*/fd/*", "(", *tests, ")"), 5.0)
        pids = sorted({int(line.split("/")[2]) for line in done.out.splitlines() if line.count("/") > 3 and line.split("/")[2].isdigit()})
        return tuple(process(pid, host.read(Path(f"/proc/{pid}/cmdline"), lossy=True) or "") for pid in pids)
    return ()


def first_sync(config: Config, step: Step, host: Host) -> None:
    """Begin the first sync.

    The one use of --force: only if every disk is seen to be empty right before. Secondary again at once: START decides who writes.
    """
    desired: Desired = step.context
    local = desired.local

    def decided() -> bool:
        seen = look(config, local, host)
        return (seen.resource is not None and is_good(seen.resource)) or may_force(seen, desired)

    host.wait(decided, config.connect_timeout, EVERY)
    if may_force(look(config, local, host), desired):
        drbdadm(config, host, "primary", "--force", seconds=config.promote_timeout)
        drbdadm(config, host, "secondary")


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {
    "write-config": write_config,
    "remove-config": remove_config,
    "create-metadata": create_metadata,
    "allocate": backing_file.allocate,
    "attach": backing_file.attach,
    "detach": backing_file.detach,
    "up": up,
    "adjust": adjust,
    "connect": connect,
    "down": down,
    "wait": wait,
    "promote": promote,
    "demote": demote,
    "first-sync": first_sync,
}
