"""Functions that test nodes ask each other. A node has this file as osvc_ha/asked.py, because it answers for no other package."""

from __future__ import annotations

import os
import subprocess
import time
from pathlib import Path
from typing import NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine import output
from osvc_ha.machine.dialogues import await_word, send_note
from osvc_ha.machine.peers import MARK, answerable
from osvc_ha.planner import errors


class Parcel(NamedTuple):
    text: str
    file: Path
    sizes: dict[int, float | None]


class Special(errors.UnsafePlan):
    def __init__(self, message: str, number: int) -> None:
        super().__init__(message)
        self.number = number


@answerable
def echo(host: Host, parcel: Parcel, times: int = 1) -> list[Parcel]:
    print("a line without an end", end="", flush=True)
    return [parcel] * times


@answerable
def name_node(host: Host) -> str:
    return os.uname().nodename


@answerable
def name_process(host: Host) -> int:
    return os.getpid()


@answerable
def list_variables(host: Host) -> list[str]:
    return sorted(os.environ)


@answerable
def fail(host: Host, kind: str) -> None:
    if kind == "Special":
        raise Special("no; do this", 1)
    if kind == "OSError":
        os.listdir("/missing")
    raise getattr(errors, kind, ZeroDivisionError)("no; do this")


@answerable
def keep_secret(host: Host, secret: str) -> str:
    """Returns the secret, and the command lines of all processes."""
    output.note(secret)
    return secret + subprocess.run(["ps", "-eww", "-o", "args"], capture_output=True, text=True, check=True).stdout


@answerable
def linger(host: Host, seconds: float) -> None:
    time.sleep(seconds)


@answerable
def die_half_way(host: Host, secret: str) -> None:
    os.write(1, f'\n{MARK}{{"secrets": ["{secret}'.encode())
    os._exit(1)


@answerable
def count_words(host: Host, undone: Path) -> int:
    """Sends the number of words so far, until the word `end`."""
    count = 0
    try:
        send_note(count)
        while (word := await_word(30)) not in ("end", None):
            if word == "fail":
                raise errors.UnsafePlan("no")
            count += 1
            send_note(count)
    finally:
        undone.touch()
    return count


def unmarked(host: Host) -> None:
    Path("/run/called").touch()
