"""Runs programs on a server as root: by ssh with a person's own config, keys and known hosts, on this machine, or through a node."""

from __future__ import annotations

import asyncio
import getpass
import os
import shlex
import socket
import subprocess
import threading
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple, Protocol
from urllib.parse import urlsplit

import asyncssh

from osvc_ha.host import Completed
from osvc_ha.machine import ssh
from osvc_ha.machine.peers import Unreached
from osvc_ha.planner.errors import ConfigError, UnsafePlan

SSH_PORT = 22
CONNECT_SECONDS = 15
ALIVE_SECONDS = 10
# A person may have to look a fingerprint or a password up.
LOGIN_SECONDS = 300
THIS_MACHINE = "this machine"
# An account's own variables must not change what root installs.
AS_ROOT = ("env", "HOME=/root", "LC_ALL=C.UTF-8", "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")


class Person(NamedTuple):
    """Holds the questions to somebody at a terminal."""

    confirm: Callable[[str], bool]
    ask_secret: Callable[[str], str]


class Session(Protocol):
    """Reaches one server. address: where our own connection has found it; "" without one."""

    destination: str
    address: str

    def run(self, argv: Sequence[str], seconds: float, given: bytes = b"") -> Completed:
        """Run a program as root, with this input. Unreached if its end is unknown."""


class LocalSession:
    """This machine."""

    address = ""

    def __init__(self, destination: str = THIS_MACHINE) -> None:
        self.destination = destination

    def run(self, argv: Sequence[str], seconds: float, given: bytes = b"") -> Completed:
        """Run a program in a session of its own, so that Ctrl-C leaves no step half done."""
        try:
            done = subprocess.run([*AS_ROOT, *argv], input=given, capture_output=True, timeout=seconds, start_new_session=True, check=False)
        except subprocess.TimeoutExpired as error:
            raise Unreached(f"{self.destination}: no answer within {seconds:g} s; repeat this command") from error
        return Completed(done.returncode, done.stdout.decode(errors="replace"), done.stderr.decode(errors="replace"))


class HopSession:
    """A node that another node reaches for us."""

    address = ""

    def __init__(self, node: str, through: Session) -> None:
        self.destination = node
        self._through = through

    def run(self, argv: Sequence[str], seconds: float, given: bytes = b"") -> Completed:
        """Run a program by the nodes' own ssh."""
        done = self._through.run(ssh.spell_hop(self.destination, [*AS_ROOT, *argv]), seconds, given)
        if done.code == ssh.SSH_FAILED:
            raise Unreached(f"from {self._through.destination}: {done.words.rpartition('\n')[2]}")
        return done


class SshSession:
    """One connection, which all commands share."""

    def __init__(self, destination: str, connection: asyncssh.SSHClientConnection, is_direct: bool) -> None:
        self.destination = destination
        self.address = str(connection.get_extra_info("peername")[0]) if is_direct else ""
        self._connection = connection
        self._before = () if connection.get_extra_info("username") == "root" else ("sudo", "-n")

    def run(self, argv: Sequence[str], seconds: float, given: bytes = b"") -> Completed:
        """Run a program without a terminal, so that it goes on if we are gone."""
        line = shlex.join([*self._before, *AS_ROOT, *argv])
        try:
            done = _await(self._run_line(line, seconds, given))
        except TimeoutError as error:
            raise Unreached(f"{self.destination}: no answer within {seconds:g} s; repeat this command") from error
        except (OSError, asyncssh.Error) as error:
            raise Unreached(f"{self.destination}: the connection has failed ({error}); repeat this command") from error
        if done.returncode is None:
            raise Unreached(f"{self.destination}: the connection has ended; repeat this command")
        out, err = (stream.decode(errors="replace") if isinstance(stream, bytes) else "" for stream in (done.stdout, done.stderr))
        if done.returncode and self._before and "sudo: " in err:
            raise ConfigError(f"{self.destination}: {err.strip()}; log in as root, or allow this account sudo without a password")
        return Completed(done.returncode, out, err)

    async def _run_line(self, line: str, seconds: float, given: bytes) -> asyncssh.SSHCompletedProcess:
        source: dict[str, Any] = {"input": given} if given else {"stdin": asyncssh.DEVNULL}
        return await self._connection.run(line, timeout=seconds, encoding=None, request_pty=False, **source)


class _Login(asyncssh.SSHClient):
    """Asks what ssh would ask. refusal: why a host key was not taken."""

    def __init__(self, destination: str, person: Person | None) -> None:
        self._destination = destination
        self._person = person
        self._has_asked = False
        self.files: list[Path] = []
        self.alias = ""
        self.refusal = f"its host key is not the one that ssh knows; `ssh {destination} true` says more"

    def validate_host_public_key(self, host: str, addr: str, port: int, key: asyncssh.SSHKey) -> bool:
        """Called for a key that is not among the known hosts."""
        name = self.alias or (host if port == SSH_PORT else f"[{host}]:{port}")
        known = asyncssh.read_known_hosts([str(file) for file in self.files if file.exists()])
        if any(known.match(host, addr, None if port == SSH_PORT else port)[:3]):
            self.refusal = f"its host key has changed, to {key.get_fingerprint()}. If you have reinstalled it, run: ssh-keygen -R '{name}'"
            return False
        question = f"{self._destination} is new here. Its host key is {key.get_fingerprint()}. Trust it?"
        if not (self._person and self._person.confirm(question)):
            self.refusal = f"its host key {key.get_fingerprint()} is not known here; check and accept it by `ssh {self._destination} true`"
            return False
        self.files[0].parent.mkdir(mode=0o700, exist_ok=True)
        with self.files[0].open("a", encoding="utf-8") as sink:
            sink.write(f"\n{name} {key.export_public_key().decode()}")
        return True

    def password_auth_requested(self) -> str | None:
        """Called when no key has been accepted."""
        if self._person is None or self._has_asked:
            return None
        self._has_asked = True
        return self._person.ask_secret(f"Password of {self._destination}")


def open_session(destination: str, person: Person | None) -> Session:
    """Return a session with [USER@]HOST[:PORT], which may be this machine. person: None without a terminal."""
    named = _parse_destination(destination)
    login = _Login(destination, person)
    limits = {"login_timeout": LOGIN_SECONDS if person else CONNECT_SECONDS, "keepalive_interval": ALIVE_SECONDS}
    try:
        options = asyncssh.SSHClientConnectionOptions(**named, **limits, config=(), agent_forwarding=False)
        is_direct = not options.tunnel and not options.proxy_command
        if is_direct and options.port == SSH_PORT and os.geteuid() == 0 and _is_this_machine(options.host):
            return LocalSession(destination)
        files = options.known_hosts if isinstance(options.known_hosts, list) else []
        login.files = [Path(file).expanduser() for file in files or ["~/.ssh/known_hosts"]]
        login.alias = options.host_key_alias or ""
        # An empty list of known hosts would turn their check off.
        known = asyncssh.read_known_hosts([str(file) for file in login.files if file.exists()])
        if is_direct:
            socket.create_connection((options.host, options.port), CONNECT_SECONDS).close()
        connection = _await(_connect(login, known, {**named, **limits}))
    except asyncssh.HostKeyNotVerifiable as error:
        raise UnsafePlan(f"{destination}: {login.refusal}") from error
    except asyncssh.PermissionDenied as error:
        account = named.get("username") or getpass.getuser()
        raise ConfigError(f"{destination}: refuses the login of {account}; `ssh {destination} true` has to work, see ssh-add") from error
    except (OSError, asyncssh.Error, ValueError) as error:
        raise Unreached(f"{destination}: {getattr(error, 'strerror', '') or error}; `ssh {destination} true` has to work") from error
    return SshSession(destination, connection, is_direct)


async def _connect(login: _Login, known: asyncssh.SSHKnownHosts, options: dict[str, Any]) -> asyncssh.SSHClientConnection:
    return await asyncssh.connect(
        **options, known_hosts=known, client_factory=lambda: login, agent_forwarding=False, x509_trusted_certs=None
    )


def _parse_destination(destination: str) -> dict[str, Any]:
    """What is not named is left to ssh's config."""
    user, _, place = destination.rpartition("@")
    is_bare_ipv6 = place.count(":") > 1 and "[" not in place
    with suppress(ValueError):
        parts = urlsplit(f"//[{place}]" if is_bare_ipv6 else f"//{place}")
        if parts.hostname and parts.netloc.strip("[]") == place.strip("[]") and place.split() == [place] and "," not in place:
            # A Host in ssh's config may have capitals, which the parser drops.
            host = parts.hostname if ":" in parts.hostname else place.partition(":")[0]
            return {"host": host, "port": parts.port or (), "username": user or ()}
    raise ConfigError(f"{destination!r}: is no server for ssh; write it like root@203.0.113.1, or root@host:2222")


def _is_this_machine(name: str) -> bool:
    """A server usually has no key with which it could log in to itself."""
    address = str(socket.getaddrinfo(name, SSH_PORT, type=socket.SOCK_STREAM)[0][4][0])
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as probe, suppress(OSError):
        probe.connect((address, SSH_PORT))
        return probe.getsockname()[0] == address or address.startswith("127.")
    return False


@cache
def _start_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="ssh", daemon=True).start()
    return loop


def _await[ResultT](work: Coroutine[Any, Any, ResultT]) -> ResultT:
    return asyncio.run_coroutine_threadsafe(work, _start_loop()).result()
