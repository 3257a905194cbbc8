"""A mirror's DRBD resource on this node, over two sparse files: the data, and DRBD's own notes."""

from __future__ import annotations

import os
import re
import socket
from pathlib import Path
from typing import NamedTuple

from osvc_ha.cluster.conventions import MIRROR_DISK
from osvc_ha.cluster.types import short_name
from osvc_ha.host import Host
from osvc_ha.machine.durable import sync_folder
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.records import Format
from osvc_ha.systems.folder.config import Config
from osvc_ha.systems.folder.state import Device

from .programs import STATES, run_program

# The number of the data's loop device is added to these. The kernel hands that out, so no two mirrors of a node get the same.
FIRST_MINOR = 1000
FIRST_PORT = 17000
# DRBD notes each 4 KB of data in one bit. This is enough for 16 TB, and only the part in use takes room.
NOTES_SIZE = 513 * 2**20
NOTES_HEAD = 2**20
BYTES_OF_A_NOTE = 8 * 4096
DETACH_SECONDS = 10.0
STATE = r"^ *{minor}: cs:(\w+) ro:(\w+)/(\w+) ds:(\w+)/(\w+) . (.)"
# A lost peer is noticed within 4 s. A false alarm costs only the changes of the seconds until both are connected again.
# The sender ends a wait sooner than fence-peer does. But DRBD takes no command while a resize waits for those writes.
TEXT = """# Written by osvc_ha; edits are overwritten.
global {{ usage-count no; }}
resource {name} {{
    options {{ on-no-data-accessible suspend-io; }}
    disk {{
        fencing resource-and-stonith; on-io-error call-local-io-error;
        c-plan-ahead 10; c-fill-target 4M; c-min-rate 50M; c-max-rate 1000M; resync-rate 100M;
    }}
    net {{
        protocol C; timeout 100; ping-int 1; ping-timeout 30; connect-int 1; max-buffers 8000;
        csums-alg sha1; cram-hmac-alg sha256; shared-secret "{line.password}";
    }}
    handlers {{
        fence-peer "until test -e {permit}; do grep -q '^ *{minor}: .* C s' /proc/drbd || exit 1; sleep 0.5; done; exit 7";
        local-io-error "touch {failed} && sync {home}";
        before-resync-target "touch {unsettled} && sync {home}";
    }}
    device /dev/drbd{minor}; disk {loops.data}; meta-disk {loops.notes};
    on {host} {{ address {address}:{port}; }}
    on partner-of-{host} {{ address {peer}:{line.port}; }}
}}
"""


class Loops(NamedTuple):
    """Names the loop devices of the two files."""

    data: str
    notes: str

    @property
    def number(self) -> int:
        """That of the first."""
        return int(self.data.removeprefix("/dev/loop"))


class Line(NamedTuple):
    """Describes the connection to the peer. own: this node's address. port: the peer's."""

    own: str = "127.0.0.1"
    peer: str = "127.0.0.2"
    port: int = FIRST_PORT
    password: str = "unconnected"


LOOPS_FORMAT = Format(Loops, 1, in_status=True)


def _spell_address(written: str) -> str:
    """DRBD takes no host name."""
    try:
        family, *_, (address, *_) = socket.getaddrinfo(written, None, type=socket.SOCK_STREAM)[0]
    except OSError as error:
        raise ApplyError(f"{written}: {error.strerror}; label that node with its address") from error
    return f"ipv6 [{address}]" if family == socket.AF_INET6 else f"ipv4 {address}"


class Resource:
    """Changes the resource. The caller holds the folder's lock.

    permit: exists while a majority has recorded that this node is the only holder. failed: a write to the file has failed.
    unsettled: it has got a copy that may not be on the disk. DRBD counts those blocks as sent, and flushes none of them.
    """

    def __init__(self, config: Config, host: Host) -> None:
        self._host = host
        self._home = Path(config.directory)
        self._name = f"mirror.{short_name(config.path)}"
        self.file = self._home / f"{MIRROR_DISK}.img"
        self._notes = self._home / "drbd.img"
        self.failed = self._home / "failed"
        self.unsettled = self._home / "unsettled"
        self.permit = config.runtime("alone")
        # Not in /etc/drbd.d, where it would outlive its loop devices. drbdadm notes for its handlers where this one is.
        self._text = config.runtime("drbd.res")
        self._loops = config.runtime("loops.json")

    def _read_loops(self) -> Loops | None:
        text = self._host.read(self._loops)
        return LOOPS_FORMAT.load(text, self._loops) if text else None

    def _require_loops(self) -> Loops:
        if (loops := self._read_loops()) is None:
            raise ApplyError(f"DRBD does not have {self.file}; restart its service")
        return loops

    def read_port(self) -> int:
        """Return where it listens for its peer; 0 while it is down."""
        loops = self._read_loops()
        return FIRST_PORT + loops.number if loops else 0

    def name_device(self) -> str:
        """Return the path of the block device."""
        return f"/dev/drbd{FIRST_MINOR + self._require_loops().number}"

    def read_state(self) -> Device:
        """Return what the kernel says."""
        loops = self._read_loops()
        pattern = STATE.format(minor=FIRST_MINOR + loops.number) if loops else ""
        found = re.search(pattern, self._host.read(STATES) or "", re.MULTILINE) if loops else None
        return Device(found[1], found[2], found[3], found[4], found[5], found[6] == "s") if found else Device()

    def read_size(self) -> int:
        """Return the bytes of the block device."""
        return 512 * int(self._host.read(Path("/sys/block", Path(self.name_device()).name, "size")) or 0)

    def _order(self, *words: str) -> str:
        return run_program(self._host, "drbdadm", "--config-file", self._text, *words, self._name)

    def _render(self, line: Line) -> str:
        loops = self._require_loops()
        return TEXT.format(
            name=self._name,
            host=os.uname().nodename,
            minor=FIRST_MINOR + loops.number,
            port=FIRST_PORT + loops.number,
            address=_spell_address(line.own),
            peer=_spell_address(line.peer),
            line=line,
            loops=loops,
            home=self._home,
            permit=self.permit,
            failed=self.failed,
            unsettled=self.unsettled,
        )

    def extend_files(self, size: int) -> None:
        """Have files for so many bytes. The notes get their blocks now, so that a full disk cannot fail them."""
        if self.file.exists() and self.file.stat().st_size >= size and self._notes.exists():
            return
        for file, length in ((self._notes, NOTES_SIZE), (self.file, size)):
            with open(os.open(file, os.O_RDWR | os.O_CREAT, 0o600), "r+b") as opened:
                if file == self._notes:
                    os.posix_fallocate(opened.fileno(), 0, NOTES_HEAD + size // BYTES_OF_A_NOTE)
                opened.truncate(max(length, file.stat().st_size))
                os.fsync(opened.fileno())
        sync_folder(self._home)
        if loops := self._read_loops():
            run_program(self._host, "losetup", "--set-capacity", loops.data)

    def _set_up_loops(self) -> None:
        if self._text.exists():
            return
        loops = Loops(*(run_program(self._host, "losetup", "--find", "--show", "--nooverlap", file) for file in (self.file, self._notes)))
        # Otherwise each block is cached twice. Not every disk can do it.
        run_program(self._host, "losetup", "--direct-io=on", loops.data, good=(0, 1))
        self._host.replace(self._loops, LOOPS_FORMAT.dump(loops))
        self._host.replace(self._text, self._render(Line()), 0o600)

    def forget_generation(self) -> None:
        """Make the file count as no copy. Its blocks stay, and only those that differ are sent."""
        self._set_up_loops()
        if self.read_state().disk not in ("", "Diskless"):
            self.disconnect()
            self._detach()
        self._order("create-md", "--force")
        for mark in (self.failed, self.unsettled):
            self._host.remove(mark)

    def attach(self) -> None:
        """Give the file to DRBD, unless it has it."""
        self._set_up_loops()
        device = self.read_state()
        if not device.disk:
            self._order("new-resource")
            self._order("new-minor")
        if device.disk in ("", "Diskless"):
            self._order("attach")

    def is_ahead(self) -> bool:
        """Has the detached file writes that its last peer lacks?"""
        self._set_up_loops()
        return int(self._order("get-gi").split(":")[1], 16) > 1

    def connect(self, line: Line, is_holder: bool) -> None:
        """Connect to the peer, unless it does so already."""
        text = self._render(line)
        if self._host.read(self._text) == text and self.read_state().connection != "StandAlone":
            return
        self.disconnect()
        self._host.replace(self._text, text, 0o600)
        is_primary = self.read_state().role == "Primary"
        self._order("connect", *(() if is_holder or is_primary else ("--discard-my-data",)))

    def disconnect(self) -> None:
        """Drop the connection. Without --force, a Secondary would mark its copy as outdated."""
        if self.read_state().connection not in ("Unconfigured", "StandAlone"):
            self._order("disconnect", "--force")

    def declare_same(self) -> None:
        """Let two new files count as in sync, because both have only zeros."""
        run_program(self._host, "drbdsetup", "new-current-uuid", self.name_device(), "--clear-bitmap")

    def promote(self, is_new: bool = False) -> None:
        """Become the Primary. is_new: although the file has never had data."""
        self._order("primary", *(("--force",) if is_new else ()))

    def demote(self) -> None:
        """Become a Secondary."""
        if self.read_state().role == "Primary":
            run_program(self._host, "drbdsetup", "secondary", self.name_device())

    def resume_writes(self) -> None:
        """Let the waiting writes go on without the peer."""
        run_program(self._host, "drbdsetup", "resume-io", self.name_device())

    def fail_writes(self) -> None:
        """Let all later writes fail. DRBD still confirms those that had reached this disk, so their programs must have been killed."""
        self._host.remove(self.permit)
        self.disconnect()
        run_program(self._host, "drbdsetup", "resource-options", self._name, "--on-no-data-accessible=io-error")
        self._detach()
        self.resume_writes()

    def _detach(self) -> None:
        if self.read_state().disk != "Diskless":
            run_program(self._host, "drbdsetup", "detach", self.name_device(), "--force")
        if not self._host.wait(lambda: self.read_state().disk in ("", "Diskless"), DETACH_SECONDS):
            raise ObserveError(f"DRBD has not let go of {self.file} within {DETACH_SECONDS:g} s; see `dmesg`")

    def resize(self, is_connected: bool) -> None:
        """Take the whole file. A peer that is away extends its file before it connects, and the new parts are then compared."""
        option = "--assume-clean" if is_connected else "--assume-peer-has-space"
        run_program(self._host, "drbdsetup", "resize", self.name_device(), option)

    def settle_copy(self) -> None:
        """Put a copy that has arrived whole on the disk."""
        if self.unsettled.exists() and self.read_state().is_current:
            with self.file.open("rb") as file:
                os.fsync(file.fileno())
            self._host.remove(self.unsettled)

    def take_down(self) -> None:
        """Free the resource and the loop devices. The files stay."""
        loops = self._read_loops()
        if loops is None:
            return
        self.disconnect()
        run_program(self._host, "drbdsetup", "down", self._name)
        run_program(self._host, "losetup", "--detach", *loops, good=(0, 1))
        for file in (self._text, self._loops):
            self._host.remove(file)

    def remove_files(self) -> None:
        """Delete this node's copy."""
        self.take_down()
        for file in (self.file, self._notes, self.failed, self.unsettled):
            self._host.remove(file)
