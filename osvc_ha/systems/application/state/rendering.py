"""The texts that an application, its proxy and its watcher get. Pure.

Each store's name is an address on the application's own network. A small HAProxy listens there, in a network namespace without another
route, and connects to the node's ingress from the node's namespace. So the usual ports clash with nothing, and need no firewall rule.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import asdict

from osvc_ha.cluster import given_files
from osvc_ha.cluster.bindings import MOST, Access, Login
from osvc_ha.cluster.conventions import LOCALHOST
from osvc_ha.cluster.given_files import placeholder
from osvc_ha.cluster.stores import Endpoint
from osvc_ha.systems.application.config import BINDINGS, ENV, HOSTS, LUA, NONE, PROXY, Config

from . import Actual, Desired, Network

KEYS = ("host", "port", "user", "password", "database", "uri")
# The last number of an address. Containers get those below FIRST.
GATEWAY = 1
FIRST = 128
TWO_OKS = b"+OK\r\n+OK\r\n"
LOGIN = rf"""-- Logs a client in to Redis before its first command, and hides the two answers.
core.register_action("log_in", {{"tcp-req"}}, function(txn, user, password, database)
    txn.req:prepend("AUTH " .. user .. " " .. password .. "\r\nSELECT " .. database .. "\r\n")
end, 3)
core.register_action("hide_login", {{"tcp-res"}}, function(txn)
    txn.res:remove(0, {len(TWO_OKS)})
end)
"""
# The ingress ends idle sessions, and keepalives end those of a container that is gone.
HEAD = """global
    maxconn 4000
    no strict-limits
    nbthread 1
    uid 65534
    gid 65534
{lua}
defaults
    mode tcp
    option clitcpka
    timeout connect 5s
    timeout client 24d
    timeout server 24d
"""


def values(access: Access, login: Login, at: Endpoint) -> dict[str, str]:
    """Return the KEYS of a binding, for a client that connects to this endpoint."""
    user, password = (access.binding.user(login.generation), login.password) if access.binding.password else ("", "")
    database = access.database or access.store.database
    return dict(zip(KEYS, (at[0], str(at[1]), user, password, database, access.store.uri(at, user, password, database))))


def published(access: Access, login: Login, config: Config) -> dict[str, str]:
    """Return the keys of the sec object, which is the same on all nodes."""
    at = ("127.0.0.1", access.store.at[1]) if config.engine == NONE else (access.binding.name, access.store.kind.clients.port)
    return values(access, login, at)


def files(actual: Actual, desired: Desired) -> dict[str, str]:
    """Map each file of the application and of the proxy to its text. Every binding has its login by now."""
    config = desired.config
    found = {}
    variables = {}
    logins = {name: bound.login for name, bound in actual.bound.items() if bound.login}
    for name, access in desired.with_login.items():
        own = values(access, logins[name], access.store.at) if config.engine == NONE else published(access, logins[name], config)
        found.update({f"{BINDINGS}/{name}/{key}": value for key, value in own.items()})
        variables.update({f"{name}_{key.replace('uri', 'url')}".upper().replace("-", "_"): value for key, value in own.items()})
        variables.update({access.binding.variable: own["uri"]} if access.binding.variable else {})
    found[ENV] = "".join(f"{variable}={value}\n" for variable, value in variables.items())
    if actual.network is None:
        return found
    prefix = actual.network.prefix
    addresses = _addresses(prefix, actual, desired)
    found[HOSTS] = _render_hosts(addresses, actual.network, desired)
    if desired.accesses:
        needs_lua = not all(binding.password for binding in desired.bindings)
        lua = f"    lua-load {config.file(LUA)}\n" if needs_lua else ""
        lines = (
            line for name, access in desired.accesses.items() for line in _listen(access, logins.get(name), addresses[name], prefix, config)
        )
        found[LUA] = LOGIN
        found[PROXY] = HEAD.format(lua=lua) + "\n".join((*lines, ""))
    return found


def _render_hosts(stores: Mapping[str, str], network: Network, desired: Desired) -> str:
    """Return the hosts file. A container's own address is not known before its start, so its name is left to the engine's DNS.

    Podman's DNS is a package of its own, and older versions know only aliases. There the name is 0.0.0.0: a server that listens on it
    is reached from outside, and a client reaches its own container.
    """
    resolved = desired.config.engine == "docker" or (network.dns and desired.aliased)
    own = {} if resolved else {desired.config.path.rpartition("/")[2]: "0.0.0.0"}  # noqa: S104
    return LOCALHOST + "".join(f"{at} {name}\n" for name, at in {**own, **stores}.items())


def given(text: str, files: Mapping[str, str], actual: Actual, desired: Desired) -> str:
    """Fill in the placeholders of a given file. files: the result of ``files``."""
    known = {placeholder(name, key): files[f"{BINDINGS}/{name}/{key}"] for name in desired.with_login for key in KEYS}
    if actual.network:
        known.update({placeholder(name, "address"): at for name, at in _addresses(actual.network.prefix, actual, desired).items()})
        known[given_files.GATEWAY] = f"{actual.network.prefix}.{GATEWAY}"
    return given_files.PLACEHOLDER.sub(lambda match: known.get(match[0], match[0]), text)


def _addresses(prefix: str, actual: Actual, desired: Desired) -> dict[str, str]:
    """A name keeps its address, because a running container keeps its hosts file."""
    every = [f"{prefix}.{FIRST + number}" for number in range(2 * MOST)]
    rows = (line.partition(" ") for line in actual.files.get(HOSTS, "").splitlines())
    known = {name: at for at, _, name in rows if at in every}
    free = (at for at in every if at not in known.values())
    return {name: known.get(name) or next(free) for name in desired.accesses}


def _listen(access: Access, login: Login | None, address: str, prefix: str, config: Config) -> Iterator[str]:
    yield f"\nlisten {access.binding.name}"
    yield f"    bind {address}:{access.store.kind.clients.port} namespace {config.network}"
    # The node's own programs, and containers of other networks, arrive from the gateway.
    yield f"    tcp-request connection reject if {{ src {prefix}.{GATEWAY} }} || !{{ src {prefix}.0/25 }}"
    if login and not access.binding.password:
        words = f"{access.binding.user(login.generation)} {login.password} {access.database or access.store.database}"
        yield "    tcp-request inspect-delay 24d"
        yield f"    tcp-request content lua.log_in {words} if {{ req.len gt 0 }}"
        yield "    tcp-response inspect-delay 24d"
        yield f"    tcp-response content lua.hide_login if {{ res.payload(0,{len(TWO_OKS)}) -m bin {TWO_OKS.hex()} }}"
    yield f"    server ingress {access.store.at[0]}:{access.store.at[1]}"


def watched(desired: Desired) -> str:
    """Return what the watcher reads at its start."""
    retried = {"retried": desired.retried} if desired.retried else {}
    resolvers = {"resolvers": desired.resolvers} if desired.resolvers else {}
    scheduled = {"scheduled": desired.scheduled} if desired.scheduled else {}
    order = {"config": asdict(desired.config), "containers": desired.containers, **retried, **resolvers, **scheduled}
    return json.dumps(order, sort_keys=True)
