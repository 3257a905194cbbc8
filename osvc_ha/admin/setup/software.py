"""The software that a node needs, on each distribution. Pure."""

from __future__ import annotations

import re
from typing import NamedTuple

from osvc_ha.admin.setup.survey import Survey
from osvc_ha.cluster.agent_words import UNITS

AGENT_PACKAGE = "opensvc-server"
PACKAGES = """
    btrfs-progs ca-certificates curl dnsmasq-base drbd-utils e2fsprogs etcd-client etcd-server haproxy iproute2 iptables iputils-ping kmod
    nftables openssh-client procps python3-venv redis-sentinel redis-server restic rsync wireguard-go wireguard-tools
"""
UBUNTU_KERNEL = re.compile(r"\d+\.\d+\.\d+-\d+-(generic|aws|azure|gcp)")
# Package -> the unit that it would start.
SERVERS = {"etcd-server": "etcd", "haproxy": "haproxy", "redis-sentinel": "redis-sentinel", "redis-server": "redis-server"}


class System(NamedTuple):
    """Describes a distribution. vendor: the agent's repository. docker, compose: its packages. Debian 12 has only Compose 1."""

    title: str
    vendor: str
    docker: tuple[str, ...]
    compose: str
    etcd: tuple[int, int]


def _name_repository(family: str, suite: str) -> str:
    return f"https://packages.opensvc.com/apt/{family} prod-opensvc-v3-{suite} main"


# Without apparmor, Docker starts no container on these distributions' kernels.
DOCKER = ("apparmor", "docker.io")
SYSTEMS = {
    "debian 12": System("Debian 12", _name_repository("debian", "bookworm"), DOCKER, "", (3, 4)),
    "debian 13": System(
        "Debian 13", _name_repository("debian", "trixie"), (*DOCKER, "docker-cli", "docker-buildx"), "docker-compose", (3, 5)
    ),
    "ubuntu 24.04": System("Ubuntu 24.04", _name_repository("ubuntu", "noble"), (*DOCKER, "docker-buildx"), "docker-compose-v2", (3, 4)),
}


class Needs(NamedTuple):
    """Holds what a server lacks. units: those that must not start. vendor: the agent's repository, if the agent is missing.

    modules: the packages with DRBD's module. The rest works without them.
    """

    packages: tuple[str, ...] = ()
    units: tuple[str, ...] = ()
    vendor: str = ""
    fetches_compose: bool = False
    lacks_osvc_ha: bool = False
    modules: tuple[str, ...] = ()


def find_needs(server: Survey, version: str) -> Needs:
    """Return what has to be installed. A Docker that is there stays as it is, and so do the units of the user's own servers."""
    system = SYSTEMS[server.system]
    wanted = PACKAGES.split()
    if not server.has_docker:
        wanted += system.docker
    # The distribution's Compose would bring the distribution's Docker.
    has_package = bool(system.compose) and (not server.has_docker or "docker.io" in server.packages)
    if not server.has_compose and has_package:
        wanted.append(system.compose)
    packages = tuple(name for name in wanted if name not in server.packages)
    units = [SERVERS[name] for name in packages if name in SERVERS]
    return Needs(
        packages=packages,
        units=tuple(units if server.agent else [*units, UNITS["3"]]),
        vendor="" if server.agent else system.vendor,
        fetches_compose=not server.has_compose and not has_package,
        lacks_osvc_ha=server.version != version or server.is_unfinished,
        modules=_list_module_packages(server),
    )


def _list_module_packages(server: Survey) -> tuple[str, ...]:
    """Ubuntu has DRBD in a package for each kernel. The second package brings that of each later kernel."""
    kernel = UBUNTU_KERNEL.fullmatch(server.kernel_without_drbd)
    if kernel is None or not server.system.startswith("ubuntu"):
        return ()
    later = "linux-image-extra-virtual" if kernel[1] == "generic" else f"linux-modules-extra-{kernel[1]}"
    return tuple(name for name in (f"linux-modules-extra-{kernel[0]}", later) if name not in server.packages)


def describe_needs(server: Survey, needs: Needs, version: str) -> list[str]:
    """Return the names of what a server gets, for a person."""
    system = SYSTEMS[server.system]
    others = [name for name in (*needs.packages, *needs.modules) if name not in (*system.docker, system.compose)]
    names = {
        "OpenSVC's agent 3": bool(needs.vendor),
        "Docker": not server.has_docker,
        "Compose": not server.has_compose,
        f"osvc_ha {version}" + (f" in place of {server.version}" if server.version not in ("", version) else ""): needs.lacks_osvc_ha,
        f"the packages {' '.join(others)}": bool(others),
    }
    return [name for name, is_needed in names.items() if is_needed]
