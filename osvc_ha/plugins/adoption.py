"""What a store offers that goes on with the image and the data of a container, as ``ADOPTION`` in its ``adoption.py``."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.accounts import own_folder
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.planner.keyword import FILE
from osvc_ha.planner.registry import load_part

from .containers import read_version

# Our login in an adopted store, and the folder of its copy in a member's directory.
LOGIN = "osvc_ha"
COPY = "adopting"
SYNC_SECONDS = 86400.0


class OldServer(NamedTuple):
    """Describes a container that runs. inside: the words that run a program in it. networks: those of its addresses.

    user, password: by the image's usual variables. at: its address and port. words: its command, and each variable as NAME=VALUE.
    """

    inside: Sequence[str]
    user: str
    password: str
    networks: Sequence[str] = ()
    at: tuple[str, int] = ("", 0)
    words: Sequence[str] = ()


class Survey(NamedTuple):
    """Holds what an old server has told. data: its directory in the container. size: in bytes.

    files: path -> text, for every node. settings: what only ``finish`` reads. notes: for the user. values: for the service's [env].
    parts: the only entries of ``data`` that count. The server writes them anew, so they are copied after its stop alone.
    """

    data: str
    size: int
    files: Mapping[str, str]
    settings: Mapping[str, str]
    notes: Sequence[str]
    values: Mapping[str, str] = {}
    parts: Sequence[str] = ()


class Adoption(NamedTuple):
    """Holds the steps, in their order. Each gets the store's Config first, but the first one.

    choose_values: (service) -> the values of the template, beside the image. survey: ConfigError for a server that would not stay as it is.
    make_place: the folder that the copy goes to, and the owner of its files. flush: lets the old server's stop be short, and lose nothing.
    finish: makes the whole copy this node's data, with which the service begins. judge_image: why a restart cannot bring the
    data to another image, or "". list_folders: where a node has data, if that is all that the store keeps. Otherwise has_data says
    whether there is anything, and discard deletes it while nothing runs. begins_alone: one member takes writes; else a majority does.
    outlasts_replicas: the leader goes on taking writes when all other members have stopped.
    resume: follows the start of the first member, before any client comes.
    name_anew: (end of a name) -> the values of [env], beside the directory, that keep restored data apart from the data before it.
    forget: deletes what other services know of data that is set aside.
    """

    choose_values: Callable[[str], Mapping[str, str]]
    survey: Callable[[Any, OldServer, Host], Survey]
    make_place: Callable[[Any, Host], tuple[Path, str]]
    flush: Callable[[OldServer, Host], None]
    finish: Callable[[Any, Cluster, Survey, Host], None]
    judge_image: Callable[[Any, str, Cluster, Host], str]
    list_folders: Callable[[Any], Sequence[Path]] = lambda config: ()
    has_data: Callable[[Any, Cluster, Host], bool] = lambda config, cluster, host: False
    discard: Callable[[Any, Cluster, Host], None] = lambda config, cluster, host: None
    begins_alone: bool = True
    outlasts_replicas: bool = False
    resume: Callable[[Any, Cluster, Host], None] = lambda config, cluster, host: None
    name_anew: Callable[[Any, str], Mapping[str, str]] = lambda config, generation: {}
    forget: Callable[[Any, Cluster, Host], None] = lambda config, cluster, host: None


def find_program(config: Any, names: Sequence[str], old: OldServer, host: Host) -> tuple[str, tuple[int, ...]]:
    """Return the server's program in the image, and its version. names: those that it may have, the keyword's first."""
    paths = (word for word in old.words if FILE.match(word) and Path(word).name in names)
    for program in dict.fromkeys((*names, *paths)):
        with suppress(ConfigError):
            return program, read_version(config, program, host)
    return names[0], read_version(config, names[0], host)


def place_copy(config: Any, host: Host) -> tuple[Path, str]:
    """Do what ``make_place`` has to. The copy is outside of every folder that a member's container may write, until it is whole."""
    own_folder(place := Path(config.directory, COPY), config.user)
    return place, f"{config.user}:{config.user}"


def keep_copy(config: Any, data: Path, host: Host) -> None:
    """Give the whole copy its name, when it is on disk."""
    copy = Path(config.directory, COPY)
    if (done := host.run(["sync", "--file-system", str(copy)], SYNC_SECONDS)).code:
        raise ApplyError(f"{copy}: is not on the disk: {done.words}; check the disk")
    host.move(copy, data)


def rename_group(name: str, generation: str) -> str:
    """Return the name that a group of servers has in a generation, whichever it has now."""
    return re.sub(r"\.r\d+\Z", "", name) + generation


def load_adoption(system: str) -> Adoption:
    """Return the record of a system."""
    found: Adoption = load_part(system, "adoption").ADOPTION
    return found
