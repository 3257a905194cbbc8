"""What a drill's clients work on: a database behind its listener, a file on a volume, or a web page."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

lazy import requests

from osvc_ha.host import Host
from osvc_ha.machine.dialogues import Dialogue, await_word, send_note
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError
from osvc_ha.planner.values import joined
from osvc_ha.plugins.drills import LONG, SCRATCH, DrillClient, load_drill
from osvc_ha.plugins.target import Endpoint, Target

# The bytes of a number in the file.
WIDTH = 16


class Load(NamedTuple):
    """Describes the clients of a drill.

    option, where: as the command line names it. open: seconds for an operation -> a client. errors: what that raises.
    """

    option: str
    where: str
    open: Callable[[float], DrillClient]
    errors: tuple[type[Exception], ...] = ()
    writes: bool = True

    @contextmanager
    def opened(self, seconds: float = LONG) -> Iterator[DrillClient]:
        """Yield a client. HaError for whatever fails in the context."""
        try:
            with closing(self.open(seconds)) as store:
                yield store
        except self.errors as error:
            raise ApplyError(f"{self.where}: {error}") from error

    def tidy(self) -> bool:
        """Remove what a drill has written. False when the service does not take that now."""
        with suppress(HaError), self.opened() as store:
            store.drop()
            return True
        return False


def make_database_load(target: Target, listener: Endpoint) -> Load:
    """Return the load for a database, with the resource's own login."""
    assert target.system
    drill = load_drill(target.system.name)
    return Load("--listener", joined(*listener), lambda seconds: drill.store(target.config, *listener, seconds, target.host), drill.errors)


def make_page_load(url: str) -> Load:
    """Return the load for a web page. Only GET: a drill cannot know what a web service would make of a write."""
    if "@" in url.partition("//")[2].partition("/")[0]:
        raise ConfigError("--url has a login, which the verdict would show; write that into ~/.netrc")
    return Load("--url", url, lambda seconds: _Page(url, seconds), (OSError, ValueError), writes=False)


def make_volume_load(target: Target, mount: Path, victim: str) -> Load:
    """Return the load for a volume. It writes on a node that runs the service; on the victim only while no other does."""

    def opened(seconds: float) -> DrillClient:
        cluster = target.read()
        nodes = [node for node in cluster.object(target.path).placed() if cluster.node(node).alive]
        if not nodes:
            target.host.sleep(0.1)
            raise ApplyError(f"{target.path} runs nowhere")
        return _File(Dialogue(target.reach(min(nodes, key=lambda node: node == victim), LONG), serve_file, mount))

    return Load("--mount", str(mount), opened)


class _Page:
    def __init__(self, url: str, seconds: float) -> None:
        self._session = requests.Session()
        self._url = url
        self._seconds = seconds

    def prepare(self) -> None:
        """Nothing is written."""

    drop = prepare

    def write(self, number: int) -> None:
        """Nothing is written."""

    def newest(self, count: int) -> Iterable[int]:
        self._session.get(self._url, timeout=self._seconds, allow_redirects=False).raise_for_status()
        return ()

    def close(self) -> None:
        self._session.close()


class _File:
    def __init__(self, server: Dialogue[None]) -> None:
        self._server = server
        self._is_ready = False

    def _ask(self, word: str, number: int = 0) -> list[int]:
        if not self._is_ready:
            self._is_ready = self._server.hear(bool)
        self._server.tell(f"{word} {number}")
        return self._server.hear(list[int])

    def prepare(self) -> None:
        self._ask("prepare")

    def write(self, number: int) -> None:
        self._ask("write", number)

    def newest(self, count: int) -> Iterable[int]:
        return self._ask("newest", count)

    def drop(self) -> None:
        self._ask("drop")

    def close(self) -> None:
        self._server.close(0.1)


@answerable
def serve_file(host: Host, mount: Path) -> None:
    """Do what a _File asks for, on the volume's node, until it is closed."""
    send_note(True)
    while line := await_word(None):
        word, number = line.split()
        send_note(_operate_on_file(mount, word, int(number)))


def _operate_on_file(mount: Path, word: str, number: int) -> list[int]:
    """Return the numbers that were asked for. The file is open only for a moment, so that OpenSVC can unmount."""
    file = mount / SCRATCH
    text = b""
    if word == "newest":
        with suppress(FileNotFoundError), open(file, "rb") as numbers:
            numbers.seek(max(0, numbers.seek(0, os.SEEK_END) // WIDTH - number) * WIDTH)
            text = numbers.read().replace(b"\0", b" ")
    # After the read, or an unmount in between would look like a lost file.
    if str(mount.resolve()) not in (line.split()[4].replace("\\040", " ") for line in _read_mounts()):
        raise ApplyError(f"--mount {mount}: nothing is mounted there; name the volume's mount point")
    if word == "drop":
        file.unlink(missing_ok=True)
    elif word != "newest":
        flags = os.O_WRONLY | os.O_APPEND | os.O_NOFOLLOW
        if word == "prepare":
            flags |= os.O_CREAT | os.O_EXCL
        with open(os.open(file, flags, 0o600), "wb", 0) as written:
            written.write(f"{number:>{WIDTH - 1}}\n".encode())
            os.fsync(written.fileno())
    return [int(digits) for digits in text.split() if digits.isdigit()]


def _read_mounts() -> list[str]:
    return Path("/proc/self/mountinfo").read_text("utf-8", "replace").splitlines()
