"""The accounts of this machine that servers run as."""

from __future__ import annotations

import os
import pwd
from pathlib import Path
from typing import Any

from osvc_ha.machine.durable import sync_folder
from osvc_ha.planner.errors import ApplyError

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def account(user: str) -> pwd.struct_passwd:
    """Return the account of that name. A number is a uid and a gid that need no account. ApplyError when there is none."""
    if user.isdecimal():
        return pwd.struct_passwd((user, "x", int(user), int(user), "", "/", "/bin/false"))
    try:
        return pwd.getpwnam(user)
    except KeyError:
        raise ApplyError(f"there is no account {user}; create it, with the same uid on every node") from None


def as_user(user: str) -> dict[str, Any]:
    """Return what subprocess.Popen takes to run a program as that account; nothing when we are it already."""
    found = account(user)
    if found.pw_uid == os.geteuid():
        return {}
    return {"user": found.pw_uid, "group": found.pw_gid, "extra_groups": os.getgrouplist(user, found.pw_gid)}


def run_as(user: str) -> tuple[str, ...]:
    """Return what goes in front of a command. Its directory is one that the account may enter, or PostgreSQL would not find itself."""
    moved = ("/usr/bin/env", "-C", "/")
    if os.geteuid() != 0 or not user:
        return moved
    groups = "--clear-groups" if user.isdecimal() else "--init-groups"
    return (*moved, "setpriv", f"--reuid={user}", f"--regid={account(user).pw_gid}", groups, "--")


def plain_environment(user: str) -> dict[str, str]:
    """Return the environment for a server that takes settings from variables: none of the agent's or of an operator's shell."""
    return {"PATH": PATH, "LC_ALL": "C.UTF-8", "HOME": "/", "USER": user}


def english_environment(user: str) -> dict[str, str]:
    """Return the environment for a server whose messages are read. LANGUAGE also overrules PostgreSQL's own lc_messages."""
    return {**plain_environment(user), "LANGUAGE": "C"}


def give(path: str, user: str) -> None:
    """Make the account the owner of a file or directory. ApplyError when it cannot be."""
    found = account(user)
    try:
        os.chown(path, found.pw_uid, found.pw_gid, follow_symlinks=False)
    except OSError as error:
        raise ApplyError(f"{path}: cannot be given to {user}: {error.strerror}") from error


def own_folder(path: Path, user: str, mode: int = 0o700) -> None:
    """Make a directory of this account; "" is ours. Everybody may pass the directories above that are made for it."""
    try:
        for folder in (*reversed(path.parents), path):
            if not folder.is_dir():
                folder.mkdir(exist_ok=True)
                # Whatever the agent's umask is.
                folder.chmod(mode if folder == path else 0o755)
                sync_folder(folder.parent)
    except OSError as error:
        raise ApplyError(f"{path}: cannot be made: {error.strerror}") from error
    if user:
        give(str(path), user)
