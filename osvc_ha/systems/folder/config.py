"""The keywords of a folder that is replicated by copies, by snapshots or as a mirror. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from osvc_ha.cluster.conventions import COPIES, MIRROR, SNAPSHOTS, locate_folder
from osvc_ha.cluster.types import full_path, short_name
from osvc_ha.planner import keyword
from osvc_ha.planner.reader import read

# In runtime_dir. ORDERS exists while the folder is active here, and FINISH while it is being stopped.
ORDERS = "orders.json"
FINISH = "finish"
LOG_FILE = "log"


@dataclass(frozen=True)
class Config:
    """Says where a folder is, and how it is copied."""

    path: str = keyword.service("The service that this is a resource of.")
    directory: str = keyword.folder(
        "The application uses `data` in this directory. It is the same on all nodes, and on one file system.",
        "/var/lib/osvc_ha/folders/<namespace>.<service>",
        derived=True,
    )
    method: str = keyword.choice(
        "copies: file by file, with rsync. snapshots: all files of one moment, with btrfs. mirror: each write on two nodes, with DRBD.",
        COPIES,
        SNAPSHOTS,
        MIRROR,
    )
    interval: float = keyword.seconds("Seconds between two copies. After a slow copy, the pause is as long as that copy took.", 2, 1, 3600)
    max_age: float = keyword.seconds(
        "A start is refused on a copy that is older and may lack writes. The failover's own time counts. 0: any age or lag.",
        600,
        0,
        31_536_000,
    )
    rescan: float = keyword.seconds("Seconds between two comparisons of all files, which find writes through mmap.", 600, 1, 86400)
    partner_timeout: float = keyword.seconds("Seconds after which another node takes the place of a mirror's lost partner.", 30, 5, 86400)
    headroom: int = keyword.number(
        "MB by which a mirror grows ahead of its files. No one write or fallocate may be larger.", 2048, 128, 2**20
    )
    allow_start_alone: bool = keyword.flag(
        "true: start without a majority, and without the node that wrote last. For a disaster, and to be taken back."
    )
    final_timeout: float = keyword.seconds("Seconds for the last copy of a stop. The next start fetches what is left.", 120, 1, 140)
    rsync: str = keyword.program("The rsync program.", "rsync")
    runtime_dir: str = keyword.folder(
        "For the senders' log and state. A boot has to empty it.", "/run/osvc_ha/folders/<namespace>.<service>", derived=True
    )

    @property
    def data(self) -> Path:
        """This node's whole copy."""
        return Path(self.directory, "data")

    @property
    def by_snapshots(self) -> bool:
        """Is its method that of snapshots?"""
        return self.method == SNAPSHOTS

    @property
    def is_mirror(self) -> bool:
        """Is its method that of a mirror?"""
        return self.method == MIRROR

    def runtime(self, name: str) -> Path:
        """Return one of the files named above."""
        # While a folder changes its method, it is a mirror too.
        return Path(self.runtime_dir, MIRROR if self.is_mirror else "", name)

    def report(self, node: str) -> Path:
        """Return the file in which the sender for a node says how far it is."""
        return self.runtime(f"{node}.report")


KEYWORDS = keyword.keywords_of(Config)


def parse(keywords: Mapping[str, str]) -> Config:
    """Convert keywords as strings to Config."""
    config = read(Config, keywords)
    directory = config.directory or locate_folder(config.path)
    runtime_dir = config.runtime_dir or f"/run/osvc_ha/folders/{short_name(config.path)}"
    return replace(config, path=full_path(config.path), directory=directory, runtime_dir=runtime_dir)


def config_from(fields: Mapping[str, object]) -> Config:
    """Read a Config that another process has written, perhaps one of a later version."""
    return Config(**{name: value for name, value in fields.items() if name in Config.__dataclass_fields__})  # type: ignore[arg-type]
