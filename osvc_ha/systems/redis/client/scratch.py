"""A redis-server that lives for one command, without a port."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import scratch
from osvc_ha.planner.errors import ObserveError
from osvc_ha.plugins.containers import run_scratch_server
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.state.firstconfig import quoted

from .log import error_in

SOCKET = "socket"


def read_info(folder: Path, host: Host) -> str:
    """Return what the server in that folder says to INFO; "" while it does not answer."""
    with suppress(ObserveError):
        return host.exchange(str(folder / SOCKET), "INFO\r\nQUIT\r\n")
    return ""


def count_keys(folder: Path, host: Host) -> str:
    """Return what the server in that folder holds, such as "120 keys"."""
    return f"{sum(map(int, re.findall(r':keys=([0-9]+)', read_info(folder, host))))} keys"


@contextmanager
def run_server(config: Config, directives: Sequence[str], folder: Path, user: str, host: Host, *folders: Path) -> Iterator[None]:
    """Run the service's program while the context lasts, which begins when the data is loaded.

    user: its account without an image. folders: what it may write in an image, beside its own.
    """
    # A relative name fits however long the folder's is, but counts from `dir`, which may be another folder.
    socket = quoted(str(folder / SOCKET)) if folders else SOCKET
    host.replace(folder / "redis.conf", "\n".join((*directives, "port 0", f"unixsocket {socket}", "")), 0o644)
    argv = config.redis_server, str(folder / "redis.conf")

    def has_loaded() -> bool:
        return "\nloading:0" in read_info(folder, host)

    if config.image:
        server = run_scratch_server(config, argv, folder, has_loaded, host, error_in, *folders)
    else:
        server = scratch.server(argv, folder, has_loaded, host, user, matters=error_in)
    with server:
        yield
