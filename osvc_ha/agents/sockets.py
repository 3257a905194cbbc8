"""Finds the agent on this node and its socket."""

from __future__ import annotations

import os
import re
import socket
import stat
from pathlib import Path
from typing import NamedTuple

from osvc_ha.machine.whole_files import decoded
from osvc_ha.planner.errors import ConfigError, HaError, ObserveError

ROOTS = ("/var/lib/opensvc", "/usr/share/opensvc/var")
# In the order of 2.1's bin/om, which uses the first readable one.
DEFAULTS = ("/etc/defaults/opensvc", "/etc/default/opensvc", "/etc/sysconfig/opensvc", "/etc/conf.d/opensvc")
ROOT_PATH = re.compile(r"^[ \t]*(?:export[ \t]+)?OSVC_ROOT_PATH=(\"[^\"\n]*\"|'[^'\n]*'|[^\s;#]*)", re.MULTILINE)
CONNECT_SECONDS = 1.0
# For the cluster's status and configs. A daemon also answers the requests that have timed out, so retries would keep it overloaded.
READ_SECONDS = 15.0
ONLY_ROOT = "only root can use the agent; use sudo, or --snapshot FILE to read a snapshot"


class AgentSocket(NamedTuple):
    """The agent's socket. ``agent`` is "2.1" or "3"."""

    agent: str
    socket: Path


def find_agent() -> AgentSocket:
    """Return this node's agent. ConfigError without an agent, ObserveError when its daemon does not run.

    Agent 3 has precedence, because a replaced 2.1 leaves its socket behind. A killed agent 3 leaves its socket too. If both sockets exist,
    the one without a listener is ignored.
    """
    directory = _directory()
    http = directory / "http.sock"
    raw = directory / "lsnr.sock"
    if http.is_socket() and not (raw.is_socket() and not _listens(http)):
        return _allowed(AgentSocket("3", http))
    if raw.is_socket():
        return _allowed(AgentSocket("2.1", raw))
    raise ObserveError(f"{directory}: no socket; OpenSVC's daemon is not running: om daemon start")


def _allowed(agent_socket: AgentSocket) -> AgentSocket:
    if not os.access(agent_socket.socket, os.W_OK):
        raise ConfigError(f"{agent_socket.socket}: {ONLY_ROOT}")
    return agent_socket


def moved(agent_socket: AgentSocket) -> bool:
    """Has agent 3 replaced the 2.1 at this socket? Costs one stat, so it may be called often."""
    return agent_socket.agent == "2.1" and agent_socket.socket.with_name("http.sock").is_socket()


def is_time_out(error: HaError) -> bool:
    """Was the daemon too slow? It may still work on the request."""
    return isinstance(error.__cause__, socket.timeout)


def local_name() -> str:
    """Return this node's name in both agents: the host name in lower case, with its domain if it has one."""
    return socket.gethostname().lower()


def find_var_directory() -> Path:
    """Return the directory with the agent's state. ConfigError without an agent."""
    return _directory().parent


def _directory() -> Path:
    """Return the directory of the sockets. Agent 3 removes its sockets when it stops, 2.1 leaves them.

    OSVC_ROOT_PATH has precedence. On 2.1 it names the code's directory, and the sockets are below it only in a non-standard installation.
    """
    named = os.environ.get("OSVC_ROOT_PATH", "")
    reported = named or _in_defaults()
    roots = (*((reported + "/var",) if reported else ()), *(ROOTS if named in ("", "/usr/share/opensvc") else ()))
    found = next((path for path in (Path(root, "lsnr") for root in roots) if _is_there(path)), None)
    if found is None:
        missing = f"this node has no OpenSVC agent ({', '.join(dict.fromkeys(roots))}), or its daemon has never run: om daemon start"
        raise ConfigError(f"{missing}; use --snapshot FILE to read a snapshot")
    if not os.access(found, os.X_OK):
        raise ConfigError(f"{found}: {ONLY_ROOT}")
    return found


def _is_there(path: Path) -> bool:
    """Is it a directory? Yes, if its parent hides it from users other than root."""
    try:
        return stat.S_ISDIR(path.stat().st_mode)
    except PermissionError:
        return True
    except OSError:
        return False


def _in_defaults() -> str:
    """OSVC_ROOT_PATH from the agent's defaults file, which login shells do not export; "" if it is not set there.

    This runs at every look at the agent, so no shell is started. Values that need a shell are ignored.
    """
    for file in DEFAULTS:
        try:
            text = decoded(Path(file).read_bytes(), lossy=True)
        except OSError:
            continue
        values = [found[1].strip("\"'") for found in ROOT_PATH.finditer(text)]
        return values[-1] if values and values[-1].startswith("/") and "$" not in values[-1] else ""
    return ""


def _listens(path: Path) -> bool:
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.settimeout(CONNECT_SECONDS)
        try:
            probe.connect(str(path))
        except OSError:
            return False
    return True
