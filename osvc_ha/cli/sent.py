"""osvc-ha sent: the node's side of --host, for a command that brings a parcel. Only osvc_ha on another machine calls this."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from osvc_ha import PROGRAM
from osvc_ha.cli import remote_words
from osvc_ha.host import Host
from osvc_ha.machine import parcels, peers
from osvc_ha.planner.errors import ConfigError, NotConverged
lazy from osvc_ha.project import landing, sent_images

COMMAND = "sent"
UNPACK = "unpack"
RUN = "run"
# The folder of a parcel in which a project's directory is.
PROJECT = "project"
# A shell's exit code for a program that a signal has ended, without that signal's number.
SIGNALLED = 128


def serve_sender(words: Sequence[str]) -> int:
    """Unpack the parcel on the standard input, or run a command with a parcel. Returns the exit code."""
    host = Host()
    if list(words[1:]) == [UNPACK]:
        peers.send_answer(peers.Answer([], parcels.unpack_parcel(sys.stdin.buffer, host)))
        return 0
    if len(words) < 4 or words[1] != RUN:
        raise ConfigError(f"{' '.join(words[:2])}: is only for --host of another machine; give both the same release of osvc_ha")
    with parcels.opening_parcel(Path(words[2]), host) as slip:
        earlier = sent_images.name_images(slip.images, host) if slip.images else {}
        command = list(words[3:])
        if remote_words.is_import(command):
            command += _enter_project(Path(words[2], PROJECT), remote_words.is_confirmed(command), host)
        code = _run_to_end([PROGRAM, *command], {**host.environ, **slip.variables})
        # Otherwise the next start of a container would take an image that the update has refused.
        if earlier and code > 0 and code != NotConverged.exit_code:
            sent_images.restore_names(earlier, host)
    return code if code >= 0 else SIGNALLED - code


def _enter_project(folder: Path, is_confirmed: bool, host: Host) -> list[str]:
    """Go to the directory of a project that is to be imported, and return further options. A preview leaves nothing on the node."""
    [sent] = folder.iterdir()
    os.chdir(landing.land_project(sent, host) if is_confirmed else sent)
    return [] if is_confirmed else ["--dry-run"]


def _run_to_end(argv: Sequence[str], variables: dict[str, str]) -> int:
    """Wait for a command through every signal, because it needs its files while it undoes its work."""
    # A terminal sends these to the command itself.
    for number in (signal.SIGINT, signal.SIGQUIT):
        signal.signal(number, lambda *_: None)
    with subprocess.Popen(argv, env=variables) as child:
        for number in (signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, lambda came, _: child.send_signal(came))
        return child.wait()
