"""Asks Ceph and Gluster about a volume."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.secret_files import read_secret
from osvc_ha.planner.errors import HaError, ObserveError
from osvc_ha.systems.volumes.config import Config, Kind
from osvc_ha.systems.volumes.state import CephFs, Volume
from osvc_ha.systems.volumes.state.servers import parse_count, parse_fs_status, parse_heal, parse_info, parse_split, parse_up

# Asks Ceph about the filesystem, by the mgr's `ceph fs status`.


def ask_ceph(config: Config, host: Host) -> tuple[CephFs | None, str]:
    """Return the filesystem, or why it could not be asked."""
    argv = ["ceph", "--id", config.ceph_user, "-c", config.ceph_conf, "--connect-timeout", str(config.health_seconds)]
    argv += ["-m", config.monitors] if config.monitors else []
    try:
        if config.key_file:
            read_secret("key_file", Path(config.key_file), host, "it should hold the key")
            argv += ["--keyfile" if config.kind is Kind.CEPH else "--keyring", config.key_file]
        filesystem = [config.ceph_filesystem] if config.ceph_filesystem else []
        done = host.run([*argv, "fs", "status", *filesystem, "--format", "json"], seconds=float(config.health_seconds))
        if done.code:
            return None, f"ceph fs status: {done.words}"
        return parse_fs_status(done.out, config.ceph_filesystem), ""
    except HaError as error:
        return None, str(error)


# Asks Gluster about the volume, all questions together within health_seconds.

LEAST_SECONDS = 0.5


class Asker:
    """One glusterd: this node's ("") or another's."""

    def __init__(self, server: str, give_up: float, host: Host) -> None:
        self.server = server
        self._give_up = give_up
        self._host = host

    def __call__(self, *words: str) -> str:
        """Return what a question prints. ObserveError when there is no time left, or nothing is printed."""
        left = self._give_up - self._host.monotonic()
        if left < LEAST_SECONDS:
            raise ObserveError("gluster: timed out; raise health_seconds")
        remote = [f"--remote-host={self.server}"] if self.server else []
        done = self._host.run(["gluster", "--mode=script", *remote, "volume", *words], seconds=left)
        if done.code and not done.out.lstrip().startswith("<"):
            raise ObserveError(f"gluster: {' '.join(done.words.split())}")
        return done.out


def ask_gluster(config: Config, host: Host) -> tuple[Volume | None, str]:
    """Return what is known of the volume, and why the rest is not."""
    give_up = host.monotonic() + config.health_seconds
    volume = None
    unheard = ""
    for server in ("", *config.servers):
        asker = Asker(server, give_up, host)
        try:
            volume = parse_info(asker("info", config.volume, "--xml"), config.volume)
            break
        except HaError as error:
            # This node need not be a server; what a server says counts.
            unheard = str(error)
    if volume is None or not volume.started:
        return volume, "" if volume else unheard
    try:
        volume = replace(volume, up=parse_up(asker("status", config.volume, "--xml")))
        return _with_heals(volume, asker), ""
    except HaError as error:
        return volume, str(error)


def _with_heals(volume: Volume, asker: Asker) -> Volume:
    """Replicated and dispersed volumes heal."""
    if all(len(group.bricks) == 1 for group in volume.groups):
        return replace(volume, pending=0, split=0)
    if volume.down:
        # `info` connects to every brick, and waits 10 s for one whose node is gone (measured); this counts what the others know.
        return replace(volume, pending=parse_count(asker("heal", volume.name, "statistics", "heal-count")))
    pending, split = parse_heal(asker("heal", volume.name, "info", "summary", "--xml"))
    files = parse_split(asker("heal", volume.name, "info", "split-brain", "--xml")) if split else ()
    return replace(volume, pending=pending, split=split, split_files=files)
