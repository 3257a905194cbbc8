"""A real Knot on the nodes' network, as the DNS server that a cluster writes to."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator
from dataclasses import dataclass

from osvc_ha.host import Host
from tests.support.clients.writers import OutsideRun
from tests.support.dns.dns_servers import KEY, ZONE, DnsServer, fresh_key
from tests.support.nodes.namespaces import OUTSIDER, Machines

DOMAIN = f"ha.{ZONE}"


@dataclass
class OutsideKnot(DnsServer):
    """Knot on the nodes' network, on none of the nodes; asked from there."""

    machines: Machines | None = None

    def ask(self, name: str, type: str, tcp: bool = False) -> list[str]:
        """What a client gets."""
        assert self.machines is not None
        words = ["kdig", f"@{self.address}", "-p", str(self.port), "+short", "+time=1", "+retry=1", name, type]
        return sorted(Host().run(self.machines.outside(words)).out.split("\n")[:-1])

    def addresses(self, name: str) -> list[str]:
        """Of a name below the domain."""
        return self.ask(f"{name}.{DOMAIN}", "A")

    def contents_of(self) -> list[str]:
        """The nodes' addresses, one for each update that Knot has let in so far."""
        assert self.process is not None and self.process.log is not None
        return re.findall(r"action update, remote ([0-9.]+)@", self.process.log.read_text(encoding="utf-8"))

    def _knot(self) -> str:
        # So that its log tells of whom an update came.
        return super()._knot().replace("any: info\n", "any: info\n    zone: debug\n")

    def _answers(self) -> bool:
        return any(len(line.split()) == 7 for line in self.ask(self.zones[0], "SOA"))


@contextlib.contextmanager
def outside_knot(machines: Machines, port: int, zone: str = ZONE, extra: str = "") -> Iterator[tuple[OutsideKnot, str]]:
    """With a zone and one key; that is the text of a tsig_key_file."""
    algorithm, secret = fresh_key()
    with OutsideRun(machines) as run:
        server = OutsideKnot("knot", run, port, OUTSIDER, extra, zones=(zone,), keys={KEY: (algorithm, secret)}, machines=machines)
        server.start()
        yield server, f"{algorithm}:{KEY}:{secret}\n"
