"""What both containers do: answer HTTP, and tell the witness outside of the nodes that they run."""

import contextlib
import os
import socket
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

WITNESS = ("10.78.0.254", 7000)
BEAT_SECONDS = 0.2


def send_beats(name):
    """Send the container's name, an id of this run, and the time. All nodes have the clock of the one machine."""
    run = os.urandom(4).hex()
    with socket.socket(type=socket.SOCK_DGRAM) as link:
        while True:
            with contextlib.suppress(OSError):
                link.sendto(f"{name} {run} {time.monotonic()}".encode(), WITNESS)
            time.sleep(BEAT_SECONDS)


def serve(name, answer):
    """Answer each GET with the bytes of ``answer(path)``, or with the OSError that it raises."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            try:
                body = answer(self.path)
                code = 200
            except OSError as error:
                body = f"{name}: {error}".encode()
                code = 503
            with contextlib.suppress(ConnectionError):
                self.send_response_only(code)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

    threading.Thread(target=send_beats, args=(name,), daemon=True).start()
    ThreadingHTTPServer(("", 80), Handler).serve_forever()
