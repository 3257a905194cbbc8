"""How a volume is on this node (Actual), and how it should be (Desired). Pure; the other files here make it from texts."""

from __future__ import annotations

from dataclasses import dataclass

from osvc_ha.planner.types import Verb
from osvc_ha.systems.volumes.config import Config

from .mounts import Answer, Client, Device, Mount, Place
from .servers import CephFs, Volume

__all__ = ["Actual", "Answer", "CephFs", "Client", "Desired", "Device", "Mount", "Place", "Volume"]


@dataclass(frozen=True)
class Actual:
    """One look at a volume.

    mount: what is mounted at the place, the topmost. elsewhere: other mount points of the same device. below: mount points inside it.
    errors: what the filesystem has recorded of its own, since it was last checked. content: the filesystem on the device, ""
    for none; None: unknown. damage: what the last check of an ext4 left for a person, in its words.
    hidden: mount points inside a local folder, which a mount of the folder does not show. holders: who would be ended, in words.
    volume, cephfs: what the servers say; ``unheard``: why they could not be asked.
    """

    place: Place
    device: Device
    mount: Mount | None = None
    answer: Answer = Answer()
    elsewhere: tuple[str, ...] = ()
    below: tuple[str, ...] = ()
    errors: int = 0
    content: str | None = None
    client: Client = Client()
    damage: str = ""
    hidden: tuple[str, ...] = ()
    holders: tuple[str, ...] = ()
    volume: Volume | None = None
    cephfs: CephFs | None = None
    unheard: str = ""


@dataclass(frozen=True)
class Desired:
    """Describes the mount as it should be.

    mounted: None when it may be either. others: living nodes where OpenSVC has the service up, this one not counted; in a flex service,
    none. moves: the service may run on other nodes than this one.
    """

    verb: Verb
    config: Config
    local: str
    mounted: bool | None
    others: tuple[str, ...] = ()
    moves: bool = True
