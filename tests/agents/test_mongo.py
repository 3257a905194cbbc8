"""A replica set made from the template, under the real agents, with a client outside that writes all the while."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest

from osvc_ha.host import Host
from osvc_ha.lab.mongo_program import find_mongod, why_no_mongod
from osvc_ha.lab.process import Process
from tests.support.calls import pasted
from tests.support.clients import mongo_outsider
from tests.support.clients.writers import OutsideRun
from tests.support.clusters.ha_lab import OPEN_MONGO, TEMPLATES, HaLab
from tests.support.nodes.namespaces import Machines
from tests.support.stores.mongods import Writer

pytestmark = [pytest.mark.destructive, pytest.mark.only_on("3"), pytest.mark.timeout(420)]
MONGO, NAME, PORT, DOMAIN = "prod/svc/mongo", "mongo", 27017, "db.lab"
# Of the template's own values only what makes three servers of one machine's memory; and a shorter wait for the dead.
SMALL = "--env cache_mb=256 --env oplog_mb=990 --env election_timeout=5000 --env grace=5 --env resync=5"
OUTSIDER = str(Path(mongo_outsider.__file__).resolve())


class NamedRun(OutsideRun):
    """Clients beside the nodes, that resolve the members' names."""

    def __init__(self, machines: Machines) -> None:
        super().__init__(machines)
        self.nodes = dict(machines.addresses)

    def start(
        self, name: str, argv: Sequence[str], *, env: Mapping[str, str] | None = None, pidfile: Path | None = None, held: bool = False
    ) -> Process:
        """As in any run."""
        return super().start(name, self.named(argv), env=env, pidfile=pidfile, held=held)

    def named(self, argv: Sequence[str]) -> list[str]:
        """The program, with a /etc/hosts of its own."""
        hosts = self.directory / "hosts"
        hosts.write_text("127.0.0.1 localhost\n" + lines(self.nodes), encoding="utf-8")
        return ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', str(hosts), *argv]

    def ask(self, *words: str) -> Any:
        """What mongo_outsider.py tells."""
        done = Host().run(self._machines.outside(self.named([sys.executable, OUTSIDER, *words])), seconds=40)
        assert done.code == 0, f"{words[0]}: {done.words}"
        return json.loads(done.out)


def lines(nodes: Mapping[str, str]) -> str:
    """Of /etc/hosts."""
    return "".join(f"{address} {node}.{DOMAIN}\n" for node, address in nodes.items())


class Set:
    """The replica set of the service."""

    def __init__(self, lab: HaLab, run: NamedRun) -> None:
        self.lab, self.run = lab, run

    def states(self) -> dict[str, int]:
        """Of the nodes that have power."""
        pairs = [f"{name}={self.lab.machines.addresses[name]}" for name in self.lab.alive()]
        found: dict[str, int] = self.run.ask("states", str(PORT), *pairs)
        self.lab.seen = str(found)
        return found

    def primary(self) -> str:
        """The one node that says so, or ""."""
        found = [name for name, state in self.states().items() if state == 1]
        return found[0] if len(found) == 1 else ""

    def settled(self) -> bool:
        """One PRIMARY, and all others SECONDARY, of the nodes with power."""
        found = sorted(self.states().values())
        return found == [1] + [2] * (len(found) - 1)

    def voters(self) -> dict[str, float]:
        """node -> votes, by the primary's configuration; empty while there is none."""
        if not self.primary():
            return {}
        return {host.partition(".")[0]: part[0] for host, part in self.votes().items()}

    def votes(self) -> dict[str, list[float]]:
        """host:port -> [votes, priority]."""
        found: dict[str, list[float]] = self.run.ask("votes", self.lab.machines.addresses[self.primary()], str(PORT))
        return found

    def avail(self) -> set[str]:
        """What the agents say of their own instances."""
        return {self.lab.avail(name, MONGO) for name in self.lab.alive()}

    def await_well(self) -> None:
        """Wait until everybody with power is in the set, and its agent says up."""
        self.lab.wait("a primary and secondaries", self.settled)
        self.lab.wait("up on all nodes", lambda: self.avail() == {"up"})


def known(lab: HaLab, name: str) -> int:
    """On how many nodes the service has an instance, as one node knows."""
    found = lab.cluster(name).objects.get(MONGO)
    return len(found.instances) if found else 0


@pytest.fixture
def replica_set(installed: HaLab, bench: Any) -> Iterator[Set]:
    """Made from the template on n1, n2, n3, and provisioned, in a cluster that is not used again."""
    if why_no_mongod():
        pytest.skip(why_no_mongod())
    lab = installed
    for name in lab.names:
        assert lab.machines.run(name, ["sh", "-c", f"printf %s '{lines(lab.machines.addresses)}' >>/etc/hosts"]).code == 0
    values = f"{OPEN_MONGO} --env domain={DOMAIN} --env mongod={find_mongod()} {SMALL}"
    lab.order("n1", "create", path=MONGO, file=f"{TEMPLATES}/{lab.agent.version}/mongodb.conf", values=values)
    lab.wait("the service on all nodes", lambda: all(known(lab, name) == len(lab.names) for name in lab.names))
    lab.order("n1", "provision", seconds=150.0, path=MONGO)
    run = NamedRun(lab.machines)
    with run:
        yield Set(lab, run)
    bench.clear()


def test_a_lost_majority_is_a_persons_to_mend(replica_set: Set) -> None:
    """Two of three nodes without power: the agent shows the sentence; the person names the survivor; the others come back into the set."""
    lab, found = replica_set.lab, replica_set
    found.await_well()
    names = {name: f"{name}.{DOMAIN}" for name in lab.names}
    with Writer(found.run, names, PORT, "before", NAME) as before:
        before.progress()
    for name in ("n1", "n2"):
        lab.cut_power(name)
    lab.wait("the sentence", lambda: "majoritylostasn3seesitmongohas1of3votingmembers" in said(lab, "n3"))

    words = pasted.lines("operations", "MongoDB: majority lost")[-1].split()[1:]
    shown = lab.osvc_ha("n3", *words)
    assert shown.code == 0 and "nothing was changed" in shown.out, shown.words
    done = lab.osvc_ha("n3", *words, "--yes", seconds=60.0)
    assert done.code == 0 and f"n3.{DOMAIN}:{PORT} is the primary of n3.{DOMAIN}:{PORT};" in done.out, done.words
    with Writer(found.run, {"n3": names["n3"]}, PORT, "alone", NAME) as alone:
        alone.progress()
        for name in ("n1", "n2"):
            lab.boot(name)
        found.await_well()
        lab.wait("all vote again", lambda: found.voters() == dict.fromkeys(lab.names, 1))
        alone.progress()
    for writer in (before, alone):
        kept_all(found, writer)


def said(lab: HaLab, name: str) -> str:
    """The agent's own page about the service, on one line: it wraps words as it likes."""
    page = lab.machines.run(name, ["om", MONGO, "instance", "status", "-r"]).out
    return re.sub("[^a-z0-9]", "", page)


def kept_all(found: Set, writer: Writer) -> None:
    """What was acknowledged is there."""
    acknowledged = writer.ledger().acked
    assert len(acknowledged) > 20
    assert acknowledged <= set(found.run.ask("kept", writer.uri, writer.tag))
