"""Reads the cluster on a node for the tests' polls, through one process that stays there.

A new `osvc-ha snapshot` for each poll would take a third of a second of CPU from the agents that the test waits for.
"""

from __future__ import annotations

import contextlib
import json
import select
import subprocess
import threading
from typing import Any

from tests.support.nodes.namespaces import Machines

# Each reading is a child, so that none remembers anything of an earlier one.
PROGRAM = """
import json, os, sys
from osvc_ha.agents.feed import Feed
from osvc_ha.cluster.snapshot import snapshot_of
from osvc_ha.host import Host
from osvc_ha.agents.sources.cluster import Source

def give_up(feed, error):
    raise error

# `om` would take a second of CPU for each poll of a daemon that starts.
assert Feed._otherwise
Feed._otherwise = give_up

while sys.stdin.readline():
    if os.fork() == 0:
        try:
            cluster = Source(None, "", Host()).read()
            print(json.dumps(snapshot_of(cluster, cluster.containers), sort_keys=True), flush=True)
        except Exception as error:
            print(json.dumps({"error": repr(error)}), flush=True)
        os._exit(0)
    os.wait()
"""
SECONDS = 120.0


class NodeReader:
    """The process ends with its node's power, and the next reading starts another. python: the node's, with osvc_ha."""

    def __init__(self, machines: Machines, name: str, python: str) -> None:
        self._machines, self._name, self._python = machines, name, python
        self._process: subprocess.Popen[bytes] | None = None
        self._lock = threading.Lock()

    def read_snapshot(self) -> dict[str, Any]:
        """The snapshot without the audit's part; an AssertionError when the agent does not answer."""
        with self._lock:
            if self._process is None or self._process.poll() is not None:
                self.close()
                self._process = self._machines.open_pipes(self._name, [self._python, "-c", PROGRAM])
            line = b""
            try:
                with contextlib.suppress(BrokenPipeError):
                    self._process.stdin.write(b"\n")
                    self._process.stdin.flush()
                if select.select([self._process.stdout], [], [], SECONDS)[0]:
                    line = self._process.stdout.readline()
            finally:
                # A late answer must not pass for that of the next reading.
                if not line.endswith(b"\n"):
                    self.close()
        assert line.endswith(b"\n"), f"{self._name}: the reader of the cluster does not answer"
        document: dict[str, Any] = json.loads(line)
        assert "error" not in document, f"{self._name}: {document['error']}"
        return document

    def close(self) -> None:
        """The process ends when its input does."""
        process, self._process = self._process, None
        if process:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.communicate(timeout=5)
