"""One ssh connection to another node, for questions to its receiver and for rsync."""

from __future__ import annotations

import json
import os
import re
import select
import shlex
import subprocess
import tempfile
from collections.abc import Collection
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any, Set

from osvc_ha import PROGRAM
from osvc_ha.host import Host
from osvc_ha.machine.ssh import ssh_to
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.folder.config import Config
from osvc_ha.systems.folder.state import Record, record_from

# ssh notices a dead node by itself, and rsync a stalled transfer.
QUESTION_SECONDS, LONGEST = 60.0, 86400.0
RSYNC = ("-lptgoAXO", "--numeric-ids", "--force", "--timeout=600")
VANISHED = 24


class Link:
    """Talks to the receiver on one node. Every call raises ApplyError, which names the node."""

    def __init__(self, node: str, config: Config, host: Host) -> None:
        self.node, self.config, self.host = node, config, host
        self._folder = tempfile.TemporaryDirectory(prefix="osvc_ha-")
        self._socket, self._errors, self._list = (Path(self._folder.name, name) for name in ("ssh", "errors", "list"))
        argv = [*ssh_to(node, "-M", "-S", str(self._socket), "-o", "ControlPersist=no"), PROGRAM, "receive"]
        try:
            with self._errors.open("wb") as errors:
                self._ssh = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors)
        except OSError as error:
            raise ApplyError(f"ssh: {error.strerror}; install openssh-client") from error

    def close(self) -> None:
        """End the connection."""
        self._ssh.kill()
        with suppress(OSError), self._ssh:
            self._folder.cleanup()

    def ask(self, word: str, seconds: float = QUESTION_SECONDS, **arguments: Any) -> Record:
        """Call a method of the receiver, and return that node's record afterwards."""
        assert self._ssh.stdin and self._ssh.stdout
        with suppress(BrokenPipeError):
            self._ssh.stdin.write(json.dumps({"config": asdict(self.config), "do": word, "with": arguments}).encode() + b"\n")
            self._ssh.stdin.flush()
        if not select.select([self._ssh.stdout], [], [], seconds)[0]:
            raise ApplyError(f"{self.node}: no answer within {seconds:g} s")
        line = self._ssh.stdout.readline()
        if not line.startswith(b"{") or not line.endswith(b"\n"):
            words = (line or self._errors.read_bytes()).decode(errors="replace").strip().rpartition("\n")[2]
            raise ApplyError(f"{self.node}: {words or 'the connection has ended'}")
        answer = json.loads(line)
        if "error" in answer:
            raise ApplyError(f"{self.node}: {answer['error']}")
        return record_from(answer)

    def differences(self) -> Set[str]:
        """Return the entries in which the two copies differ."""
        data = self.config.data
        listed = self._rsync(data, data, "--dry-run", "--recursive", "--delete", "--modify-window=-1", "--out-format=/%i/%n")
        names = (line.split(b"/", 2)[2].rstrip(b"/") for line in listed.encode().split(b"\n") if line.startswith(b"/"))
        return {os.fsdecode(re.sub(rb"\\#([0-7]{3})", lambda code: bytes([int(code[1], 8)]), name)) for name in names} - {"."}

    def send(self, root: Path, names: Collection[str], staged: Path) -> None:
        """Put entries beside the other node's copy. Only the blocks that differ from that copy travel."""
        if names:
            # rsync would take a name that begins with # for a comment.
            self._list.write_bytes(b"\0".join(os.fsencode(f"./{name}") for name in sorted(names)))
            listed = (f"--files-from={self._list}", "--from0", "--ignore-missing-args")
            self._rsync(root, staged, *listed, "--ignore-times", "--sparse", f"--copy-dest={self.config.data}")

    def _rsync(self, source: Path, target: Path, *options: str) -> str:
        shell, rsync = shlex.join(ssh_to(self.node, "-S", str(self._socket))[:-1]), self.config.rsync
        argv = [rsync, *RSYNC, *options, f"--rsync-path={rsync}", f"--rsh={shell}", f"{source}/", f"{self.node}:{target}/"]
        # In this locale rsync escapes every byte of a name that is not ASCII.
        done = self.host.run(argv, LONGEST, env={**os.environ, "LC_ALL": "C"})
        if done.code not in (0, VANISHED):
            raise ApplyError(f"{self.node}: {' '.join(done.words.splitlines()[:2])}")
        return done.out
