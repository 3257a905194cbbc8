"""Reads the logs of services on this node: of the containers that run, of those that ran before, and of a store's servers."""

from __future__ import annotations

import json
import os
import re
import subprocess
import threading
from calendar import timegm
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from osvc_ha.agents.engines import open_engine_for_command
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.types import Object
from osvc_ha.host import Host
from osvc_ha.machine.engine.client import Engine
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.kept_logs import list_kept_logs
from osvc_ha.machine.untrusted import open_entry
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.registry import load_system

from .containers import Container, find_store_system, list_containers

SECONDS = 30.0
EVERY = 0.5
# Of a file, so many bytes are read for each line that is asked for.
LINE_BYTES = 2000
TIME = re.compile(r"(\d{4})-(\d\d)-(\d\d)T(\d\d):(\d\d):(\d\d)(?:\.(\d{1,9}))?(?:Z|([+-]\d\d):(\d\d))")
COLOUR = re.compile(r"\x1b\[[0-9;]*m")
BILLION = 10**9


class Line(NamedTuple):
    """Holds one line. time: in nanoseconds since the epoch. source: a container, or a store's file."""

    time: int
    source: str
    text: str


def clean_line(text: str) -> str:
    """Return a container's text without colours, and with every other control character written out."""
    return "".join(letter if letter.isprintable() or letter == "\t" else ascii(letter)[1:-1] for letter in COLOUR.sub("", text).rstrip())


def read_time(text: str) -> int:
    """Return the time at the beginning of an engine's line; 0 without one."""
    if not (found := TIME.match(text)):
        return 0
    *fields, fraction, hours, minutes = found.groups()
    offset = 3600 * int(hours) + 60 * int(hours[0] + minutes) if hours else 0
    return (timegm((*map(int, fields), 0, 0, 0)) - offset) * BILLION + int((fraction or "").ljust(9, "0"))


class Reader:
    """Reads the lines after ``since``, and of those at most ``tail`` for each source."""

    def __init__(self, services: Sequence[Object], tail: int, since: int, host: Host) -> None:
        self._tail = tail
        self._since = since
        self._host = host
        self._containers = [container for service in services for container in list_containers(service)]
        self._stores = [(service, system) for service in services if (system := find_store_system(service))]
        # Container -> the time of its last line; file -> how much of it is read.
        self._last: dict[str, int] = {}
        self._sizes: dict[Path, int] = {}

    def read_past(self) -> Iterator[Line]:
        """Yield what has been written so far."""
        root = self._find_docker_root()
        for container in self._containers:
            current = self._open_engine(container).find_container(container.name)
            kept = list_kept_logs(Path(root), container.name) if root else []
            kept = [file for file in kept if current is None or file.name != current.id]
            lines = [line for file in kept for line in self._read_kept(file, container.name)]
            lines += self._ask_engine(container) if current else ()
            lines = sorted((line for line in lines if line.time > self._since), key=lambda line: line.time)
            self._last[container.name] = lines[-1].time if lines else self._since
            yield from lines[max(0, len(lines) - self._tail) :]
        yield from (line for line in self._read_files() if line.time > self._since)

    def follow(self, emit: Callable[[Line], None], ended: threading.Event) -> None:
        """Pass on each new line, also of a container that starts here later."""
        readers: dict[str, tuple[object, subprocess.Popen[str]]] = {}
        try:
            while not ended.wait(EVERY):
                for container in self._containers:
                    current = self._open_engine(container).find_container(container.name)
                    started = current and current.started_at
                    known, reader = readers.get(container.name, (None, None))
                    if started and started != known and (reader is None or reader.poll() is not None):
                        readers[container.name] = started, self._begin_reader(container, emit)
                for line in self._read_files():
                    emit(line)
        finally:
            for _, reader in readers.values():
                reader.kill()

    def _find_docker_root(self) -> str | None:
        with suppress(HaError):
            if any(container.engine == DOCKER for container in self._containers):
                return open_engine_for_command(DOCKER, self._host, SECONDS).read_setup().root
        return None

    def _open_engine(self, container: Container) -> Engine:
        return open_engine_for_command(container.engine, self._host, SECONDS)

    def _ask_engine(self, container: Container) -> list[Line]:
        try:
            printed = self._open_engine(container).read_log(container.name, self._tail or 1, timestamps=True)
        except EngineError as error:
            return [Line(int(self._host.now() * BILLION), container.name, f"(osvc-ha: its log cannot be read: {error.words})")]
        # A carriage return has become a line feed.
        lines = []
        time = 0
        for text in filter(None, printed.split("\n")):
            time = (own := read_time(text)) or time
            lines.append(Line(time, container.name, text.partition(" ")[2] if own else text))
        return lines

    def _begin_reader(self, container: Container, emit: Callable[[Line], None]) -> subprocess.Popen[str]:
        since = self._last[container.name] + 1
        argv = self._open_engine(container).spell_log_stream(container.name, f"{since // BILLION}.{since % BILLION:09}")
        pipe = subprocess.PIPE
        reader = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=pipe, stderr=subprocess.STDOUT, encoding="utf-8", errors="replace")

        def pass_on() -> None:
            for text in reader.stdout or ():
                self._last[container.name] = (own := read_time(text)) or self._last[container.name]
                emit(Line(self._last[container.name], container.name, text.partition(" ")[2] if own else text))

        threading.Thread(target=pass_on, daemon=True).start()
        return reader

    def _read_kept(self, file: Path, name: str) -> Iterator[Line]:
        for text in self._read_end(file.parent, file.name):
            # A power cut leaves half a line.
            with suppress(ValueError, LookupError, TypeError):
                entry = json.loads(text)
                yield Line(read_time(entry["time"]), name, entry["log"])

    def _read_files(self) -> Iterator[Line]:
        """The servers write their own times, in three formats. So all new lines of a file get the file's time."""
        for service, system in self._stores:
            directory = Path(read_config(load_system(system), service).directory)
            for file in sorted((*directory.glob("*.log"), *directory.glob("*/*.log"))):
                is_new = file not in self._sizes
                lines = self._read_end(directory, str(file.relative_to(directory)))
                if is_new:
                    lines = lines[max(0, len(lines) - self._tail) :]
                with suppress(FileNotFoundError):
                    time = file.lstat().st_mtime_ns
                    yield from (Line(time, f"{service.name}/{file.name}", text) for text in lines)

    def _read_end(self, root: Path, name: str) -> list[str]:
        """Return the whole lines that a file has gained. A container may have put a link in its place."""
        with suppress(OSError), open_entry(root, name) as descriptor:
            size = os.fstat(descriptor).st_size
            known = self._sizes.get(root / name)
            start = max(0, size - LINE_BYTES * self._tail) if known is None else known if known <= size else 0
            *lines, rest = os.pread(descriptor, size - start, start).split(b"\n")
            self._sizes[root / name] = size - len(rest)
            return [line.decode(errors="replace") for line in lines[int(known is None and start > 0) :]]
        return []
