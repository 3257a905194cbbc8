"""The version of a source tree, from its commit. A build writes the result into the package, so an installed package never runs this.

    0.2.20261226173940+gd596bbc      the commit's time in UTC, and its id
    0.2.20261226173940.3+g1a2b3c4    the third commit after that one without a later time: a rebase, or a clock that is behind
    0.2.0+unknown.5f0c2e7a           a tree without a commit, and a digest of its files

The time comes first because a shallow clone and an archive have it too. They have neither tags nor the number of commits.
"""

from __future__ import annotations

import os
import time
from functools import lru_cache
from pathlib import Path

from osvc_ha import ARCHIVED

SERIES = "0.2"
UNKNOWN = f"{SERIES}.0+unknown"
TREE = Path(__file__).resolve().parent.parent
SHIPPED = ("osvc_ha", "hooks", "service_templates")
GIT_SECONDS = 20.0
# (commit time, how many commits have followed without a later time)
Rank = tuple[int, int]


@lru_cache(maxsize=1)
def of_source() -> str:
    """Return the version of the tree that this file is in. Raises nothing."""
    found = _archived() or _checked_out()
    if found is None:
        return f"{UNKNOWN}.{_digest()}"
    (seconds, later), commit = found
    return f"{SERIES}.{time.strftime('%Y%m%d%H%M%S', time.gmtime(seconds))}{f'.{later}' if later else ''}+g{commit[:7]}"


def of_build() -> str:
    """Return the same, with a digest of the files if they have uncommitted changes.

    pip skips a wheel whose version is already installed.
    """
    modified = _archived() is None and _git("status", "--porcelain", "--", *SHIPPED) and not of_source().startswith(UNKNOWN)
    return f"{of_source()}.modified.{_digest()}" if modified else of_source()


def _archived() -> tuple[Rank, str] | None:
    seconds, _, commit = ARCHIVED.partition(" ")
    return ((int(seconds), 0), commit) if seconds.isdecimal() else None


def _checked_out() -> tuple[Rank, str] | None:
    """HEAD's rank and id. Each commit ranks above its parents, whatever their times are."""
    ranks: dict[str, Rank] = {}
    found = None
    for line in _git("rev-list", "--timestamp", "--parents", "--topo-order", "--reverse", "HEAD", "--").splitlines():
        seconds, commit, *parents = line.split()
        ranks[commit] = max([(int(seconds), 0), *((ranks[parent][0], ranks[parent][1] + 1) for parent in parents if parent in ranks)])
        found = ranks[commit], commit
    return found


def _git(*words: str) -> str:
    """Git's answer about this tree's own repository; "" without such a repository, and without git.

    The repository is named, so git does not search above the tree, and also reads a clone of another user.
    Whoever runs this file already trusts that clone.
    """
    if not os.path.exists(TREE / ".git") or b"\nname = osvc-ha\n" not in _content(TREE / "setup.cfg").replace(b"\r", b""):
        return ""
    import subprocess

    # A git hook passes on variables that name its own repository and index.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
    argv = ["git", "--git-dir=.git", "--work-tree=.", "--no-optional-locks", "-c", "core.fsmonitor=", *words]
    try:
        done = subprocess.run(argv, cwd=TREE, env=environment, stdin=subprocess.DEVNULL, capture_output=True, timeout=GIT_SECONDS)
    except OSError, subprocess.TimeoutExpired:
        return ""
    return "" if done.returncode else done.stdout.decode(errors="replace")


def _digest() -> str:
    import hashlib

    digest = hashlib.sha256()
    for file in sorted(Path(folder, name) for part in SHIPPED for folder, _, names in os.walk(TREE / part) for name in names):
        if file.suffix != ".pyc" and file.parent.name != "__pycache__":
            digest.update(b"\0".join((os.fsencode(file.relative_to(TREE)), _content(file), b"")))
    # A version drops the leading zeros of a part that has only digits.
    short = digest.hexdigest()[:8]
    return str(int(short)) if short.isdecimal() else short


def _content(file: Path) -> bytes:
    try:
        return file.read_bytes()
    except OSError:
        return b""
