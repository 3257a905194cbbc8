"""A node falls silent: ``silent_scenes.py SYSTEM SCENE...`` prints as JSON what the followers did in each scene."""

from __future__ import annotations

import contextlib
import json
import sys
import time
from collections.abc import Iterator
from typing import Any

from osvc_ha.host import Host
from osvc_ha.lab.mongo_lab import SET
from osvc_ha.lab.processes import Run, wait_until
from osvc_ha.systems.mongo.client.handover import line_up
from osvc_ha.systems.mongo.client.link import Peer
from tests.support.nodes.cable_lab import CableLab, MongoCableLab
from tests.support.runner.node_logs import logs_in
from tests.support.stores.mongods import Writer, ask

# Without the followers nothing would happen sooner.
REDIS = {"down_after": "60000", "min_replicas_max_lag": "60"}
MONGO = {"election_timeout": "10000"}
LONGER_THAN_SILENCE = 4.0
TIMED_OUT = 124
# A member that still waits for the lost one would acknowledge two a second.
WRITES, WRITE_SECONDS = 60, 15.0
# Without it a driver waits for the silent node until its kernel gives up.
PATIENT = "&socketTimeoutMS=2000"


def main(system: str, *scenes: str) -> int:
    """All scenes in one group."""
    with Run("osvc_ha-silence-") as run:
        lab = CableLab(run, redis=REDIS) if system == "redis" else MongoCableLab(run, **MONGO)
        lab.start(*lab.nodes)
        first = lab.await_master()
        for node in lab.nodes:
            lab.start_member_watch(node)
        heard = lab.nodes if system == "mongo" else [first]
        pairs = [(node, other) for node in lab.nodes for other in heard if other != node]
        wait_until("the followers to hear the others", lambda: all(f"{other} answers; " in _log(lab, node) for node, other in pairs), 30)
        try:
            json.dump({name: SCENES[name](lab, first) for name in scenes}, sys.stdout)
        finally:
            for name, text in logs_in(run.directory):
                print(f"{name}:\n{text}", file=sys.stderr)
    return 0


def _link(lab: CableLab, master: str) -> dict[str, Any]:
    """One other node does not reach it any more, and the third one does."""
    other = next(node for node in lab.nodes if node != master)
    lab.part(master, other)
    time.sleep(LONGER_THAN_SILENCE)
    lab.join(master, other)
    return {"replaced": lab.await_master() != master, "takeovers": _takeovers(lab)}


def _node(lab: CableLab, master: str) -> dict[str, Any]:
    """It is alive, and cut off from everybody. Long before it is back, writes go on as fast as before."""
    with _writing(lab, master) if isinstance(lab, MongoCableLab) else contextlib.nullcontext():
        lab.cut(master)
        if not isinstance(lab, MongoCableLab):
            wait_until("a direct client's write to wait", lambda: _write_waits(lab, master), 30)
        wait_until("another master", lambda: lab.named_master() not in ("", master), 30)
    lab.heal(master)
    wait_until("the old one to follow", lambda: _follows(lab, master), 30)
    return {"takeovers": _takeovers(lab), "back": lab.await_master() == master}


def _write_waits(lab: CableLab, master: str) -> bool:
    """Of a client on the master's own node. By itself Redis would acknowledge it, for min_replicas_max_lag."""
    write = ["timeout", "1", "redis-cli", "-h", lab.addresses[master], "-p", str(lab.redis_port), "SET", "direct", "1"]
    return Host().run([*lab.inside(master), *write]).code == TIMED_OUT


def _source(lab: MongoCableLab, primary: str) -> dict[str, Any]:
    """One secondary copies from the other, which is cut off. w:majority needs the first one then."""
    lost, left = (node for node in lab.nodes if node != primary)
    with Writer(lab.run, lab.addresses, lab.port, "source", SET, PATIENT, through=(lab.addresses[primary], lab.port)) as writer:
        for node, source in ((lost, primary), (left, lost)):
            assert line_up([Peer(lab.addresses[node], lab.port)], f"{lab.addresses[source]}:{lab.port}", time.monotonic() + 30, Host())
        lab.cut(lost)
        writer.progress(WRITES, WRITE_SECONDS)
    lab.heal(lost)
    lab.await_complete()
    return {"takeovers": _takeovers(lab), "replaced": lab.await_master() != primary}


@contextlib.contextmanager
def _writing(lab: MongoCableLab, primary: str) -> Iterator[None]:
    """Both secondaries copy from the primary, so that both wait for it. One election later the writer goes on."""
    source, others = f"{lab.addresses[primary]}:{lab.port}", [at for node, at in lab.addresses.items() if node != primary]

    def status(address: str) -> Any:
        return ask(address, lab.port, "replSetGetStatus")

    with Writer(lab.run, lab.addresses, lab.port, "cut", SET, PATIENT) as writer:
        peers = [Peer(at, lab.port) for at in others]
        assert line_up(peers, source, time.monotonic() + 30, Host())
        term = status(others[0])["term"]
        yield
        writer.progress(WRITES, WRITE_SECONDS)
        assert status(others[0])["term"] == term + 1, "more than one election"


def _follows(lab: CableLab, node: str) -> bool:
    return lab.roles()[node] == "SECONDARY" if isinstance(lab, MongoCableLab) else lab.role(node) == "slave"


def _takeovers(lab: CableLab) -> int:
    said = [line for node in lab.nodes for line in _log(lab, node).splitlines() if "has been silent for" in line]
    return sum("nothing is asked" not in line for line in said)


def _log(lab: CableLab, node: str) -> str:
    log = lab.member_watchers[node].log
    assert log is not None
    return log.read_text()


SCENES = {"link": _link, "node": _node, "source": _source}

if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
