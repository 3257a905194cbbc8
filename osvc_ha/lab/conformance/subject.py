"""What the cases have to know about a system: its programs, its files, how to break it, and which cases make no sense for it."""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.lab.conformance.bodies import Body

Keywords = Mapping[str, str]


@dataclass(frozen=True)
class Place:
    """Where the resource under test lives. home: its private directory. ports: free ports on ``address``.

    path: the service. snapshot: the cluster that the driver is shown; None inside a real agent, which shows its own.
    """

    home: Path
    address: str
    ports: tuple[int, ...]
    path: str
    snapshot: Path | None = None

    @property
    def beside(self) -> Path:
        """For what is not part of the resource: a server that it talks to, a disk. Each case clears ``home``, and keeps this."""
        return self.home.with_name("beside")

    @property
    def password_file(self) -> Path:
        """The file that ``with_password`` writes."""
        return self.beside / "password"


def with_password(place: Place, keywords: Keywords) -> None:
    """Write a password, and let a server's account enter the home. For ``Subject.prepare``."""
    for folder in (place.home.parent, place.home):
        folder.chmod(0o755)
    Host().replace(place.password_file, secrets.token_hex(20), 0o600)


def nothing(place: Place) -> None:
    """Do nothing: the default where a system needs no such step."""


def never_lacking(given: Keywords) -> str:
    """Return the default: the programs of the system's record are all that it needs."""
    return ""


def as_it_is(place: Place, keywords: Keywords) -> None:
    """Prepare nothing: the default where the keywords name nothing that has to exist before a start."""


def ready_at_once(place: Place, keywords: Keywords) -> AbstractContextManager[Keywords]:
    """Return the default: the system has no program that could be kept from becoming ready. ``never`` says why."""
    return contextlib.nullcontext({})


@dataclass(frozen=True)
class Subject:
    """One system as the cases see it.

    about: what is tried, in a few words. wants: what the machine must have for it.
    keywords: keep the resource inside its place. programs: the keywords that name a program. wrong: a keyword, and a value that it refuses.
    owned: files below home that the driver writes and reads. theirs: files that it only reads, so that nobody repairs them.
    body: what exists while the resource runs. never: case -> why it makes no sense for this system.
    restless: files that the programs change by themselves while they run, as patterns of names or of paths below home.
    stays: files that unprovision may leave. seconds: how long a start or a stop may take on a busy machine.

    lacking: why this machine cannot try it with the given keywords, and what to do about that; "" when it can.
    prepare: makes what the keywords name, so that a start works without PROVISION. bare: removes it again.
    finish: removes what is outside of the place. age: makes the last sign of life of a stopped program look old.
    unready: while it lasts, a started program never becomes ready; returns the keywords for that, with a short time-out.
    """

    system: str
    about: str
    wants: str
    keywords: Callable[[Place], Keywords]
    programs: tuple[str, ...]
    wrong: tuple[str, str]
    owned: tuple[str, ...]
    body: Body
    theirs: tuple[str, ...] = ()
    restless: tuple[str, ...] = ()
    stays: tuple[str, ...] = ()
    never: Mapping[str, str] = field(default_factory=dict)
    lacking: Callable[[Keywords], str] = never_lacking
    prepare: Callable[[Place, Keywords], None] = as_it_is
    bare: Callable[[Place], None] = nothing
    finish: Callable[[Place], None] = nothing
    age: Callable[[Place], None] = nothing
    unready: Callable[[Place, Keywords], AbstractContextManager[Keywords]] = ready_at_once
    seconds: float = 60.0
