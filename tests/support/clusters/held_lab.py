"""Drives the lab of `make lab` from another process, through its programs `on` and `lab`."""

from __future__ import annotations

import ast
import ctypes
import os
import subprocess
import sys
import time
from pathlib import Path

from tests.support.nodes.namespaces import CLONE_NEWNET

TREE = Path(__file__).resolve().parents[3]
NODES = ("n1", "n2", "n3")
OUTSIDE = "outside"
# The first start builds the nodes' image.
START_SECONDS = 3600
ORDER_SECONDS = 400


class LabError(Exception):
    """The lab has not done what it was told."""


class HeldLab:
    def __init__(self, directory: Path) -> None:
        self.directory = directory.resolve()

    def is_held(self) -> bool:
        return (self.directory / "ready").exists()

    def start(self, *options: str) -> None:
        """Start the lab in a process that outlives this one. options: those of held.py."""
        self.directory.mkdir(parents=True, exist_ok=True)
        log = self.directory / "lab.log"
        argv = [sys.executable, "-m", "tests.support.clusters.held", str(self.directory), *options]
        with log.open("w") as output:
            holder = subprocess.Popen(argv, cwd=TREE, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
        give_up = time.monotonic() + START_SECONDS
        try:
            while not self.is_held():
                if holder.poll() is not None or time.monotonic() > give_up:
                    raise LabError(f"the lab has not started: {log.read_text()[-2000:]}")
                time.sleep(1)
        except BaseException:
            holder.terminate()
            raise

    def run(self, node: str, line: str, seconds: float = 60, given: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        """Run a shell line on a node, or OUTSIDE. After its time it ends with the code 137."""
        argv = ["timeout", "--signal=KILL", str(seconds), str(self.directory / "on"), node, line]
        return subprocess.run(argv, input=given, capture_output=True, check=False)

    def shell(self, node: str, line: str, seconds: float = 60, given: bytes = b"") -> str:
        """Return the output of a shell line that has to succeed."""
        done = self.run(node, line, seconds, given)
        if done.returncode:
            raise LabError(f"{node}: `{line}` ended with {done.returncode}: {(done.stdout + done.stderr).decode()[-2000:]}")
        return done.stdout.decode()

    def order(self, *words: str):
        """Return the result of an order to `lab`."""
        done = subprocess.run([self.directory / "lab", *words], capture_output=True, text=True, timeout=ORDER_SECONDS, check=False)
        if done.returncode:
            raise LabError(f"`lab {' '.join(words)}`: {done.stderr}")
        return ast.literal_eval(done.stdout or "None")

    def join_outside(self) -> None:
        """Move this thread, and the threads that it starts, into the network between the nodes."""
        argv = [self.directory / "on", OUTSIDE, "echo; read"]
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as visitor:
            visitor.stdout.readline()
            with open(f"/proc/{visitor.pid}/ns/net") as network:
                if ctypes.CDLL(None, use_errno=True).setns(network.fileno(), CLONE_NEWNET):
                    raise LabError(f"cannot join the lab's network: {os.strerror(ctypes.get_errno())}")
