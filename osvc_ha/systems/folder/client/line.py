"""One connection to a node for all folders. A process at each end for each folder would cost 40 MB."""

from __future__ import annotations

import json
import threading
from collections.abc import Mapping
from contextlib import suppress
from itertools import count
from queue import Empty, SimpleQueue
from typing import Any

from osvc_ha.host import Host
from osvc_ha.systems.folder.client.link import Link, is_answer
from osvc_ha.systems.folder.config import Config


class Line(Link):
    """Lets many threads ask at once. It compresses, because the pages of a database shrink to a fraction."""

    def __init__(self, node: str, config: Config, host: Host) -> None:
        super().__init__(node, config, host, "-C")
        self._numbers = count()
        self._writing = threading.Lock()
        self._changing = threading.Lock()
        self._waiting: dict[int, SimpleQueue[bytes]] = {}
        # What was read in place of an answer, once the connection has ended.
        self.last_words: bytes | None = None
        threading.Thread(target=self._read_answers, daemon=True).start()

    def _read_answers(self) -> None:
        assert self._ssh.stdout
        while is_answer(line := self._ssh.stdout.readline()):
            if (number := json.loads(line).get("id")) is None:
                line = b"its osvc_ha does not know this method; upgrade it"
                break
            with suppress(KeyError):
                self._waiting[number].put(line)
        with self._changing:
            self.last_words = line or super()._read_errors()
            for waiting in self._waiting.values():
                waiting.put(self.last_words)
        self.close()

    def _read_errors(self) -> bytes:
        return b""

    def _exchange(self, question: Mapping[str, Any], seconds: float) -> bytes | None:
        with self._changing:
            if self.last_words is not None:
                return self.last_words
            answer = self._waiting[number := next(self._numbers)] = SimpleQueue()
        try:
            # ValueError: the reader has closed the pipe.
            with self._writing, suppress(ValueError):
                self._write({**question, "id": number})
            return answer.get(timeout=seconds)
        except Empty:
            self._ssh.kill()
            return None
        finally:
            with self._changing:
                del self._waiting[number]


class Lines:
    """Has a line to each node."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._lines = dict[str, Line]()
        self._lock = threading.Lock()

    def open_line(self, node: str, config: Config) -> Line:
        """Return the line, or a new one if it has ended."""
        with self._lock:
            if node not in self._lines or self._lines[node].last_words is not None:
                self._lines[node] = Line(node, config, self._host)
            return self._lines[node]
