"""What a store offers that goes on with the image and the data of a container, as ``ADOPTION`` in its ``adoption.py``."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.registry import load_part


class OldServer(NamedTuple):
    """Describes a container that runs. inside: the words that run a program in it. networks: those of its addresses."""

    inside: Sequence[str]
    user: str
    password: str
    networks: Sequence[str]


class Survey(NamedTuple):
    """Holds what an old server has told. data: its directory in the container. size: in bytes.

    files: path -> text, for every node. settings: what only ``finish`` reads. notes: for the user.
    """

    data: str
    size: int
    files: Mapping[str, str]
    settings: Mapping[str, str]
    notes: Sequence[str]


class Adoption(NamedTuple):
    """Holds the steps, in their order. Each gets the store's Config first, but the first one.

    choose_values: (service) -> the values of the template, beside the image. survey: ConfigError for a server that would not stay as it is.
    has_data: is there anything that ``discard`` would delete? discard: on this node and in the cluster's records, while nothing runs.
    make_place: the folder that the copy goes to, and the owner of its files. flush: lets the old server's stop be short.
    finish: makes the whole copy this node's data, with which the service begins. judge_image: why a restart cannot bring the
    data to another image, or "".
    """

    choose_values: Callable[[str], Mapping[str, str]]
    survey: Callable[[Any, OldServer, Host], Survey]
    has_data: Callable[[Any, Cluster, Host], bool]
    discard: Callable[[Any, Cluster, Host], None]
    make_place: Callable[[Any, Host], tuple[Path, str]]
    flush: Callable[[OldServer, Host], None]
    finish: Callable[[Any, Cluster, Survey, Host], None]
    judge_image: Callable[[Any, str, Cluster, Host], str]


def load_adoption(system: str) -> Adoption:
    """Return the record of a system."""
    found: Adoption = load_part(system, "adoption").ADOPTION
    return found
