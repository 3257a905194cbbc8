"""Chooses the node through which a person's own machine reaches the cluster."""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, replace
from typing import NamedTuple

from osvc_ha import PROGRAM
from osvc_ha.host import Host
from osvc_ha.machine import ssh
from osvc_ha.machine.interruption import InterruptibleHost
from osvc_ha.machine.peers import NOT_FOUND, Peer, Unreached, answerable
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError
lazy from osvc_ha.plugins.terminal import options

PROBE_SECONDS = 30.0
# So long a host keeps its turn after a later one has answered. Successive commands then meet on one node, which has their images.
GRACE = 1.0
SUDO = ("sudo", "-n")


@dataclass(frozen=True)
class Login(Peer):
    """A node as a person's own ssh reaches it. node: ssh's destination. before: the words that make root of the account."""

    before: tuple[str, ...] = ()

    def spell_command(self, argv: Sequence[str], *ssh_options: str) -> list[str]:
        """Return the command line that runs a program there as root. Without options it gets no terminal."""
        return ssh.spell_login(self.node, [*self.before, *argv], *(ssh_options or ["-T"]))

    def explain_silence(self, code: int, errors: str) -> Unreached:
        """Return the error with a remedy for a machine that is no node."""
        said = errors.strip().rpartition("\n")[2].strip(" .") or f"exit code {code}"
        if code == ssh.SSH_FAILED:
            return Unreached(f"{said}; `ssh {self.node} true` has to work without a question")
        if code == NOT_FOUND or f"{PROGRAM}: command not found" in said:
            return Unreached(f"{said}; {'install sudo' if 'sudo: ' in said and PROGRAM not in said else 'run `osvc-ha install`'} there")
        if said.startswith("sudo"):
            return Unreached(f"{said}; log in as root, or allow this account sudo without a password")
        return super().explain_silence(code, errors)


class Probe(NamedTuple):
    """Holds what a host has answered. login: None unless its osvc-ha answers. trouble: why another host would be better."""

    login: Login | None
    trouble: str = ""
    has_agent: bool = False


@answerable
def has_majority(host: Host) -> bool:
    """Does this node hear most nodes? Raises the error of an agent that does not answer."""
    return options.Source(None, "", host).read().has_majority()


def choose_node(destinations: Sequence[str], host: Host) -> Login:
    """Return the first of these hosts that is a healthy node, or else the best one. It changes nothing on any of them."""
    probing = InterruptibleHost()
    with ThreadPoolExecutor(len(destinations)) as pool:
        try:
            probes = _await_probes([pool.submit(_probe_node, destination, probing) for destination in destinations])
        finally:
            probing.interrupt()
    # `recover` needs a node of a minority, and `doctor` and `install` one without an agent.
    usable = (probe for probe in probes if probe.has_agent or len(destinations) == 1)
    for probe in sorted(usable, key=lambda probe: bool(probe.trouble)):
        if probe.login:
            return replace(probe.login, host=host)
    raise Unreached(f"no node answers. {'. '.join(probe.trouble for probe in probes)}")


def _await_probes(probes: Sequence[Future[Probe]]) -> list[Probe]:
    """Return the answers that have come when the choice is clear, in the order of the hosts."""

    def list_answers(ended: Iterable[Future[Probe]]) -> list[Probe]:
        return [probe.result() for probe in ended if probe.done()]

    give_up = None
    while waiting := [probe for probe in probes if not probe.done()]:
        if any(not answer.trouble for answer in list_answers(probes[: probes.index(waiting[0])])):
            break
        if give_up is None and any(not answer.trouble for answer in list_answers(probes)):
            give_up = time.monotonic() + GRACE
        seconds = None if give_up is None else max(0.0, give_up - time.monotonic())
        if not wait(waiting, seconds, FIRST_COMPLETED).done:
            break
    return list_answers(probes)


def _probe_node(destination: str, host: Host) -> Probe:
    login = Login(destination, False, host, before=() if _read_account(destination, host) == "root" else SUDO)
    try:
        is_in_majority = replace(login, seconds=PROBE_SECONDS).ask(has_majority)
    except Unreached as error:
        return Probe(None, str(error))
    except HaError as error:
        return Probe(login, str(error))
    return Probe(login, "" if is_in_majority else f"{destination}: hears no majority", has_agent=True)


def _read_account(destination: str, host: Host) -> str:
    """Return the account as which ssh would log in. Its config may name that, and is read without a connection."""
    try:
        settings = host.run(ssh.spell_login(destination, ["true"], "-G", "-T"), PROBE_SECONDS).out
    except ApplyError as error:
        raise ConfigError(f"--host needs OpenSSH's client, which does not run here: {str(error).partition(';')[0]}; install it") from error
    return next((line.removeprefix("user ") for line in settings.splitlines() if line.startswith("user ")), "")
