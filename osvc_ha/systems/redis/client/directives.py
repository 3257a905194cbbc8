"""``redis.<directive>`` of a service, on this node's redis-server."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Tuple

from osvc_ha.host import Host
from osvc_ha.machine.tuner import Tuner
from osvc_ha.planner.types import Step
from osvc_ha.sentinel.connections import links
from osvc_ha.sentinel.protocol import Refusal
from osvc_ha.systems.redis.config import AT_START, Config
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
        self.by_keywords = {"appendfsync": wanted.config.appendfsync} if wanted.config.appendfsync else {}
        self._restart = f"`osvc-ha restart {wanted.config.path} --yes`"

    def read(self, names: Collection[str]) -> Tuple[str, Mapping[str, str]]:
        """A name with * would bring others, passwords among them."""
        info, *replies = tell(self._peer, ("INFO", "server"), *(("CONFIG", "GET", name) for name in names))
        found = {name: value for reply in replies for name, value in parse_pairs(reply).items() if name in names}
        if "loadmodule" in names:
            found["loadmodule"] = ",".join(sorted(parse_pairs(one).get("path", "") for one in tell(self._peer, ("MODULE", "LIST"))[0]))
        return parse_info(str(info)).get("run_id", ""), found

    def write(self, name: str, value: str) -> str:
        """Also into redis.conf, so that it holds from the next start on."""
        if name in AT_START:
            if {words[0] for words in _values(value)} <= set(self.read([name])[1][name].split(",")):
                return ""
            return f"Redis takes it only at its start; run {self._restart}, and if this stays, check the value and redis.log"
        reply = links().call(self._peer, "CONFIG", "SET", name, value, seconds=ACT_SECONDS)
        links().ask({self._peer: [("CONFIG", "REWRITE")]}, ACT_SECONDS)
        return reply.words if isinstance(reply, Refusal) else ""


def options(args: Iterable[Tuple[str, str]], conf: str) -> Iterator[str]:
    """Those of AT_START, for the command line. Redis writes its modules into redis.conf, and refuses to load one twice."""
    there = [line.split()[:2] for line in conf.replace('"', "").splitlines()]
    for name, value in args:
        for words in _values(value) if name in AT_START else ():
            if [name, words[0]] not in there and not any(word.startswith("--") for word in words):
                yield from (f"--{name}", *words)


def _values(text: str) -> list[list[str]]:
    return [one.split() for one in text.split(",") if one.strip()]


def _apply(config: Config, step: Step, host: Host) -> None:
    Directives(step.context, host).apply(step)


DO = {"tune": _apply, "untune": _apply}
