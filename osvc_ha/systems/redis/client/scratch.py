"""A redis-server that lives for one command, without a port."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import scratch
from osvc_ha.planner.errors import ObserveError
from osvc_ha.plugins.containers import run_scratch_server
from osvc_ha.systems.redis.config import Config

from .log import error_in

SOCKET = "socket"


def read_info(folder: Path, host: Host) -> str:
    """Return what the server in that folder says to INFO; "" while it does not answer."""
    with suppress(ObserveError):
        return host.exchange(str(folder / SOCKET), "INFO\r\nQUIT\r\n")
    return ""


@contextmanager
def run_server(config: Config, directives: Sequence[str], folder: Path, user: str, host: Host) -> Iterator[None]:
    """Run the service's program while the context lasts, which begins when the data is loaded. user: its account without an image."""
    host.replace(folder / "redis.conf", "\n".join((*directives, "port 0", f"unixsocket {SOCKET}", "")), 0o644)
    argv = config.redis_server, str(folder / "redis.conf")

    def has_loaded() -> bool:
        return "\nloading:0" in read_info(folder, host)

    if config.image:
        server = run_scratch_server(config, argv, folder, has_loaded, host, error_in)
    else:
        server = scratch.server(argv, folder, has_loaded, host, user, matters=error_in)
    with server:
        yield
