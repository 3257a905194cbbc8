"""The DNS records behind ``mongodb+srv://``: one SRV for each member, and one TXT. Pure.

MongoDB's drivers enforce their DNS seed list specification. The members have the same parent domain as the host that was asked for
(if that has one or two labels, they are one level below it). There is exactly one TXT, with ``authSource``, ``replicaSet`` and
``loadBalanced`` only. With a second TXT, every driver refuses the whole list.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from osvc_ha.cluster.label_options import port
from osvc_ha.cluster.types import full_path
from osvc_ha.planner.errors import ConfigError, ObserveError
from osvc_ha.planner.records import Format

USUAL_PORT = 27017
# The mongo system writes its members here, and the dns system of the node reads them. A keyword may name another place.
SEEDLISTS = Path("/run/osvc_ha/seedlists")
# MongoDB allows more, but these words are in a TXT record and in a URI, without quotes.
_WORD = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}\Z")
_EXTERNAL = "$external"
_HOST = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*\Z")
_SERVICE = re.compile(r"[A-Za-z0-9-]+/svc/[A-Za-z0-9._-]+\Z")


@dataclass(frozen=True)
class Seedlist:
    """One replica set, as clients see it.

    name: the host in ``mongodb+srv://<host>/``, relative to the domain or absolute.
    members: (host, port) of the data-bearing, visible members: no arbiter, no hidden one. Hosts as ``name``.
    tls: clients need TLS. The records do not say so, because mongodb+srv always means TLS.
    service: the service with the replica set. Its mongo system then writes the rest to ``seedlist_file``.
    """

    name: str
    replica_set: str
    auth_source: str = ""
    members: tuple[tuple[str, int], ...] = ()
    service: str = ""
    tls: bool = False

    @property
    def options(self) -> str:
        """The text of the TXT record."""
        return (f"authSource={self.auth_source}&" if self.auth_source else "") + f"replicaSet={self.replica_set}"

    @property
    def uri(self) -> str:
        """A URI for drivers, without a password. They find all members from any of them."""
        seeds = ",".join(f"{host}:{number}" for host, number in self.members)
        return f"mongodb://{seeds}/?{self.options}" + ("&tls=true" if self.tls else "")


def parse_seedlists(text: str) -> tuple[Seedlist, ...]:
    """Parse ``db=n1:27017,n2,n3/admin?replicaSet=rs0`` or ``db=prod/svc/mongo``, several of them. ConfigError: the end of a sentence."""
    return tuple(_parse(word) for word in text.split())


def _parse(word: str) -> Seedlist:
    name, equals, rest = word.partition("=")
    if name and _SERVICE.match(rest):
        return Seedlist(name, "", service=full_path(rest))
    hosts, question, query = rest.partition("?")
    hosts, _, auth_source = hosts.partition("/")
    replica_set = query[len("replicaSet=") :] if query.startswith("replicaSet=") else ""
    if not (name and equals and hosts and question and replica_set):
        raise ConfigError(f"{word!r} is not <name>=<host>[:<port>],…[/<authSource>]?replicaSet=<name>")
    for said, value in (("replicaSet", replica_set), ("authSource", auth_source)):
        if value and value != _EXTERNAL and not _WORD.match(value):
            raise ConfigError(f"{word!r}: {said}={value} is not a valid name: letters, digits, dot, dash, underscore, at most 63")
    members = tuple(_member(member, word) for member in hosts.split(","))
    if len({member for member in members}) < len(members):
        raise ConfigError(f"{word!r} names a member twice")
    return Seedlist(name, replica_set, auth_source, members)


def _member(text: str, word: str) -> tuple[str, int]:
    host, colon, number = text.partition(":")
    if not _HOST.match(host):
        raise ConfigError(f"{word!r}: {text!r} is not <host>[:<port>]; write the host's name, because clients compare names")
    try:
        return host, port(number) if colon else USUAL_PORT
    except ConfigError as error:
        raise ConfigError(f"{word!r}: {number!r} {error}") from error


def parent_of(host: str) -> str:
    """Return the domain of the members of the list at ``host``: one label less, or the host itself if it has fewer than three."""
    return host.partition(".")[2] if host.count(".") >= 2 else host


def seedlist_file(directory: Path, service: str) -> Path:
    """Return the file with a service's members, on each node where it runs."""
    return directory / f"{full_path(service).replace('/', '.')}.json"


class _Stored(NamedTuple):
    """A seed list in that file."""

    replica_set: str
    auth_source: str
    members: tuple[tuple[str, int], ...]
    tls: bool = False


SEEDLIST_FORMAT = Format(_Stored, 1, in_status=True)


def render_seedlist(seeds: Seedlist) -> str:
    """Return the text of that file. Hosts are absolute names."""
    return SEEDLIST_FORMAT.dump(_Stored(seeds.replica_set, seeds.auth_source, seeds.members, seeds.tls)) + "\n"


def parse_seedlist(text: str | None, name: str = "") -> Seedlist | None:
    """Return the seed list in the text of that file, as ``name``; None when there is no file, or it is damaged."""
    try:
        stored = SEEDLIST_FORMAT.load(text or "", "the seed list")
        members = tuple((str(host), int(number)) for host, number in stored.members)
    except (ObserveError, ValueError, TypeError, OverflowError):
        return None
    return Seedlist(name, stored.replica_set, stored.auth_source, members, tls=stored.tls)
