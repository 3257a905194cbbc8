"""Three nodes with DRBD on two of them: brought up, written to, and started over from the same disks."""

from __future__ import annotations

import re
import shutil
from collections.abc import Collection, Mapping

from osvc_ha.host import Completed
from osvc_ha.lab.uml import writing
from osvc_ha.lab.uml.guest import RESOURCE
from osvc_ha.lab.uml.lab import SNAPSHOT, Lab
from osvc_ha.lab.uml.node import Node

BOTH_GOOD = "UpToDate/UpToDate"
# A word of drbdadm -> that of /proc/drbd, which is cheaper to ask.
IN_PROC = {"cstate": "cs", "dstate": "ds", "role": "ro"}
FOLDER = "/srv/data"
DRIVER = "/usr/share/osvc-ha/bin/osvc-ha resource drbd {verb} --path root/svc/data --set res=r0 {more} --snapshot " + SNAPSHOT
NO_FENCE = {"split-brain": "/usr/share/osvc-ha/hooks/drbd-split-brain"}
HANDLERS = {
    **NO_FENCE,
    "fence-peer": f"/usr/share/osvc-ha/hooks/drbd-fence-peer --snapshot {SNAPSHOT} --remote 'remote {{address}}'",
    "before-resync-target": "/usr/share/osvc-ha/hooks/drbd-before-resync-target",
    "after-resync-target": f"/usr/share/osvc-ha/hooks/drbd-after-resync-target --snapshot {SNAPSHOT} --remote 'remote {{address}}'",
}


# What has neither a disk nor a connection is Unconfigured to drbdadm 8.4.
GONE = "for i in $(seq 50); do drbdadm dstate {res} | grep -qvE '^(Diskless|Unconfigured)' || exit 0; sleep 0.1; done; exit 1"


def unmounted(folder: str) -> str:
    """Return the shell command that unmounts it, once who was killed is gone."""
    return f"for i in $(seq 100); do umount {folder} && break; sleep 0.1; done"


def stand_down(node: Node, res: str, folder: str) -> None:
    """Take down a Primary that stands still, after the other was promoted (docs/operations-drbd.md).

    Without its disk, the writes that wait fail instead of being done.

    A forced detach is over before the disk is gone (DRBD's adm_detach leaves it Failed, and a handler runs before it is Diskless), and to
    resume while it still has one makes a new generation (drbd_adm_resume_io): a split brain.
    """
    node.must(f"{writing.END}; drbdadm detach --force {res}; {GONE.format(res=res)}")
    node.run(f"drbdadm resume-io {res}")
    node.must(f"{unmounted(folder)}; drbdadm secondary {res} && drbdadm down {res}")


def said(node: Node, what: str, res: str) -> str:
    """Return what ``drbdadm cstate|dstate|role`` says there, "" when it fails."""
    done = node.run(f"drbdadm {what} {res}")
    return done.out.strip() if done.code == 0 else ""


class DrbdLab(Lab):
    """The resource r0 on n1 and n2; n3 is a witness without a disk. ``make`` first, once.

    handlers, fencing: DRBD's (docs/hooks.md). beat_seconds: after how long a silent node is dead to the cluster's stand-in.
    """

    # Seconds. A writer without a pause keeps a core busy.
    write_pause = 0.0

    def __init__(self, handlers: Mapping[str, str] = HANDLERS, fencing: str = "resource-and-stonith", beat_seconds: float = 2.0) -> None:
        super().__init__(handlers, fencing, beat_seconds=beat_seconds)

    def make(self) -> None:
        """Boot all, make r0 with a filesystem, and keep the disks for ``start_over``; in the end it is up, and Secondary on both."""
        self.boot()
        self.make_drbd()
        for name in self.names:
            self.nodes[name].must("drbdadm down r0; sync")
            shutil.copyfile(self.directory / f"{name}.img", self.directory / f"{name}.kept")
        self.start_over(self.names)

    def start_over(self, running: Collection[str] = ()) -> None:
        """Reset the lab to be as after ``make``, whatever happened since: power off, the kept disks, nothing cut, no notes, boot, up.

        running: nodes that need no boot. DRBD is down there, and everything else is as after a boot.
        """
        rebooted = [name for name in self.names if name not in running]
        for name in rebooted:
            self.nodes[name].kill()
        self.heal()
        for name in self.names:
            shutil.copyfile(self.directory / f"{name}.kept", self.directory / f"{name}.img")
            shutil.rmtree(self.directory / "var" / name / "drbd", ignore_errors=True)
            (self.nodes[name].shared / "acknowledged").unlink(missing_ok=True)
        if rebooted:
            self.boot(*rebooted)
        for name in self.names[:2]:
            self.nodes[name].must("drbdadm up r0")
        self.await_good()
        for name in self.names:
            self.await_alive(name, *self.names)

    def promote(self, name: str, more: str = "", seconds: float = 90.0) -> Completed:
        """Make a node Primary by a START of the driver, and mounted; its own words when it is refused. more: options of the driver.

        Where no fence handler is, the driver refuses, and drbdadm does it.
        """
        start = DRIVER.format(verb="start", more=more) if "fence-peer" in self._handlers else "drbdadm primary r0"
        return self.nodes[name].run(f"{start} && mount /dev/drbd0 /srv/data", seconds)

    def primary(self, name: str, seconds: float = 90.0) -> Completed:
        """Promote a node past the driver: what DRBD and the fence handler say alone."""
        return self.nodes[name].run("drbdadm primary r0 && mount /dev/drbd0 /srv/data", seconds)

    def make_drbd(self) -> None:
        """Make metadata, both sides up, a first full sync from n1, and a filesystem; n1 is Secondary in the end, as n2 is."""
        first, second = self.names[:2]
        for name in (first, second):
            self.nodes[name].must("drbdadm create-md --force r0 && drbdadm up r0")
        self.await_state(first, "cstate", "Connected")
        self.nodes[first].must("drbdadm primary --force r0")
        self.await_good()
        self.nodes[first].must("mkfs.ext4 -q /dev/drbd0 && drbdadm secondary r0")

    def start_writer(self, name: str, first: int = 1, ready: bool = True) -> None:
        """Write rising numbers with fsync on the filesystem mounted at /srv/data. ready: return when one was acknowledged."""
        writing.begin(self.nodes[name], FOLDER, first, self.write_pause)
        if ready:
            self.until(f"{name}: a write acknowledged", lambda: bool(self.acknowledged(name) & {first}), bool, 20.0)

    def demote(self, name: str) -> None:
        """The writer ends, then the filesystem, then the role by a STOP of the driver."""
        self.nodes[name].must(f"{writing.END}; {unmounted(FOLDER)}; {DRIVER.format(verb='stop', more='')}")

    def bring_back(self, name: str, connect: str = "") -> None:
        """A Primary that stands still while the other was promoted is a copy again. connect: options of a connection to be made anew."""
        node = self.nodes[name]
        stand_down(node, RESOURCE, FOLDER)
        node.must(f"drbdadm up r0; {f'drbdadm disconnect r0; drbdadm connect {connect} r0' if connect else 'true'}")
        for other in self.names[:2]:
            if other != name:
                self.reconnect(other)

    def reconnect(self, name: str, seconds: float = 60.0) -> None:
        """Connect a node until it hears its peer.

        DRBD may have dropped the connection on the good side too, when the two met as Primaries; it may yet.
        """

        def role() -> str:
            if self.drbd(name, "cstate") == "StandAlone":
                self.nodes[name].run("drbdadm connect r0")
            return self.drbd(name, "role")

        self.until(f"{name}: connected again", role, lambda found: found not in ("", "Primary/Unknown", "Secondary/Unknown"), seconds)

    def acknowledged(self, name: str) -> frozenset[int]:
        """Return the numbers that were acknowledged to the writer there, also while the node is off."""
        return writing.acknowledged(self.nodes[name])

    def held(self, name: str) -> frozenset[int]:
        """Return the numbers that the filesystem mounted there has."""
        return writing.held(self.nodes[name], FOLDER)

    def drbd(self, name: str, what: str) -> str:
        """Return what ``drbdadm cstate|dstate|role r0`` says there, "" when it fails."""
        return said(self.nodes[name], what, RESOURCE)

    def await_state(self, name: str, what: str, *wanted: str, seconds: float = 20.0) -> float:
        """Wait until it says one of these; the seconds it took. ApplyError with what it said instead."""

        def reported() -> str:
            found = re.search(rf"^ *0:.* {IN_PROC[what]}:(\S+)", self.nodes[name].read("/proc/drbd"), re.MULTILINE)
            return found[1] if found else self.drbd(name, what)

        return self.until(f"{name}: {what} {' or '.join(wanted)}", reported, lambda found: found in wanted, seconds)

    def await_parted(self, seconds: float = 120.0) -> float:
        """Wait until one side has given up the other: which of the two depends on who sees first that both are Primary.

        A handshake can miss the lab's short time-outs, and the fence handler runs again before the next one.
        """

        def states() -> list[str]:
            return [self.drbd(name, "cstate") for name in self.names[:2]]

        return self.until("one side StandAlone", states, lambda found: "StandAlone" in str(found), seconds)

    def await_good(self, seconds: float = 30.0) -> float:
        """Wait until both sides say so: one alone may still hold the other for Inconsistent, and a cut then makes no new generation."""
        return sum(self.await_state(name, "dstate", BOTH_GOOD, seconds=seconds) for name in self.names[:2])
