"""Runs the containers of a store that has an image.

They share the node's network, and see the member's files at their own paths. They run without capabilities, under a uid that only this
service has. So whoever takes a server over reaches no file or process of another service.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from signal import Signals
from typing import Protocol

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.sources.images import find_image, translate_reference
from osvc_ha.cluster.own_images import CONFINED, FIXED
from osvc_ha.cluster.types import short_name
from osvc_ha.host import Completed, Host
from osvc_ha.machine import scratch
from osvc_ha.machine.daemon import Ended, Refused, Start, how_it_ended
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.logs import Logs, Matters
from osvc_ha.planner.errors import ConfigError

from .second_names import hold_member_image

SECONDS = 60.0
# A server whose data is kept writes all of it before it ends.
END_SECONDS = 600.0
LAST_LINES = 50
REMEDY = "the node process copies it from a node that has it, and /run/osvc_ha/node/node.log says why it has not"


class InImage(Protocol):
    """The keywords that such a system has. user: the uid."""

    @property
    def path(self) -> str:
        """The service."""

    @property
    def directory(self) -> str:
        """The member's files."""

    @property
    def engine(self) -> str:
        """The program."""

    @property
    def image(self) -> str:
        """Its name or id."""

    @property
    def user(self) -> str:
        """A number."""

    @property
    def run_args(self) -> tuple[str, ...]:
        """For the server's container."""


def name_container(config: InImage, part: str) -> str:
    """Return the name of one of a member's containers."""
    return f"osvc_ha.{short_name(config.path)}.{part}.{name_directory(config.directory)}"


def name_directory(directory: str) -> str:
    """Return the end of the name of each container that has its data there."""
    return hashlib.sha256(directory.encode()).hexdigest()[:6]


def remove_containers(config: InImage, host: Host) -> None:
    """Remove all containers of the member in this directory."""
    engine = open_engine(config.engine, host, SECONDS)
    for name in [container.name for container in engine.list_containers()]:
        if name.startswith(f"osvc_ha.{short_name(config.path)}.") and name.endswith(f".{name_directory(config.directory)}"):
            engine.discard_container(name)


def confine_account(config: InImage) -> tuple[str, ...]:
    """Return the options that every container of a member has."""
    return f"--user={config.user}:{config.user}", *CONFINED


def remove_container(engine: str, name: str, host: Host) -> None:
    """Remove a container with its volumes, and wait until its name is free."""
    open_engine(engine, host, SECONDS).discard_container(name)


def run_container(engine: str, name: str, words: Sequence[str], host: Host) -> int:
    """Start a server's container, and return its pid; 0 if it has ended at once. words: the options, the image and the command.

    The engine never restarts it, as only OpenSVC may. It stays after its end, which keeps `docker image prune` from its image.
    """
    own = open_engine(engine, host, SECONDS)
    own.discard_container(name)
    try:
        own.run_detached(name, ["--stop-signal=SIGTERM", *words])
    except EngineError as error:
        raise Refused(f"{engine} has not started the container {name}: {error.words.splitlines()[0]}") from error
    started = own.find_container(name)
    return started.pid if started and started.pid else 0


class ContainerStart(Start):
    """One start of a server in its image. printed: one of the logs, which gets the container's output when that has ended."""

    def __init__(self, config: InImage, part: str, program: str, host: Host, logs: Logs, printed: Path) -> None:
        super().__init__(program, host, logs)
        self._config = config
        self._name = name_container(config, part)
        self._note = _locate_note(config, part)
        self._printed = printed

    def run(self, argv: Sequence[str], options: Sequence[str]) -> None:
        """Start the container. Refused if this node cannot have the image that the other members have."""
        config = self._config
        host = self._host
        if trouble := find_image_trouble(config, host):
            raise Refused(trouble)
        host.replace(self._note, config.image, 0o644)
        image = hold_member_image(config.engine, config.image, host)
        words = [*confine_account(config), "--network=host", *options, "--entrypoint=", image, *argv]
        self.watch(run_container(config.engine, self._name, words, host))

    def ended(self) -> Ended:
        """Return the error with what the container has printed."""
        host = self._host
        engine = open_engine(self._config.engine, host, SECONDS)
        how = ""
        try:
            how = f"{how_it_ended(engine.await_exit(self._name), host)}: "
            printed = engine.read_log(self._name, LAST_LINES)
        except EngineError as error:
            printed = error.words
        host.replace(self._printed, printed, 0o600)
        return Ended(f"{self._program} ended during its start: {how}{self.logs.last_words()}")


def find_engine_trouble(engine: str, host: Host) -> str | None:
    """Return why an engine does not answer; None if it does."""
    try:
        open_engine(engine, host, SECONDS).ping()
    except EngineError as error:
        return f"engine={engine} does not answer: {error.words.splitlines()[-1]}; start it"
    return None


def find_image_trouble(config: InImage, host: Host) -> str:
    """Return why a member cannot be started with its image, or ""."""
    engine = config.engine
    image = config.image
    found = find_image(engine, image, host)
    if not found and (trouble := find_engine_trouble(engine, host)):
        return trouble
    if not FIXED.match(image):
        here = f", which here is {found.id}" if found else ""
        return f"image={image} is a tag, which may mean another image on each node; write its id{here}"
    return "" if found else f"this node lacks image={image}; {REMEDY}"


def _locate_note(config: InImage, part: str) -> Path:
    return Path(config.directory, f"{part}.image")


def read_started_image(config: InImage, part: str, host: Host) -> str:
    """Return the image of a server's last start; "" if that was from the node's packages."""
    return host.read(_locate_note(config, part), lossy=True) or ""


def forget_container(config: InImage, part: str, host: Host) -> None:
    """Remove the container of a server that has ended, if it had one."""
    if read_started_image(config, part, host):
        remove_container(config.engine, name_container(config, part), host)
        host.remove(_locate_note(config, part))


def ask_version(engine: str, image: str, program: str, options: Sequence[str], host: Host) -> tuple[Completed, str]:
    """Run a program of an image with --version. Return the result, and its words for an error. options: what confines the container."""
    own = translate_reference(engine, image, host)
    done = open_engine(engine, host, SECONDS).run_isolated(own, options, [program, "--version"])
    return done, done.words.partition("\n")[0] if done.code <= 128 else how_it_ended(done.code, host)


def read_version(config: InImage, program: str, host: Host) -> tuple[int, ...]:
    """Return the major and minor version of a program in the image. ConfigError if it does not run."""
    done, words = ask_version(config.engine, config.image, program, confine_account(config), host)
    if done.code or not (found := re.search(r"\bv=?(\d+)\.(\d+)", done.out)):
        raise ConfigError(f"{program} does not run in the image {config.image}: {words}")
    return int(found[1]), int(found[2])


@contextmanager
def run_scratch_server(
    config: InImage, argv: Sequence[str], home: Path, ready: Callable[[], bool], host: Host, matters: Matters, *folders: Path
) -> Iterator[None]:
    """Do what ``scratch.server`` does, in the image and without a network. folders: what it may write beside its home."""
    name = name_container(config, f"scratch-{os.urandom(4).hex()}")
    mounts = (f"--volume={folder}:{folder}" for folder in (home, *folders))
    scratch.lend_folder(home, config.user, True, host)
    options = f"--name={name}", "--network=none", "--oom-score-adj=1000", *confine_account(config), *mounts, f"--workdir={home}"
    inside = open_engine(config.engine, host).spell_run(translate_reference(config.engine, config.image, host), options)
    try:
        # The engine passes SIGTERM on, and would leave the container after SIGKILL.
        with scratch.server(argv, home, ready, host, matters=matters, gentle=Signals.SIGTERM, patience=END_SECONDS, inside=inside):
            yield
    finally:
        remove_container(config.engine, name, host)
