"""What is on a backing disk: DRBD's generation identifiers, and when the file system was last written. Pure.

``drbdadm get-gi`` prints a line for each volume:
``current:bitmap:history1:history2:consistent:uptodate:primary:connected:setting-bits:peer-outdated:crashed-primary``.
``bitmap`` is the generation before the node began to write alone. The lowest bit of each only says that the node was Primary.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import Enum

from . import Metadata

LINE = re.compile(r"(?:[0-9A-F]{16}:){4}[01](?::[01])*(?::.*)?\Z")
# UUID_JUST_CREATED of drbd.h: what create-md writes. Nothing was written through it yet.
JUST_CREATED = "0000000000000004"
NOTHING = f"{0:016X}"
BLOCK = 4096
EXT_AT = 1024
EXT_MAGIC = b"\x53\xef"


def parse_generations(out: str, err: str, volume: int = 0, code: int = 0) -> Metadata:
    """Return whether a disk has metadata, and whether it was used. Never raises: any other output is of the kind "unknown".

    err: its standard error. For a disk without metadata, get-gi of 9.22 prints nothing and exits with 1; other commands print a reason.
    """
    lines = [line.strip() for line in out.splitlines() if LINE.match(line.strip())]
    if lines:
        current, bitmap, *_ = lines[0].split(":")
        fresh = current == JUST_CREATED and not bitmap.strip("0")
        return Metadata(volume, "just-created" if fresh else "ours", lines[0])
    words = " ".join((err.strip() or out.strip()).split())[:300]
    if (code == 1 and not words) or "No valid meta data found" in words or "No such" in words and "meta" in words:
        return Metadata(volume, "none", words or "drbdmeta found none")
    return Metadata(volume, "unreadable" if "open(" in words else "unknown", words)


@dataclass(frozen=True)
class Generations:
    """The identifiers of one volume. bitmap: "" while it does not write alone. text: as DRBD printed them."""

    current: str
    bitmap: str = ""
    history: frozenset[str] = frozenset()
    text: str = ""

    @property
    def fresh(self) -> bool:
        """Nothing was ever written through this metadata."""
        return self.current == JUST_CREATED


def parse_identifiers(text: str) -> Generations | None:
    """Return the identifiers in the first line that has some; None without one."""
    line = next((line.strip() for line in text.splitlines() if LINE.match(line.strip())), "")
    if not line:
        return None
    current, bitmap, *history = (_without_role(word) for word in line.split(":")[:4])
    return Generations(current, "" if bitmap == NOTHING else bitmap, frozenset(history) - {NOTHING}, line)


def _without_role(word: str) -> str:
    return f"{int(word, 16) & ~1:016X}"


class Verdict(Enum):
    """How the victim's copy relates to the one that is kept. BEHIND: it has nothing that the other lacks; AHEAD: all of it, and more."""

    SAME = "same"
    BEHIND = "behind"
    AHEAD = "ahead"
    SPLIT = "split"
    UNRELATED = "unrelated"


def compare(goes: Generations, stays: Generations) -> Verdict:
    """Compare as DRBD compares two nodes when they meet (``drbd_uuid_compare``, drbd_receiver.c, 8.4.11).

    Its rules for a node that crashed are left out: they lead to the same answers later.
    """
    if goes.current == stays.current:
        return Verdict.SAME
    ours = goes.history | ({goes.bitmap} - {""})
    theirs = stays.history | ({stays.bitmap} - {""})
    if goes.fresh or (goes.current in theirs and not stays.fresh):
        return Verdict.BEHIND
    if stays.fresh or stays.current in ours:
        return Verdict.AHEAD
    return Verdict.SPLIT if (ours & theirs) - {JUST_CREATED} else Verdict.UNRELATED


@dataclass(frozen=True)
class Lineage:
    """The generations of a node's data over all volumes: the current ones, and those before it began to write alone."""

    current: frozenset[str] = frozenset()
    before: frozenset[str] = frozenset()

    @property
    def noted(self) -> str:
        """As the record of a fenced node has it: the data that both nodes had."""
        return ",".join(sorted(self.current))

    def __str__(self) -> str:
        return f"{self.noted}/{','.join(sorted(self.before))}"

    @classmethod
    def of(cls, text: str) -> Lineage:
        """Read the value from its text."""
        current, _, before = text.partition("/")
        return cls(*(frozenset(filter(None, part.split(","))) for part in (current, before)))


def parse_lineage(text: str) -> Lineage:
    """Read the lineage from the lines of all volumes. Empty for any other text."""
    try:
        words = [line.split(":")[:2] for line in text.split()]
        current, before = (frozenset(_without_role(word[at]) for word in words) for at in (0, 1))
    except ValueError, IndexError:
        return Lineage()
    return Lineage(current, before - {NOTHING})


@dataclass(frozen=True)
class Superblock:
    """Describes what a device holds.

    kind: "ext", "xfs", "lvm", or "" for any other. written: seconds since the epoch, None when it has no such time.
    """

    kind: str = ""
    written: int | None = None


def parse_superblock(block: bytes) -> Superblock:
    """Read the superblock from the first 4096 bytes of a device.

    ext keeps s_wtime, set by each mount and unmount, and now and then; XFS keeps no time.
    """
    ext = block[EXT_AT:]
    if ext[56:58] == EXT_MAGIC and len(ext) > 0x274:
        high = ext[0x274]
        return Superblock("ext", (high << 32) + int.from_bytes(ext[0x30:0x34], "little"))
    if block[:4] == b"XFSB":
        return Superblock("xfs")
    return Superblock("lvm" if block[512:520] == b"LABELONE" else "")
