"""The first redis.conf and sentinel.conf of a node. Pure. Written once; after that Redis and Sentinel rewrite them."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator

from osvc_ha.planner.values import is_address
from osvc_ha.systems.redis.config import Config

Lines = tuple[str, ...]

# A port (tcpmux) of the server's own address that refuses connections at once. Not the server's own port: over TLS, Redis would wait for
# its own answer there, 5 s each time (syncWithMaster reads with repl_syncio_timeout).
NOBODY = 1
BY_NAME = ("sentinel resolve-hostnames yes", "sentinel announce-hostnames yes")
EVERY_ADDRESS = "bind * -::*"
DEFAULT_USER = re.compile(r"^user default ", re.MULTILINE)


def render_server(config: Config, host: str, directory: str, password: str, settings: Iterable[tuple[str, str]], given: str = "") -> str:
    """Return redis.conf. It starts as a replica without a master (rule 2 of the plans). AOF is on, so that writes survive a crash.

    given: the file of the keyword `settings`. It comes first, so the keywords win. A default user that it has stays as it is.
    """
    users = _users(config.username, password)
    return _text(
        (
            *given.splitlines(),
            *_listen(config, host, config.port),
            f"dir {directory}",
            f"pidfile {directory}/redis.pid",
            f"logfile {directory}/redis.log",
            "appendonly yes",
            *((f"appendfsync {config.appendfsync}",) if config.appendfsync else ()),
            "repl-diskless-sync-delay 0",
            f"replica-announce-port {config.port}",
            *(f"{key} {value}" for key, value in settings),
            f"replicaof {host} {NOBODY}",
            *(line for line in users if not (line.startswith("user default ") and DEFAULT_USER.search(given))),
            *((f"masterauth {quoted(password)}",) if password else ()),
            *((f"masteruser {config.username}",) if config.username else ()),
        )
    )


def render_sentinel(config: Config, host: str, directory: str, password: str) -> str:
    """Return sentinel.conf, which monitors no group yet. Sentinel resolves and announces host names, or neither (redis#9103)."""
    names = () if is_address(host) else BY_NAME
    return _text(
        (
            *_listen(config, host, config.sentinel_port),
            f"dir {directory}",
            f"pidfile {directory}/sentinel.pid",
            f"logfile {directory}/sentinel.log",
            *names,
            f"sentinel announce-ip {host}",
            f"sentinel announce-port {config.sentinel_port}",
            *_users(config.sentinel_username, password),
            *((f"sentinel sentinel-pass {quoted(password)}",) if password else ()),
            *((f"sentinel sentinel-user {config.sentinel_username}",) if config.sentinel_username else ()),
        )
    )


def _listen(config: Config, host: str, port: int) -> Lines:
    # Never bind to a host name: on its own node it may resolve to 127.0.1.1 (Debian's /etc/hosts).
    bind = (f"bind {host}" if is_address(host) else EVERY_ADDRESS, "protected-mode no", "daemonize no")
    if not config.tls:
        return (*bind, f"port {port}")
    return (
        *bind,
        "port 0",
        f"tls-port {port}",
        f"tls-ca-cert-file {config.tls_ca}",
        f"tls-cert-file {config.tls_cert}",
        f"tls-key-file {config.tls_key}",
        "tls-replication yes",
    )


def _users(username: str, password: str) -> Lines:
    """The default user gets the same password: without one, everybody could log in as it."""
    if not password:
        return ()
    if not username:
        return (f"requirepass {quoted(password)}",)
    return tuple(f"user {name} on {quoted('>' + password)} ~* &* +@all" for name in ("default", username))


def quoted(text: str) -> str:
    """Return a value for redis.conf, with all but letters and digits as ``\\xHH``, so that no character ends the line or the quotes."""
    return '"' + "".join(chr(byte) if chr(byte).isalnum() and byte < 128 else f"\\x{byte:02x}" for byte in text.encode()) + '"'


def _text(lines: Lines) -> str:
    return "# The first configuration, written by osvc_ha. It is not written again: change it as you like.\n" + "\n".join(lines) + "\n"


# redis.conf and sentinel.conf of a node whose address has changed.

ANNOUNCED = re.compile(r'^(?:replica-announce-ip|sentinel announce-ip) +"?([^\s"]+)', re.MULTILINE)
# The beginnings of the lines that may have the node's own address.
OWN = ("bind ", "replica-announce-ip ", "replicaof ", "sentinel announce-ip ", "sentinel monitor ")


def announced(text: str) -> str:
    """Return the address of the node when the file was last written; "" when it does not say."""
    addresses = ANNOUNCED.findall(text)
    return str(addresses[-1]) if addresses else ""


def readdressed(text: str, former: str, now: str, others: Collection[str]) -> str:
    """Return the file with the node's new address.

    others: those of the other nodes. All else stays, the Sentinel's id and epochs above all.
    """
    lines = list(_lines(text, former, now, others))
    if not is_address(now) and any(line.startswith("sentinel ") for line in lines):
        lines = [*(line for line in lines if not line.startswith(tuple(directive.rpartition(" ")[0] for directive in BY_NAME))), *BY_NAME]
    return "\n".join(lines) + "\n"


def _lines(text: str, former: str, now: str, others: Collection[str]) -> Iterator[str]:
    for line in text.splitlines():
        words = [word.strip('"') for word in line.split()]
        if line.startswith("sentinel known-replica ") and not set(words[3:4]) & set(others):
            # Sentinel would make a replica of whatever server has that address now.
            continue
        if not (line.startswith(OWN) and former in words):
            yield line
        elif words[0] == "bind" and not is_address(now):
            yield EVERY_ADDRESS
        else:
            # `bind` may have both already.
            yield " ".join(now if word == former else word for word in words if word != now)
