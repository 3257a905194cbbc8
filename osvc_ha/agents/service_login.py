"""The generated login of a service. The agents store it for the whole cluster, and each node has it in files for the servers.

A service gets one if its [env] names the generated files. Services with password files of their own get none.

Two nodes may start at the same moment and must use the same password. The first password is therefore computed from values that only the
cluster's nodes know: the agents' encryption key and the service's id. After that, the value stored by the agents counts.
"""

from __future__ import annotations

import hashlib
import hmac
import json
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from osvc_ha.agents import raw, rest
from osvc_ha.agents.config_files import config_file, superseding
from osvc_ha.agents.om_calls import attempt_om
from osvc_ha.agents.sockets import find_agent
from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.reading import parse_json
from osvc_ha.cluster.references import referred
from osvc_ha.cluster.types import Sections, full_path
from osvc_ha.host import Host
from osvc_ha.machine.output import note
from osvc_ha.machine.secret_files import is_open, one_line
from osvc_ha.planner.errors import ApplyError, ConfigError, ObserveError

# Stores secrets in the agents' ``sec`` objects, which they encrypt and copy to every node.
#
# A secret is passed through the agent's socket or the standard input of ``om``, never in arguments or messages.

SECONDS = 5.0
# On a busy machine, 2.1's ``om`` takes seconds, and its daemon knows a new object a moment later.
OM_SECONDS = 40.0
KNOWN_SECONDS = 15.0
CLUSTER = {"2.1": "cluster", "3": "root/ccfg/cluster"}


class Sec:
    """One ``sec`` object, by its full path (``prod/sec/redis``). Reading raises ObserveError, writing ApplyError."""

    def __init__(self, path: str, host: Host) -> None:
        self.path = path
        self._host = host
        self._agent_socket = find_agent()

    def read(self, key: str) -> str:
        """Return the value of a key; "" if the key or the object does not exist."""
        value = self.read_plain(key)
        note(value)
        return value

    def read_plain(self, key: str) -> str:
        """Return the value of a key, without hiding it in our output."""
        if self._agent_socket.agent == "2.1":
            return str(self._ask("GET", key=key).get("data") or "")
        status, body = self._host.request(
            str(self._agent_socket.socket), "GET", f"{self._route}/data/key?{urlencode({'name': key})}", SECONDS
        )
        # For a missing object the answer is 200 with an empty body.
        if status not in (200, 404):
            raise ObserveError(f"agent 3: {self.path}, key {key}: HTTP {status}: {shown(body.strip())}")
        return body if status == 200 else ""

    def write(self, key: str, value: str, word: str = "add") -> None:
        """Store a value. The object is created if it does not exist. word: `change` for a key that exists."""
        note(value)
        self.put(key, value, word)

    def put(self, key: str, value: str, word: str = "change") -> None:
        """Store a value, without hiding it in our output."""
        if not self.exists():
            self._om("create")
            self._host.wait(self.exists, KNOWN_SECONDS, every=0.2)
        with superseding(self.path):
            if self._agent_socket.agent == "3":
                self._om("key", word, "--name", key, "--from", "-", text=value)
            elif "error" in self._ask("POST", key=key, data=value):
                raise ApplyError(f"agent 2.1 does not store the key {key} of {self.path}; see its log")

    def delete(self) -> None:
        """Delete the object on all nodes."""
        if self.exists():
            self._om("delete")

    def exists(self) -> bool:
        """Does this node's agent know the object?"""
        if self._agent_socket.agent == "3":
            # For a missing object the agent returns an empty config, or none.
            return bool(self.config_of(self.path))
        # For a missing object the error is the object's name, as a KeyError prints it.
        return self._ask("GET", key="-").get("error") != repr(raw.short(self.path))

    def cluster_secret(self) -> str:
        """Return the key with which the agents encrypt; the same on every node."""
        secret = self.config_of(CLUSTER[self._agent_socket.agent]).get("cluster", {}).get("secret", "")
        if not secret:
            raise ObserveError(
                f"agent {self._agent_socket.agent}: cluster.secret is not set in the cluster's config, so it cannot store secrets"
            )
        note(secret)
        return secret

    def config_of(self, path: str) -> Sections:
        """Return the config of an object, unevaluated."""
        read = raw.config if self._agent_socket.agent == "2.1" else rest.config
        return read(self._host, self._agent_socket.socket, path)

    @property
    def _route(self) -> str:
        return f"/api/object/path/{quote(self.path)}"

    def _ask(self, method: str, **options: str) -> Mapping[str, Any]:
        """Ask agent 2.1 about a key of the object. raw.ask is not used, because its messages contain the question's values."""
        request = {"action": "key", "method": method, "options": {"path": raw.short(self.path), **options}}
        seconds = OM_SECONDS if method == "POST" else SECONDS
        reply = self._host.exchange(str(self._agent_socket.socket), json.dumps(request) + raw.END, seconds, raw.END)
        return parse_json(reply.rstrip(raw.END), f"agent 2.1: {self.path}")

    def _om(self, *words: str, text: str = "") -> None:
        done = attempt_om((raw.short(self.path), *words), self._host, OM_SECONDS, text=text)
        if done.code:
            raise ApplyError(f"om {self.path} {' '.join(words)}: {done.words}")


def list_secs(namespace: str, host: Host) -> list[str]:
    """Return the paths of the sec objects that this node has in a namespace. The agent's files are much cheaper than its status."""
    names = host.names(config_file(f"{namespace}/sec/any").parent)
    return [f"{namespace}/sec/{name.removesuffix('.conf')}" for name in names if name.endswith(".conf")]


SECRETS = "/etc/osvc_ha/secrets"
PROXY = "/etc/osvc_ha/credentials"
PASSWORD = "password"
KEYFILE = "keyfile"
# The Sentinels have a separate password: a running server can change its password, a Sentinel cannot.
SENTINEL = "sentinel"
FOLDER = 0o700
FILE = 0o600
# After its creation, an object takes a moment to reach every node's agent.
SETTLE_SECONDS = 30.0
OPEN = "password_file is empty, so everybody who reaches the server may read and write; name a file, or set allow_no_password=true"


def kept_at(service: str) -> str:
    """Convert prod/svc/redis to prod/sec/redis-osvc-ha, the object that the agents store."""
    namespace, _, name = full_path(service).split("/")
    return f"{namespace}/sec/{name}-osvc-ha"


def files_of(service: str) -> dict[str, tuple[str, str]]:
    """Map each file to (the key of its content, the text before it in the file)."""
    namespace, _, name = full_path(service).split("/")
    own = f"{SECRETS}/{namespace}.{name}"
    proxy = f"{PROXY}/{namespace}.{name}"
    return {
        f"{own}/{PASSWORD}": (PASSWORD, ""),
        f"{own}/{KEYFILE}": (KEYFILE, ""),
        f"{own}/{SENTINEL}": (SENTINEL, ""),
        # HAProxy's checks log in with `user:password`, here without a user. The second file is for the Sentinels.
        proxy: (PASSWORD, ":"),
        f"{proxy}.sentinel": (SENTINEL, ":"),
    }


def wanted(service: str, env: Mapping[str, str]) -> dict[str, tuple[str, str]]:
    """Return the files that the service names in its [env]."""
    namespace, _, name = full_path(service).split("/")
    named = {value.replace("{namespace}", namespace).replace("{name}", name) for value in env.values()}
    files = files_of(service)
    if env.get("image") and env.get("server_username"):
        # The default user of such a store may be its application's.
        files[f"{PROXY}/{namespace}.{name}"] = PASSWORD, f"{env['server_username']}:"
    # HAProxy expects the Sentinels' file next to the one that is named.
    return {file: what for file, what in files.items() if file.removesuffix(".sentinel") in named}


def pem_of(service: str) -> str:
    """Return the file with the certificate that HAProxy's checks show to servers that speak TLS."""
    namespace, _, name = full_path(service).split("/")
    return f"{PROXY}/{namespace}.{name}.pem"


def _certificate(service: str, env: Mapping[str, str], host: Host) -> dict[str, str]:
    """That file, from the service's own certificate and key. Empty without TLS, and where one is missing: the start names it."""
    namespace, _, name = full_path(service).split("/")
    words = {"namespace": namespace, "name": name}
    label, tls, *files = (referred(env.get(key, ""), env, words) for key in ("osvc.l4.check_cert", "tls", "tls_cert", "tls_key"))
    if label != pem_of(service) or tls.strip().lower() != "true":
        return {}
    texts = [host.read(Path(file)) if file else None for file in dict.fromkeys(files)]
    return {} if None in texts else {label: "".join(f"{text}".rstrip("\n") + "\n" for text in texts)}


def prepare(service: str, host: Host, allowed: bool = False) -> tuple[str, ...]:
    """Create the login if it does not exist, and write this node's files. Returns messages about what was done or failed.

    allowed: the service may run without a password. Otherwise a service that names no password file gets a ConfigError.
    """
    give_up = host.monotonic() + SETTLE_SECONDS
    while True:
        try:
            texts = _texts(service, host, allowed)
            break
        except (ApplyError, ObserveError) as error:
            if _there(service, host):
                return (f"this node's password files stay unchanged: {error}",)
            if host.monotonic() > give_up:
                raise
            host.sleep(0.5)
    changed = [file for file, text in texts.items() if host.read(Path(file)) != text or is_open(host.mode(Path(file)))]
    for file in changed:
        host.replace(Path(file), texts[file], FILE, FOLDER)
    return tuple(f"wrote {file}" for file in changed)


def _texts(service: str, host: Host, allowed: bool) -> dict[str, str]:
    sec = Sec(kept_at(service), host)
    env = sec.config_of(service).get("env", {})
    if not allowed and not env.get("password_file"):
        raise ConfigError(OPEN)
    files = wanted(service, env)
    kept = {key: sec.read(key) for key in dict.fromkeys(key for key, _ in files.values())}
    if not all(kept.values()):
        # The newest copy of the object replaces all others, and this node's copy may still lack a key that its agent shows.
        for key in filter(kept.get, kept):
            with suppress(ApplyError):
                sec.write(key, kept[key])
    values = {key: _value(key, found, service, sec, host) for key, found in kept.items()}
    return {**{file: f"{before}{values[key]}\n" for file, (key, before) in files.items()}, **_certificate(service, env, host)}


def show(service: str, host: Host) -> str:
    """Return the password. ConfigError when none was generated."""
    found = Sec(kept_at(service), host).read(PASSWORD)
    if not found:
        why = "osvc_ha generates one before the first start if the service's template names the generated file"
        raise ConfigError(f"{full_path(service)}: has no generated password; {why}")
    return found


def change(service: str, password: str, host: Host, key: str = PASSWORD) -> None:
    """Have the agents store another password."""
    Sec(kept_at(service), host).write(key, password, "change")


def forget(service: str, host: Host) -> None:
    """Remove this node's files. Other nodes with data keep theirs, and a start there restores a login that the agents have lost."""
    for file in _there(service, host):
        host.remove(Path(file))
    for folder in (*dict.fromkeys(Path(file).parent for file in files_of(service)), Path(SECRETS)):
        host.remove_directory(folder)


def release(service: str, host: Host) -> None:
    """Delete the login from the agents, because the last instance is purged."""
    Sec(kept_at(service), host).delete()


def computed(key: str, service: str, identity: str, secret: str) -> str:
    """Return the first password: 160 bits that can only be computed with the cluster's secret."""
    return hmac.new(secret.encode(), f"osvc_ha {key} {full_path(service)} {identity}".encode(), hashlib.sha256).hexdigest()[:40]


def _value(key: str, kept: str, service: str, sec: Sec, host: Host) -> str:
    """Return the value stored by the agents, else the one in this node's files, else a new one."""
    if kept:
        try:
            return one_line(kept)
        except ConfigError as error:
            raise ConfigError(f"{sec.path}, key {key}: {error}") from error
    earlier = host.read(Path(next(file for file, (what, before) in files_of(service).items() if what == key and not before)))
    identity = sec.config_of(service).get("DEFAULT", {}).get("id", "")
    value = one_line(earlier) if earlier and earlier.strip() else computed(key, service, identity, sec.cluster_secret())
    try:
        sec.write(key, value)
    except ApplyError:
        # Another node may have stored one in the meantime.
        value = sec.read(key)
        if not value:
            raise
    return value


def _there(service: str, host: Host) -> tuple[str, ...]:
    return tuple(file for file in (*files_of(service), pem_of(service)) if host.read(Path(file)) is not None)
