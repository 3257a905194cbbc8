"""A program that hangs before it does anything, as if it waited for a disk that does not answer."""

from __future__ import annotations

import contextlib
import shlex
import shutil
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from pathlib import Path

from osvc_ha.lab.conformance.subject import Keywords, Place

# With an option such as --version the program must still answer: only a start has to hang.
SCRIPT = """#!/bin/sh
case " $* " in
{questions}) ;;
*) kill -STOP $$ ;;
esac
exec {program} "$@"
"""


def write_held_program(folder: Path, program: str, *questions: str) -> str:
    """Write a program to ``folder`` that stops itself (SIGSTOP) before it runs ``program``. questions: options that skip the stop."""
    script = folder / Path(program).name
    folder.mkdir(exist_ok=True)
    passing = "|".join(f'*" {word} "*' for word in ("--version", *questions))
    script.write_text(SCRIPT.format(questions=passing, program=shlex.quote(shutil.which(program) or program)), encoding="utf-8")
    script.chmod(0o755)
    return str(script)


def unready(keyword: str, usual: str = "", *questions: str, **more: str) -> Callable[[Place, Keywords], AbstractContextManager[Keywords]]:
    """Return a ``Subject.unready`` in which this keyword's program, by default ``usual``, hangs. more: further keywords of that start."""

    @contextlib.contextmanager
    def hang(place: Place, keywords: Keywords) -> Iterator[Keywords]:
        yield {keyword: write_held_program(place.home / "held", keywords.get(keyword, usual), *questions), **more}

    return hang
