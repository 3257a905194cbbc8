"""A renewed certificate on this node: for redis-server, for HAProxy's checks, and for the Sentinel, which reads it only at its start."""

from __future__ import annotations

import random
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.certificates import renewed
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.renewal import Renewal
from osvc_ha.planner.types import Step
from osvc_ha.plugins.sentinel.connections import links
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.plan.roles import named_master
from osvc_ha.systems.redis.plan.steps import at_sentinel
from osvc_ha.systems.redis.state import Desired

from .folders import sentinel_directory, server_directory
from .peers import server_peer, tell
from .process import end_sentinel, launch_sentinel
from .reading import observe_group

SERVER = "redis-server"
SENTINEL = "Sentinel"
# For the other nodes' turns, and for every HAProxy to count a Sentinel's vote again.
TURN_SECONDS = 30.0
VOTE_SECONDS = 3.0


def renewals(wanted: Desired, host: Host) -> Iterator[Renewal]:
    """Yield each that does not show the certificate of ``tls_cert``. Not one to which a person has given another file."""
    config = wanted.config
    at = wanted.addresses[wanted.local]
    files = config.tls_files

    def reads_it(conf: Path) -> bool:
        return f"\ntls-cert-file {config.tls_cert}\n" in (host.read(conf, lossy=True) or "").replace('"', "")

    if files and reads_it(server_directory(config) / "redis.conf"):
        yield from renewed(SERVER, (at, config.port), files, True, host)
    if files and reads_it(sentinel_directory(config) / "sentinel.conf"):
        for renewal in renewed(SENTINEL, (at, config.sentinel_port), files, True, host):
            yield (
                renewal
                if config.launch or renewal.unfit
                else renewal._replace(unfit=f"needs a restart; run `osvc-ha restart {config.path} --yes`")
            )


def _renew_certificate(config: Config, step: Step, host: Host) -> None:
    wanted: Desired = step.context
    if step.on == SENTINEL:
        if not host.wait(lambda: _restarted_alone(wanted, host), TURN_SECONDS):
            raise ApplyError("another Sentinel is missing or restarts; this one restarts later")
        return
    if wanted.check_cert and host.read(Path(wanted.check_cert)):
        texts = (host.read(Path(file)) or "" for file in dict.fromkeys((config.tls_cert, config.tls_key)))
        host.replace(Path(wanted.check_cert), "".join(text.rstrip("\n") + "\n" for text in texts), 0o600)
    peer = server_peer(config, wanted.server_at(wanted.local), host)
    # Setting it to the same value makes Redis read all its TLS files again.
    tell(peer, ("CONFIG", "SET", *tell(peer, ("CONFIG", "GET", "tls-cert-file"))[0]))


def _restarted_alone(wanted: Desired, host: Host) -> bool:
    """All nodes may get their certificates at once. It is the turn of the only subscriber of a channel at the master."""
    config = wanted.config
    channel = f"osvc_ha:restart:{wanted.config.group}"
    host.sleep(random.random())
    actual = observe_group(config, wanted.local, wanted.addresses, host)
    master = named_master(actual, wanted)
    if master not in actual.masters() or not all(sentinel.speaks and not sentinel.failing_over for sentinel in actual.sentinels.values()):
        return False
    peer = server_peer(config, wanted.server_at(master), host)
    turn = replace(peer, lane="turn")
    try:
        tell(turn, ("SUBSCRIBE", channel))
        if tell(peer, ("PUBSUB", "NUMSUB", channel))[0][1] != 1:
            return False
        for act in (end_sentinel, launch_sentinel):
            act(config, Step("renew", wanted.local, "", at_sentinel(wanted, wanted.local)), host)
        host.sleep(VOTE_SECONDS)
    finally:
        links().drop(turn)
    return True


DO = {"renew": _renew_certificate}
