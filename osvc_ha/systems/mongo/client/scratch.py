"""A mongod that lives for one command, in no replica set and without a port or a login."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import scratch
from osvc_ha.planner.errors import ApplyError
from osvc_ha.plugins.containers import run_scratch_server
from osvc_ha.systems.mongo.config import Config

from .link import Peer, Session, Trouble, session
from .process import error_in


@contextmanager
def run_server(config: Config, folder: Path, data: Path, options: Sequence[str], host: Host) -> Iterator[Peer]:
    """Run the service's program while the context lasts, and yield its socket. Only that folder keeps other accounts from the socket."""
    peer = Peer(str(folder / "mongod.sock"), 0)

    def answers() -> bool:
        with suppress(Trouble), session(peer) as talk:
            return bool(talk.hello())
        return False

    where = f"--dbpath={data}", f"--bind_ip={peer}", "--nounixsocket", "--filePermissions=0777"
    argv = (config.mongod, *where, "--wiredTigerCacheSizeGB=0.5", "--setParameter=ttlMonitorEnabled=false", *options)
    if config.image:
        server = run_scratch_server(config, argv, folder, answers, host, error_in, *{data} - {folder})
    else:
        server = scratch.server(
            argv, folder, answers, host, scratch.lend_folder(folder, config.user, config.launch, host), matters=error_in
        )
    with server:
        yield peer


@contextmanager
def open_data(config: Config, data: Path, storage: str, host: Host, *options: str) -> Iterator[Session]:
    """Yield a session on a copy of a server's data. storage: that section of its settings as JSON, on which the layout depends."""
    with scratch.folder(host) as folder:
        host.replace(folder / "mongod.conf", f'{{"storage": {storage}}}\n', 0o644)
        server = run_server(config, folder, data, (f"--config={folder}/mongod.conf", *options), host)
        try:
            with server as peer, session(peer, scratch.SECONDS) as talk:
                yield talk
        except Trouble as trouble:
            raise ApplyError(f"the image does not open the copy: {trouble.words}") from trouble
