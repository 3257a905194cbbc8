"""What the planner knows of the cluster and its nodes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.records import Format

from .revision import Service, Store, stamp_part


@dataclass(frozen=True)
class Prepared:
    """Holds what a node has done for a project. fetched: service -> the stamps of the versions whose images, secrets and files it has.

    installed: service -> the stamp of the files that its containers see. tidied: the head after which it has cleaned up.
    """

    fetched: Mapping[str, Sequence[str]] = field(default_factory=dict)
    installed: Mapping[str, str] = field(default_factory=dict)
    tidied: str = ""

    def has_fetched(self, path: str, part: Service | Store) -> bool:
        """Has the node all that a version needs?"""
        return stamp_part(part) in self.fetched.get(path, ())

    def has_installed(self, path: str, part: Service | Store) -> bool:
        """Would a container see the files of a version?"""
        return not part.files.stamp or self.installed.get(path) == part.files.stamp


PREPARED_FORMAT = Format(Prepared, 1)


@dataclass(frozen=True)
class NodeFacts:
    """Describes a node. running: each container's name -> the version that it tells.

    changed: the ids of those containers of Compose that are not as the import has found them. staged: the placings that still wait.
    """

    prepared: Prepared = Prepared()
    running: Mapping[str, str] = field(default_factory=dict)
    changed: Sequence[str] = ()
    staged: Sequence[str] = ()


class Observed(NamedTuple):
    """Holds one reading. nodes: those that were asked and have answered."""

    project: str
    cluster: Cluster
    nodes: Mapping[str, NodeFacts]

    @property
    def absent(self) -> list[str]:
        """The nodes that are down."""
        return sorted(self.cluster.nodes.keys() - {*self.cluster.alive()})
