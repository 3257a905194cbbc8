"""One ssh connection to another node, for questions to its receiver and for the data."""

from __future__ import annotations

import json
import os
import select
import shlex
import signal
import subprocess
import tempfile
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from osvc_ha import PROGRAM
from osvc_ha.host import Completed, Host
from osvc_ha.machine import distance
from osvc_ha.machine.child import command
from osvc_ha.machine.confinement import SOURCE, TARGET, VANISHED, confine_folder
from osvc_ha.machine.ssh import ssh_to
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.folder.config import Config
from osvc_ha.systems.folder.state import Record, record_from

from .names import MOST_LEVELS
from .rsync_output import LIST_FORMAT, PARTIAL, find_failed, has_disk_failed, parse_names

# ssh notices a dead node by itself, and rsync a stalled transfer.
QUESTION_SECONDS = 60.0
STALLED_SECONDS = 600.0
LONGEST = 86400.0
# The round trips of ssh's login, and of a question or of rsync's greeting on an open connection.
LOGIN_TRIPS = 16
TRIPS = 6
RSYNC = ("-lptgoAXO", "--numeric-ids", "--force")
HIDE_DEEP = f"--filter=hide {'/*' * (MOST_LEVELS + 1)}"
WAKE_SECONDS = 1.0


def is_answer(line: bytes) -> bool:
    """Is this a whole line of the receiver, and not a message of ssh or of a shell?"""
    return line.startswith(b"{") and line.endswith(b"\n")


class Link:
    """Talks to the receiver on one node. Every call raises ApplyError, which names the node. options: of ssh."""

    def __init__(self, node: str, config: Config, host: Host, *options: str) -> None:
        self.node = node
        self.config = config
        self.host = host
        self._logged_in = False
        self._folder = tempfile.TemporaryDirectory(prefix="osvc_ha-")
        self._socket, self._errors, self._list = (Path(self._folder.name, name) for name in ("ssh", "errors", "list"))
        argv = [*ssh_to(node, "-M", "-S", str(self._socket), "-o", "ControlPersist=no", *options), PROGRAM, "receive"]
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
        return self.ask_about(self.config, word, seconds, **arguments)

    def ask_about(self, config: Config, word: str, seconds: float = QUESTION_SECONDS, **arguments: Any) -> Record:
        """Do the same for any folder."""
        seconds = distance.allow(seconds, TRIPS if self._logged_in else LOGIN_TRIPS, self.node)
        began = self.host.monotonic()
        if (line := self._exchange({"config": vars(config), "do": word, "with": arguments}, seconds)) is None:
            raise ApplyError(f"{self.node}: no answer within {seconds:.0f} s")
        if not is_answer(line):
            words = (line or self._read_errors()).decode(errors="replace").strip().rpartition("\n")[2]
            raise ApplyError(f"{self.node}: {words or 'the connection has ended'}")
        # The socket is ssh's, so the kernel cannot be asked. These questions cost the receiver next to nothing.
        if self._logged_in and word in ("show", "begin", "confirm", "note"):
            distance.note(self.node, self.host.monotonic() - began)
        self._logged_in = True
        answer = json.loads(line)
        if "error" in answer:
            raise ApplyError(f"{self.node}: {answer['error']}")
        return record_from(answer)

    def _exchange(self, question: Mapping[str, Any], seconds: float) -> bytes | None:
        """Return the next line; None if none comes in time."""
        assert self._ssh.stdout
        self._write(question)
        return self._ssh.stdout.readline() if select.select([self._ssh.stdout], [], [], seconds)[0] else None

    def _write(self, question: Mapping[str, Any]) -> None:
        assert self._ssh.stdin
        with suppress(BrokenPipeError):
            self._ssh.stdin.write(json.dumps(question).encode() + b"\n")
            self._ssh.stdin.flush()

    def _read_errors(self) -> bytes:
        return self._errors.read_bytes()

    @property
    def shell(self) -> tuple[str, ...]:
        """The words before a command that runs on the other node through this connection."""
        return ssh_to(self.node, "-S", str(self._socket))

    def differences(self) -> set[str]:
        """Return the entries in which the two copies differ."""
        # Without --ignore-errors, one entry that rsync cannot list would hide all deletions.
        options = ("--dry-run", "--recursive", "--delete", "--ignore-errors", "--modify-window=-1", HIDE_DEEP, LIST_FORMAT)
        return parse_names(self._rsync(self.config.data, self.config.data, *options).out)

    def send(self, root: Path, names: Collection[str], staged: Path) -> dict[str, str]:
        """Put entries beside the other node's copy, and map those that fail to the cause. Only blocks that differ from that copy travel."""
        if not names:
            return {}
        # rsync would take a name that begins with # for a comment.
        self._list.write_bytes(b"\0".join(os.fsencode(f"./{name}") for name in sorted(names)))
        listed = (f"--files-from={self._list}", "--from0", "--ignore-missing-args")
        done = self._rsync(root, staged, *listed, "--ignore-times", "--sparse", f"--copy-dest={self._locate_there(self.config.data)}")
        if done.code != PARTIAL:
            return {}
        if failed := find_failed(done.err, names):
            return failed
        raise self._describe_failure(root, done)

    def _locate_there(self, path: Path) -> Path:
        return TARGET / path.relative_to(self.config.directory)

    def _rsync(self, source: Path, target: Path, *options: str) -> Completed:
        shell = shlex.join(self.shell[:-1])
        rsync = self.config.rsync
        theirs = shlex.join((*confine_folder(TARGET, self.config.directory), rsync))
        connection = (f"--rsync-path={theirs}", f"--rsh={shell}", f"--timeout={distance.allow(STALLED_SECONDS, TRIPS, self.node):.0f}")
        ends = (f"{SOURCE}/", f"{self.node}:{self._locate_there(target)}/")
        done = self._run_waking([*confine_folder(SOURCE, source), rsync, *RSYNC, *options, *connection, *ends])
        if done.code not in (0, PARTIAL, VANISHED) or has_disk_failed(done.err):
            raise self._describe_failure(source, done)
        return done

    def _run_waking(self, argv: Sequence[str]) -> Completed:
        """Run rsync. It would wait for ever to open a pipe that has just replaced a file. SIGCHLD ends that wait, and does nothing else."""
        # In this locale rsync escapes every byte of a name that is not ASCII.
        with command(argv, {**os.environ, "LC_ALL": "C"}) as child:
            for _ in range(int(LONGEST / WAKE_SECONDS)):
                with suppress(subprocess.TimeoutExpired):
                    out, err = child.communicate(timeout=WAKE_SECONDS)
                    return Completed(child.returncode, out, err)
                child.send_signal(signal.SIGCHLD)
            raise ApplyError(f"{self.node}: rsync has not ended within {LONGEST:g} s")

    def _describe_failure(self, source: Path, done: Completed) -> ApplyError:
        words = " ".join(done.words.splitlines()[:2]).replace(SOURCE, str(source)).replace(TARGET, self.config.directory)
        return ApplyError(f"{self.node}: {words}")
