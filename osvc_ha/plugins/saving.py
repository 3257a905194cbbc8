"""What a store with its own image offers to the backup of its project and to the way out, as ``SAVING`` in its ``saving.py``.

Both end with the files that the project's own container would have, so `docker compose up` can go on from them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any, NamedTuple, Protocol

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.registry import load_part

PART = "saving"
Facts = Mapping[str, str]


class Saver(Protocol):
    """Takes the files of one store. scratch: an empty folder of root on this node's disk, which is removed afterwards."""

    scratch: Path

    def add(self, folder: Path, excluded: Sequence[str] = ()) -> None:
        """Save the content of a folder as one layer. Later layers are put over earlier ones. No link is followed.

        Files may change or disappear meanwhile. excluded: paths below the folder, in which * stands for a part of a name.
        """

    def moment(self) -> AbstractContextManager[None]:
        """Wait until the application is paused, and keep it paused during the context. Call this exactly once.

        The saved data has to have each write that was acknowledged before, and none that begins after the context.
        """


class Saving(NamedTuple):
    """Holds the steps.

    source: (Config, Cluster, Host) -> the node that saves; HaError if none can. save: runs on that node, and returns what ``release``
    has to know beside the files. These facts are stored encrypted.
    release: (the image's id, the folder with all layers, the facts, the names of the old server's files as in ``Survey.parts``, Host).
    It needs only Docker and that image, because the service may not exist. It opens the data, removes our logins and the replication,
    and returns what the data holds. The caller sets the owner of the files afterwards.
    """

    source: Callable[[Any, Cluster, Host], str]
    save: Callable[[Any, Cluster, Saver, Host], Facts]
    release: Callable[[str, Path, Facts, Sequence[str], Host], str]


def load_saving(system: str) -> Saving:
    """Return the record of a system."""
    found: Saving = load_part(system, PART).SAVING
    return found
