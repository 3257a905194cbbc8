"""Moves a small service between all nodes, and checks on the way what osvc_ha assumes of the agent. Its releases differ."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

from osvc_ha import __version__
from osvc_ha.agents import membership
from osvc_ha.agents.om_commands import switch_service
from osvc_ha.agents.orders import EVERY, Orders
from osvc_ha.agents.service_login import Sec
from osvc_ha.cluster.types import Sections
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import Unreached, answerable
from osvc_ha.planner.errors import ApplyError, HaError

SERVICE = "system/svc/osvc-ha-proof"
SECRET = "system/sec/osvc-ha-proof"
FLAG = Path("/run/osvc-ha-proof")
# What the last proof has held for.
PROVEN = Path("/var/lib/osvc_ha/proven")
CONFIG: Sections = {
    "DEFAULT": {"nodes": "{clusternodes}", "orchestrate": "ha"},
    "app#1": {
        "type": "forking",
        "start": "/usr/bin/touch {env.flag}",
        "stop": "/bin/rm -f {env.flag}",
        "check": "/usr/bin/test -e {env.flag}",
    },
    "env": {"flag": str(FLAG)},
}
STEP_SECONDS = 90.0


@answerable
def read_agent_version(host: Host) -> str:
    """Return the version of this node's agent."""
    return membership.read_version(host)


def describe_agent(host: Host) -> str:
    """Return what a proof depends on here."""
    return f"agent {membership.read_version(host)}, osvc_ha {__version__}, machine {(host.read(Path('/etc/machine-id')) or '').strip()}"


def read_proven(host: Host) -> str:
    """Return what the last proof has held for; "" without one."""
    return host.read(PROVEN) or ""


@answerable
def note_proven(host: Host, subject: str) -> None:
    """Spare the next command the proof, unless something has changed."""
    host.replace(PROVEN, subject)


@answerable
def has_flag(host: Host) -> bool:
    """Has the service started here, whatever the agent says?"""
    return FLAG.exists()


@answerable
def read_secret(host: Host) -> str:
    """Return the proof's value as this node's agent has it."""
    return Sec(SECRET, host).read_plain("value")


@answerable
def run_proof(host: Host) -> None:
    """Make the proof from this node. ApplyError names the agent as unsupported, with what has differed."""
    proof = _Proof(Orders(STEP_SECONDS, lambda line: None, host))
    proof.remove_leftovers()
    for assumption, check in proof.list_checks():
        try:
            check()
        except Unreached:
            raise
        except HaError as error:
            with suppress(HaError):
                proof.remove_leftovers()
            said = f"agent {membership.read_version(host)} is unsupported: osvc_ha assumes that {assumption}, but: {error}"
            remedy = "Unless the server is at fault, install an agent that docs/guarantees.md names, or a newer osvc_ha"
            raise ApplyError(f"{said}. That service is removed, and `journalctl -g osvc-ha-proof` has its log. {remedy}") from error


class _Proof:
    def __init__(self, orders: Orders) -> None:
        self._orders = orders
        self._host = orders.host
        cluster = orders.read()
        # A node that a person has frozen starts nothing.
        self._nodes = [name for name in cluster.alive() if not cluster.node(name).frozen]

    def list_checks(self) -> Iterator[tuple[str, Callable[[], None]]]:
        yield "a secret reaches all nodes", self._check_secret
        yield "a new service starts on one node", self._check_start
        first = self._find_runners()
        for node in (*(name for name in self._nodes if name not in first), *first):
            yield f"a switch moves a service to {node}", partial(self._check_switch, node)
        yield "a stopped service stays stopped, and starts again", self._check_stop
        yield "a freeze and its end show in the status", self._check_freeze
        yield "a purge removes a service from all nodes", self.remove_leftovers

    def remove_leftovers(self) -> None:
        orders = self._orders
        Sec(SECRET, self._host).delete()
        if SERVICE in orders.read().objects:
            orders.clear(SERVICE)
            self._require(lambda: orders.attempt_purge(SERVICE), "the agent refuses the purge")
            self._require(lambda: SERVICE not in orders.read().objects, f"{SERVICE} is still there")

    def _check_secret(self) -> None:
        value = secrets.token_hex()
        self._orders.store(SECRET, {"value": value})
        for node in self._nodes:
            self._require(partial(self._has_secret, node, value), f"{node} reads another value")

    def _has_secret(self, node: str, value: str) -> bool:
        return self._orders.reach(node).ask(read_secret) == value

    def _check_start(self) -> None:
        self._orders.stop_and_configure(SERVICE, CONFIG)
        self._orders.start(SERVICE)
        self._require_runners(self._orders.read().object(SERVICE).placed())

    def _check_switch(self, node: str) -> None:
        switch_service(SERVICE, node, self._host, int(STEP_SECONDS), STEP_SECONDS)
        self._orders.await_up(SERVICE)
        self._require_runners((node,))

    def _check_stop(self) -> None:
        self._orders.stop(SERVICE)
        self._require(lambda: not self._orders.read().object(SERVICE).is_ordered, "the agents keep the order to stop")
        self._require_runners(())
        self._orders.start(SERVICE)
        self._require_runners(self._orders.read().object(SERVICE).placed())

    def _check_freeze(self) -> None:
        self._orders.freeze(SERVICE)
        self._orders.thaw(SERVICE)

    def _find_runners(self) -> tuple[str, ...]:
        found = of_each(lambda node: self._orders.reach(node).ask(has_flag), self._orders.read().alive())
        return tuple(node for node, runs in found.items() if runs)

    def _require_runners(self, wanted: tuple[str, ...]) -> None:
        runners = self._find_runners()
        placed = self._orders.read().object(SERVICE).placed()
        if runners != wanted or placed != wanted or len(wanted) > 1:
            said = (" ".join(nodes) or "no node" for nodes in (runners, placed))
            raise ApplyError("it runs on {}, and the status names {}".format(*said))

    def _require(self, holds: Callable[[], bool], otherwise: str) -> None:
        if not self._host.wait(holds, STEP_SECONDS, EVERY):
            raise ApplyError(f"{otherwise} after {STEP_SECONDS:g} s")
