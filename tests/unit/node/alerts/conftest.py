"""A notification server on loopback."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from osvc_ha.node.alerts import stored


class Inbox(ThreadingHTTPServer):
    """Takes what Apprise's json:// posts, and pings. A path with "hang" gets no answer, and one with "refuse" HTTP 403."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.messages: list[dict[str, str]] = []
        self.pings: list[str] = []
        self.ended = threading.Event()

    def url(self, path: str = "t0ken-of-the-topic", scheme: str = "json") -> str:
        """A URL that leads here."""
        return f"{scheme}://127.0.0.1:{self.server_port}/{path}"


class Handler(BaseHTTPRequestHandler):
    """One request."""

    def do_POST(self) -> None:
        """Take a message."""
        self._answer(self.server.messages, json.loads(self.rfile.read(int(self.headers["Content-Length"]))))

    def do_GET(self) -> None:
        """Take a ping."""
        self._answer(self.server.pings, self.path)

    def log_message(self, *_: object) -> None:
        """Stay quiet."""

    def _answer(self, taken: list, what: object) -> None:
        if "hang" in self.path:
            self.server.ended.wait(60)
            return
        if "refuse" not in self.path:
            taken.append(what)
        self.send_response(403 if "refuse" in self.path else 200)
        self.send_header("Content-Length", "0")
        self.end_headers()


@pytest.fixture
def inbox(monkeypatch: pytest.MonkeyPatch) -> Iterator[Inbox]:
    """The server, which is reached without this machine's proxy."""
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    with Inbox() as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield server
        server.ended.set()
        server.shutdown()


@pytest.fixture(autouse=True)
def own_disk_ledger(tmp_path, monkeypatch: pytest.MonkeyPatch) -> None:
    """No test writes this machine's own file."""
    monkeypatch.setattr(stored, "DISK_LEDGER", tmp_path / "disks.json")
