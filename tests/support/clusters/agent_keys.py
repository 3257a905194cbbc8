"""The one part of an agent that a store's backup needs, for labs whose cluster is a snapshot: the keys of its sec objects."""

import json
import socketserver
import subprocess
import tempfile
import threading
from contextlib import contextmanager
from pathlib import Path

from osvc_ha.plugins.backups.password import KEPT_AT


class Keys(socketserver.UnixStreamServer):
    """Answers as agent 2.1 does. kept: (object, key) -> value. Each object exists, so nobody needs `om`."""

    def __init__(self, root):
        Path(root, "var/lsnr").mkdir(parents=True)
        super().__init__(f"{root}/var/lsnr/lsnr.sock", Question)
        self.secret = "of-the-cluster"
        self.kept = {}

    def answer(self, asked):
        options = asked["options"]
        if asked["action"] != "key":
            return {"cluster": {"secret": self.secret}}
        place = options["path"], options["key"]
        if asked["method"] == "POST":
            self.kept[place] = options["data"]
        return {"status": 0, "data": self.kept[place]} if place in self.kept else {"status": 1, "error": "no such key"}

    def run_restic(self, repository, *words):
        """Return the output of restic itself, with the stored password."""
        variables = {"RESTIC_PASSWORD": self.kept[KEPT_AT, "password"], "PATH": "/usr/local/bin:/usr/bin"}
        return subprocess.run(["restic", "--no-cache", "-r", repository, *words], env=variables, check=True, capture_output=True).stdout

    def read_backup(self, backup):
        """Return the content of a path that `osvc-ha backup` has named."""
        path = Path(backup)
        return self.run_restic(path.parent, "dump", f"--path=/{path.name}", "latest", path.name)


class Question(socketserver.BaseRequestHandler):
    def handle(self):
        text = b""
        while not text.endswith(b"\0") and (more := self.request.recv(65536)):
            text += more
        if text:
            self.request.sendall(json.dumps(self.server.answer(json.loads(text[:-1]))).encode() + b"\0")


@contextmanager
def serve_keys(monkeypatch):
    """Yield the agent that each command of this test finds."""
    with tempfile.TemporaryDirectory() as root, Keys(root) as keys:
        monkeypatch.setenv("OSVC_ROOT_PATH", root)
        threading.Thread(target=keys.serve_forever, args=(0.05,)).start()
        try:
            yield keys
        finally:
            keys.shutdown()
