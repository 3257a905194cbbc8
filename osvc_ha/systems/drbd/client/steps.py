"""Does each step of a plan: the .res, metadata, up, connect, down, and the change of role with the waiting before it."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Tuple

from osvc_ha.host import Completed, Host
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.systems.drbd.config import Config
from osvc_ha.systems.drbd.plan.copies import is_good
from osvc_ha.systems.drbd.plan.promote import Kind, Outlook, outlook
from osvc_ha.systems.drbd.plan.provision import may_force
from osvc_ha.systems.drbd.state import Desired, Holder
from osvc_ha.systems.drbd.state.holders import mounts_of, process, sentence, stacked_on, swaps_of

from .kernel import memory
from .marks import Marks
from .programs import message
from .reading import look
from .res_file import remove_config, write_config

SECONDS = 30.0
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
    """Where there is none. Without --force: drbdmeta then refuses a disk with a file system, and asks before it overwrites metadata."""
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
    """A plain connect, which never discards. It is marked before: if the peer dies first, only the mark knows that it was StandAlone."""
    marks = Marks(config, host)
    # unmet false: only diskless peers were StandAlone, and those have no data to compare.
    if step.arg("unmet") != "false" and marks.split() is None:
        marks.note_split(known=False)
    drbdadm(config, host, "connect")


def down(config: Config, step: Step, host: Host) -> None:
    """Out of the kernel."""
    drbdadm(config, host, "down")


def wait(config: Config, step: Step, host: Host) -> None:
    """Until a promotion is possible, or will not become so; the promote step then says why. At most connect_timeout and wait_sync."""
    desired: Desired = step.context

    def now() -> Outlook:
        return outlook(look(config, desired.local, host, states=True), desired)

    if host.wait(lambda: now().kind is not Kind.CONNECTING, config.connect_timeout, EVERY):
        patience = max(config.wait_sync, config.connect_timeout if now().brief else 0.0)
        host.wait(lambda: now().kind is not Kind.SYNCING, patience, EVERY)


def promote(config: Config, step: Step, host: Host) -> None:
    """Look once more, then `primary`, never with --force."""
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
    """`secondary` by drbdsetup, which reads no file. While the device is held open, it is tried again until demote_timeout."""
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


def holders(minors: Tuple[int, ...], host: Host) -> Tuple[Holder, ...]:
    """Who has these devices open: mounts in any namespace, swap, devices on top, and processes."""
    stacked = {minor: host.names(Path(f"/sys/block/drbd{minor}/holders")) for minor in minors}
    found = list(stacked_on(stacked) + swaps_of(host.read(Path("/proc/swaps")) or "", minors))
    for pid in (int(name) for name in host.names(Path("/proc")) if name.isdigit()):
        # Each container has mounts of its own. A process may end while its table is read.
        with contextlib.suppress(ObserveError):
            table = host.read(Path(f"/proc/{pid}/mountinfo"), lossy=True) or ""
            found += mounts_of(table, minors)
    return (*dict.fromkeys(found), *_processes(minors, host))


def _processes(minors: Tuple[int, ...], host: Host) -> Tuple[Holder, ...]:
    """By `find`, which reads all links of all processes in one go, and is installed everywhere."""
    tests = [word for minor in minors for word in ("-o", "-lname", f"/dev/drbd{minor}")][1:]
    with contextlib.suppress(ApplyError):
        done = host.run(("find", "/proc", "-mindepth", "3", "-maxdepth", "3", "-path", "/proc/*/fd/*", "(", *tests, ")"), 5.0)
        pids = sorted({int(line.split("/")[2]) for line in done.out.splitlines() if line.count("/") > 3 and line.split("/")[2].isdigit()})
        return tuple(process(pid, host.read(Path(f"/proc/{pid}/cmdline"), lossy=True) or "") for pid in pids)
    return ()


def first_sync(config: Config, step: Step, host: Host) -> None:
    """The one use of --force: only if every disk is seen to be empty right before. Secondary again at once: START decides who writes."""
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
    "up": up,
    "adjust": adjust,
    "connect": connect,
    "down": down,
    "wait": wait,
    "promote": promote,
    "demote": demote,
    "first-sync": first_sync,
}
