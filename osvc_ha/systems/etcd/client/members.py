"""Talks to the members, and to the nodes that wait to become one."""

from __future__ import annotations

import json
import socket
from contextlib import suppress
from typing import Any

from osvc_ha.host import Host
from osvc_ha.machine.etcd_api import ROOT, call
from osvc_ha.machine.http_api import SECONDS, Api, Login, get_json
from osvc_ha.machine.output import note
from osvc_ha.machine.port_holders import who_listens
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.planner.values import Tls, joined
from osvc_ha.systems.etcd.config import CA, CLIENT, ROOT_PASSWORD, Config
from osvc_ha.systems.etcd.state import Desired

CHANGE_SECONDS = 10.0
DEFRAGMENT_SECONDS = 60.0
# How long a node says that it is empty, before it looks for a leader again.
SAY_SECONDS = 1.0
# The first node has to hear all others in one check, and they may listen in turns. So a node that was asked awaits the next question.
AGAIN_SECONDS = 2.5
LONGEST_SECONDS = 10.0


def api(config: Config, url: str, host: Host, seconds: float = SECONDS) -> Api:
    """Return a member as this node's client sees it. A missing file is for the call to report."""
    if not config.logins:
        return Api(url, config.tls_files or Tls(), seconds)
    password = (host.read(config.file(ROOT_PASSWORD)) or "").strip()
    note(password)
    return Api(url, Tls(str(config.file(CA)), str(config.file(CLIENT))), seconds, Login(ROOT, password))


def listens(desired: Desired) -> bool:
    """Does this node's etcd answer other members? Clients get no answer until it has seen a majority."""
    with suppress(ObserveError):
        return "etcdserver" in Api(desired.peer(desired.local), desired.config.tls_files or Tls()).call("GET", "/version")[1]
    return False


def says_empty(node: str, desired: Desired, host: Host) -> bool:
    """Does a start wait on that node, without data?"""
    said = get_json(joined(desired.addresses[node], desired.config.peer_port), "/", host)
    return bool(said == {"empty": desired.config.member(node)})


def _say_empty(desired: Desired, step: Step, host: Host) -> None:
    """Answer ``says_empty`` for a while, on the port that etcd does not use yet."""
    port = desired.config.peer_port
    until = host.monotonic() + SAY_SECONDS
    latest = host.monotonic() + LONGEST_SECONDS
    words = f"HTTP/1.0 200 OK\r\n\r\n{json.dumps({'empty': desired.config.member(desired.local)})}".encode()
    try:
        server = socket.create_server((desired.bind, port), family=socket.AF_INET6 if ":" in desired.bind else socket.AF_INET)
    except OSError as error:
        raise ApplyError(f"peer_port={port}: {who_listens(port, host) or error.strerror}") from error
    with server:
        while (left := until - host.monotonic()) > 0:
            server.settimeout(left)
            with suppress(OSError), server.accept()[0] as peer:
                until = min(latest, host.monotonic() + AGAIN_SECONDS)
                peer.settimeout(SAY_SECONDS)
                peer.recv(4096)
                peer.sendall(words)


def _ask(step: Step, host: Host, route: str, seconds: float = CHANGE_SECONDS, **body: Any) -> dict[str, Any]:
    return call(api(step.context.config, step.arg("at"), host, seconds), route, **body)


def _add(desired: Desired, step: Step, host: Host) -> None:
    _ask(step, host, "cluster/member/add", peerURLs=[desired.peer(desired.local)], isLearner=True)


def _change(desired: Desired, step: Step, host: Host) -> None:
    _ask(step, host, f"cluster/member/{step.do}", ID=step.arg("id"))


def _move_leader(desired: Desired, step: Step, host: Host) -> None:
    _ask(step, host, "maintenance/transfer-leadership", targetID=step.arg("id"))


def _defragment(desired: Desired, step: Step, host: Host) -> None:
    _ask(step, host, "maintenance/defragment", DEFRAGMENT_SECONDS)


def reclaim(desired: Desired, step: Step, host: Host) -> None:
    """Compact, and defragment one member after the other."""
    # etcd refuses a revision that it has compacted by itself.
    with suppress(ObserveError):
        _ask(step, host, "kv/compaction", DEFRAGMENT_SECONDS, revision=step.arg("revision"), physical=True)
    for node in step.arg("nodes").split():
        call(api(desired.config, desired.url(node), host, DEFRAGMENT_SECONDS), "maintenance/defragment")


def _disarm(desired: Desired, step: Step, host: Host) -> None:
    for alarm in _ask(step, host, "maintenance/alarm", action="GET", alarm=step.on).get("alarms", ()):
        _ask(step, host, "maintenance/alarm", action="DEACTIVATE", **alarm)


DO = {
    "say-empty": _say_empty,
    "add": _add,
    "remove": _change,
    "promote": _change,
    "move-leader": _move_leader,
    "defragment": _defragment,
    "disarm": _disarm,
}
