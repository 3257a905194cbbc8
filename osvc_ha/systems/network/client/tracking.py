"""Lets the kernel's rules for routed packets see those that only pass a project's bridge.

The way back to a visitor needs that, and so does the twin of an update. Since version 27.3, Docker no longer asks for it.
"""

from __future__ import annotations

from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.routes import SECONDS, run_ip
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.network.config import Config
from osvc_ha.systems.network.state import Desired
from osvc_ha.systems.network.state.visitors import RELAYS

MODULE = "br_netfilter"
SETTINGS = Path("/proc/sys/net/bridge")
FOR_ALL_BRIDGES = ("bridge-nf-call-arptables", "bridge-nf-call-iptables", "bridge-nf-call-ip6tables")
LOOSE = 2


def is_tracked(config: Config, host: Host) -> bool:
    """Has ``track_bridge`` done its work on the present bridge?"""
    flag = host.read(Path("/sys/class/net", config.bridge, "bridge/nf_call_iptables"))
    return bool(host.names(SETTINGS)) and flag == "1\n"


def track_bridge(config: Config, desired: Desired, host: Host) -> None:
    """Set the bridge up. Its flag comes last."""
    assert desired.table
    if not host.names(SETTINGS):
        _load_module(host)
    # A visitor of another node comes from the bridge, and not from where the route to it leads.
    _write_setting(Path("/proc/sys/net/ipv4/conf", config.bridge, "rp_filter"), LOOSE)
    # The proxy needs some route to the addresses that it calls, also on a node without a default one. Each project has its own.
    route = f"route replace {RELAYS} dev {config.bridge} metric {int(desired.table.subnet.network_address)}"
    run_ip(host, route, f"link set {config.bridge} type bridge nf_call_iptables 1")


def _load_module(host: Host) -> None:
    """The module would also bring the packets of all other bridges, such as those of virtual machines, before Docker's rules."""
    done = host.run(["modprobe", MODULE], SECONDS)
    if done.code:
        raise ApplyError(f"a project's network needs the kernel's module {MODULE}: {done.words}; install a kernel that has it")
    for name in FOR_ALL_BRIDGES:
        _write_setting(SETTINGS / name, 0)


def _write_setting(file: Path, value: int) -> None:
    try:
        file.write_text(f"{value}\n")
    except OSError as error:
        raise ApplyError(f"{file}: cannot be written: {error.strerror}") from error
