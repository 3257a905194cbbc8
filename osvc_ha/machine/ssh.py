"""The command lines by which root reaches another node. They are for streams; peers.py asks a question."""

from __future__ import annotations

import os
import pwd
import shlex
from collections.abc import Sequence

from osvc_ha.planner.errors import ConfigError

OPTIONS = ("-o", "BatchMode=yes", "-o", "ConnectTimeout=5", "-o", "ServerAliveInterval=5")
# `om cluster ssh trust` of agent 3 makes the first. A key that is named replaces ssh's usual ones, so these are named too.
KEYS = ("opensvc", "id_ed25519", "id_ecdsa", "id_rsa")
# The exit code of ssh itself.
SSH_FAILED = 255
# Several hosts are asked at once, so ssh may ask nothing. What a person's config adds for a shell would get in a command's way.
LOGIN_OPTIONS = ("BatchMode=yes", "ConnectTimeout=10", "ServerAliveInterval=5", "RemoteCommand=none", "ClearAllForwardings=yes")


def find_key_options() -> tuple[str, ...]:
    """Return the options without which ssh would not use the agent's key."""
    # As ssh itself does. A sender or a hook has another $HOME, or none.
    home = pwd.getpwuid(os.geteuid()).pw_dir
    files = [file for name in KEYS if os.path.exists(file := f"{home}/.ssh/{name}")]
    return tuple(word for file in files for word in ("-i", file)) if files and files[0].endswith(KEYS[0]) else ()


def ssh_to(node: str, *options: str) -> tuple[str, ...]:
    """Return the words before a remote command. ssh asks no question."""
    return ("ssh", *OPTIONS, *find_key_options(), *options, node)


def spell_command(node: str, argv: Sequence[str], *options: str) -> list[str]:
    """Return the command line that runs a program on another node. Each word arrives as it is."""
    return [*ssh_to(node, *options), shlex.join(argv)]


def spell_hop(node: str, argv: Sequence[str]) -> list[str]:
    """Return the command line by which one node runs a program on another one, for a caller that is neither."""
    keys = (word for name in KEYS for word in ("-i", f"/root/.ssh/{name}"))
    return ["ssh", *OPTIONS, *keys, node, shlex.join(argv)]


def spell_login(destination: str, argv: Sequence[str], *options: str) -> list[str]:
    """Return the command line that runs a program on a node from a person's own machine, with the keys of that person's config."""
    fixed = (word for option in LOGIN_OPTIONS for word in ("-o", option))
    return ["ssh", *fixed, *options, "--", destination, shlex.join(argv)]


def spell_remote_shell() -> str:
    """Return the line for a program that adds the node and the command itself, as rsync does."""
    return shlex.join(("ssh", *OPTIONS, *find_key_options()))


def spell_sftp_command(server: str, port: str | None) -> str:
    """Return the line that connects its standard streams to a server's SFTP."""
    options = ("-p", port) if port else ()
    return shlex.join((*ssh_to(server, *options), "-s", "sftp"))


def spell_via(via: str, node: str, words: Sequence[str]) -> list[str]:
    """Return the command line that runs osvc-ha on a node by the command of the option --via."""
    route = split_via(via)
    if "ssh" in map(os.path.basename, route):
        words = [shlex.quote(word) for word in words]
    return [*(word.replace("{node}", node) for word in route), *words]


def split_via(via: str) -> list[str]:
    """Return the words of the option --via. ConfigError if a shell would not take them."""
    try:
        return shlex.split(via)
    except ValueError as error:
        raise ConfigError(f"--via {via}: {error}; quote it as in a shell") from error
