"""Lets root log in from each node to each other one, only through the mesh, and takes that right from a node that has left."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.peers import answerable
from osvc_ha.machine.units import control_units
from osvc_ha.planner.errors import ApplyError

HOME = Path("/root/.ssh")
# The agent's own commands use that key too.
KEY = HOME / "opensvc"
CLIENT_CONFIG = Path("/etc/ssh/ssh_config.d/osvc-ha.conf")
SERVER_CONFIG = Path("/etc/ssh/sshd_config.d/osvc-ha.conf")
MARK = "osvc_ha:"
HEADING = "# Written by `osvc-ha init`."
SECONDS = 30.0


@dataclass(frozen=True)
class Login:
    """Describes ssh on one node. key: root's public one."""

    address: str
    port: int
    key: str
    host_keys: Sequence[str]


def read_public_key(host: Host) -> str:
    """Return the key with which root logs in to the other nodes, without its comment. The first call makes it."""
    if not KEY.exists():
        host.make_directory(HOME, 0o700)
        _run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(KEY)], host)
    return " ".join(_run(["ssh-keygen", "-y", "-f", str(KEY)], host).split()[:2])


def read_port(host: Host) -> int:
    """Return the first port of this node's sshd."""
    return int(_read_settings("127.0.0.1", host)["port"])


def render_authorized_keys(text: str, logins: Mapping[str, Login], gone: Iterable[str]) -> str:
    """Return root's file with these nodes' keys, and none of a former node or of a node's former disk. People's keys stay."""
    of_agent = {f"opensvc@{name}" for name in (*logins, *gone)}
    keys = {login.key.split()[1] for login in logins.values()}
    kept = [line for line in text.splitlines() if not _is_ours(line) and not (of_agent | keys) & {*line.split()}]
    return "\n".join((*kept, *(f'from="{login.address}" {login.key} {MARK}{name}' for name, login in sorted(logins.items())), ""))


def render_known_hosts(text: str, logins: Mapping[str, Login]) -> str:
    """Return root's file with these nodes' host keys. Another key under the same name does no harm beside the right one."""
    kept = [line for line in text.splitlines() if not _is_ours(line)]
    return "\n".join((*kept, *(f"{name} {key} {MARK}{name}" for name, login in sorted(logins.items()) for key in login.host_keys), ""))


@answerable
def trust_nodes(host: Host, logins: Mapping[str, Login], gone: Sequence[str]) -> None:
    """Trust these nodes, and no others. gone: the names of former ones."""
    keys = HOME / "authorized_keys"
    _write(keys.resolve(), render_authorized_keys(host.read(keys) or "", logins, gone), 0o600, host)
    hosts = HOME / "known_hosts"
    _write(hosts.resolve(), render_known_hosts(host.read(hosts) or "", logins), 0o644, host)
    sections = (f"Host {name}\n  Port {login.port}\n  HostKeyAlias {name}\n" for name, login in sorted(logins.items()))
    _write(CLIENT_CONFIG, f"{HEADING}\n{''.join(sections)}", 0o644, host)
    _admit_root([login.address for login in logins.values()], host)


def _is_ours(line: str) -> bool:
    return line.rpartition(" ")[2].startswith(MARK)


def _admit_root(addresses: Sequence[str], host: Host) -> None:
    """A hardened sshd refuses root. It then gets an exception for the nodes' addresses alone."""
    before = host.read(SERVER_CONFIG)
    if before is None and not (addresses and _refuses_root(addresses[0], host)):
        return
    rules = "  PermitRootLogin prohibit-password\n  AllowUsers root\n  AllowGroups root\n  AuthenticationMethods publickey\n"
    text = f"{HEADING}\nMatch User root Address {','.join(sorted(addresses))}\n{rules}" if addresses else f"{HEADING}\n"
    if text == before:
        return
    host.replace(SERVER_CONFIG, text, 0o644)
    checked = host.run(["sshd", "-t"], SECONDS)
    if checked.code:
        host.remove(SERVER_CONFIG)
        raise ApplyError(f"sshd: {checked.words}; let root log in with a key from {' '.join(addresses)}, and repeat this command")
    control_units(host, "try-reload-or-restart", "ssh")


def _refuses_root(address: str, host: Host) -> bool:
    settings = _read_settings(address, host)
    is_listed = "allowusers" in settings or "allowgroups" in settings
    return is_listed or settings["permitrootlogin"] in ("no", "forced-commands-only")


def _read_settings(address: str, host: Host) -> dict[str, str]:
    """Return the first value of each setting that sshd has for root from an address."""
    # An sshd that its socket starts has not always made that directory.
    host.make_directory(Path("/run/sshd"), 0o755)
    lines = _run(["sshd", "-T", "-C", f"user=root,host={address},addr={address}"], host).splitlines()
    return {line.partition(" ")[0].lower(): line.partition(" ")[2] for line in reversed(lines)}


def _write(file: Path, text: str, mode: int, host: Host) -> None:
    if host.read(file) != text:
        host.replace(file, text, mode)


def _run(argv: Sequence[str], host: Host) -> str:
    done = host.run(argv, SECONDS)
    if done.code:
        raise ApplyError(f"{argv[0]}: {done.words}")
    return done.out
