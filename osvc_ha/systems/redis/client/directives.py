"""``redis.<directive>`` of a service, on this node's redis-server."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Tuple

from osvc_ha.host import Host
from osvc_ha.machine.tuner import Tuner
from osvc_ha.planner.types import Step
from osvc_ha.sentinel.connections import links
from osvc_ha.sentinel.protocol import Refusal
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.state import Desired
from osvc_ha.systems.redis.state.replies import parse_info, parse_pairs

from .folders import server_directory
from .peers import ACT_SECONDS, server_peer, tell


class Directives(Tuner):
    """By CONFIG GET and CONFIG SET."""

    prefix = "redis."
    reserved = (
        r"(pass|auth|user|port|file|filename|^dir|^bind|^tls-replication)$|^min-(replicas|slaves)|^(replica|slave)(of|-priority|-announce)"
    )

    def __init__(self, wanted: Desired, host: Host) -> None:
        super().__init__(server_directory(wanted.config), host)
        self._peer = server_peer(wanted.config, wanted.server_at(wanted.local), host)

    def read(self, names: Collection[str]) -> Tuple[str, Mapping[str, str]]:
        """A name with * would bring others, passwords among them."""
        info, *replies = tell(self._peer, ("INFO", "server"), *(("CONFIG", "GET", name) for name in names))
        found = {name: value for reply in replies for name, value in parse_pairs(reply).items() if name in names}
        return parse_info(str(info)).get("run_id", ""), found

    def write(self, name: str, value: str) -> str:
        """Also into redis.conf, so that it holds from the next start on."""
        reply = links().call(self._peer, "CONFIG", "SET", name, value, seconds=ACT_SECONDS)
        links().ask({self._peer: [("CONFIG", "REWRITE")]}, ACT_SECONDS)
        return reply.words if isinstance(reply, Refusal) else ""


def _apply(config: Config, step: Step, host: Host) -> None:
    Directives(step.context, host).apply(step)


DO = {"tune": _apply, "untune": _apply}
