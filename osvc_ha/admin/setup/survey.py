"""What survey.sh has found on a server. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from osvc_ha.cluster.mesh import FORMAT, Mesh
from osvc_ha.planner.errors import ObserveError

SECTION = re.compile(r"^@@(\w+)$", re.MULTILINE)
# A line of `ss`. A socket of the kernel has no program.
LISTENER = re.compile(r'^(tcp|udp) +\S+ +\d+ +\d+ +\S+:(\d+) +\S+(?: +users:\(\("([^"]*)")?', re.MULTILINE)


@dataclass(frozen=True)
class Survey:
    """Describes a server. destination: how it was named. name: its host name, which both agents take for the node's.

    system: such as "debian 13". packages: name -> version. agent: "3", "2.1" or "". version: of osvc_ha, or "".
    members: the nodes in its agent's config. listeners: "tcp/22" -> the program. kernel_without_drbd: the running one's release, if so.
    """

    destination: str
    name: str
    machine_id: str = ""
    system: str = ""
    architecture: str = ""
    has_systemd: bool = True
    host_keys: tuple[str, ...] = ()
    packages: Mapping[str, str] = field(default_factory=dict)
    has_docker: bool = False
    has_compose: bool = False
    agent: str = ""
    version: str = ""
    is_unfinished: bool = False
    cluster_id: str = ""
    members: tuple[str, ...] = ()
    has_services: bool = False
    mesh: Mesh | None = None
    listeners: Mapping[str, str] = field(default_factory=dict)
    kernel_without_drbd: str = ""

    @property
    def is_joined(self) -> bool:
        """Is it a node of a cluster? Each agent begins with one of its own, which has nothing to lose."""
        return len(self.members) > 1 or self.has_services


def parse_survey(destination: str, text: str) -> Survey:
    """Return what the script has printed. What a login prints before it is skipped. ObserveError if it has not run to its end."""
    _, *parts = SECTION.split(text)
    found = {name: value.strip() for name, value in zip(parts[::2], parts[1::2])}
    if "end" not in found:
        raise ObserveError(f"{destination}: its login has run no shell script; `ssh {destination} sh` has to give a shell")

    def read(name: str) -> str:
        return found.get(name, "")

    return Survey(
        destination=destination,
        name=read("name").lower(),
        machine_id=read("machine_id"),
        system=read("system"),
        architecture=read("architecture"),
        has_systemd=bool(read("systemd")),
        host_keys=tuple(read("host_keys").splitlines()),
        packages={line.partition(" ")[0]: line.partition(" ")[2] for line in read("packages").splitlines()},
        has_docker=bool(read("docker")),
        has_compose=bool(read("compose")),
        agent=read("agent"),
        version=read("version"),
        is_unfinished=bool(read("unfinished")),
        cluster_id=read("cluster_id"),
        members=tuple(read("members").split()),
        has_services=bool(read("services")),
        mesh=FORMAT.load(read("mesh"), f"{destination}: /etc/osvc_ha/mesh.json").mesh if read("mesh") else None,
        listeners={f"{protocol}/{port}": program for protocol, port, program in LISTENER.findall(read("listeners"))},
        kernel_without_drbd=read("kernel_without_drbd"),
    )
