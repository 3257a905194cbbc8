"""A small web service, as a program: ``python -m osvc_ha.lab.http_server ADDRESS PORT JOURNAL``.

It adds the path of each POST to the journal before it answers.
"""

from __future__ import annotations

import sys
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any


class Handler(BaseHTTPRequestHandler):
    """One connection, which is kept open."""

    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        """Keep it, then acknowledge it."""
        with open(sys.argv[3], "a", encoding="utf-8") as journal:
            journal.write(f"{self.path}\n")
        self.send_response(204)
        self.end_headers()

    def log_message(self, *words: Any) -> None:
        """The journal is the log."""


class Server(ThreadingTCPServer):
    """Serves the demo's page. Not HTTPServer, which asks DNS for its own name before it listens."""

    allow_reuse_address = daemon_threads = True
    request_queue_size = 512


if __name__ == "__main__":
    Server((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
