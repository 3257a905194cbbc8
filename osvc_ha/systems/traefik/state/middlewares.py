"""Whether middlewares answer a request from another node as they would answer its client. Pure.

Only the kinds that are known to ignore the client's address count as neutral. A plugin, or a kind of a later Traefik, does not.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import lru_cache
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import NamedTuple

from osvc_ha.cluster.alphabets import shown
from osvc_ha.planner.errors import ConfigError, Unfit
from osvc_ha.planner.values import is_address

NEUTRAL = frozenset(
    {
        *("addprefix", "replacepath", "replacepathregex", "stripprefix", "stripprefixregex", "redirectregex", "redirectscheme"),
        *("basicauth", "digestauth", "buffering", "chain", "circuitbreaker", "inflightreq", "retry"),
        *("compress", "contenttype", "encodedcharacters", "errors", "grpcweb", "headers"),
    }
)
LISTS = ("ipallowlist", "ipwhitelist")
ALLOW_LISTS = tuple(f"{kind}.sourcerange" for kind in LISTS)
# Of one router. A chain counts each time it is named, because Traefik builds it anew each time.
MOST = 256
DOCKER = "docker"

# name@provider -> its options, as in labels: {"ipallowlist.sourcerange": "10.0.0.0/8"}.
Table = Mapping[str, Mapping[str, str]]


class Verdict(NamedTuple):
    """What the middlewares of one router do with the client's address.

    allow: its plain allow lists, which another node can check. inexact: that node would refuse with another answer.
    guard: why only the serving node can decide, "" when there is no such reason. unknown: the names that the table lacks.
    """

    allow: tuple[str, ...] = ()
    inexact: bool = False
    guard: str = ""
    unknown: tuple[str, ...] = ()


def qualified(name: str, provider: str = DOCKER) -> str:
    """Return ``name@provider``. A name without one belongs to the provider of whoever names it."""
    return name if "@" in name else f"{name}@{provider}"


def judge(names: Iterable[str], table: Table, neutral: Collection[str] = ()) -> Verdict:
    """Judge whether middlewares depend on the client's address.

    neutral: the names that the operator vouches for. ConfigError for too many middlewares, or a network that is none.
    """
    allow: list[str] = []
    unknown: list[str] = []
    guard = ""
    inexact = False
    behind = False
    for name in _unchained(names, table, neutral):
        options = table.get(name, {})
        lists = [_networks(name, option, options[option]) for option in ALLOW_LISTS if option in options]
        allow.extend(lists)
        inexact |= bool(lists) and (behind or any(key.endswith(".rejectstatuscode") for key in options))
        behind |= not lists and "chain.middlewares" not in options
        unknown.extend(() if name in table else (name,))
        reader = _reader(options)
        guard = guard or (reader and f"the middleware {shown(name)} ({shown(reader)}) may read the client's address")
    return Verdict(tuple(dict.fromkeys(allow)), inexact, guard, tuple(dict.fromkeys(unknown)))


def proof_of(allow: Iterable[str]) -> str:
    """Return what a node writes into its mark when it has checked the client by these lists; "" for none."""
    lists = ";".join(sorted(allow))
    return lists and hashlib.sha256(lists.encode()).hexdigest()[:8]


def is_within(address: str, networks: tuple[str, ...]) -> bool:
    """Is it in one of these networks? A name is in none."""
    return is_address(address) and any(ip_address(address) in network for network in _parsed(networks))


@lru_cache(maxsize=64)
def _parsed(networks: tuple[str, ...]) -> list[IPv4Network | IPv6Network]:
    found = []
    for network in networks:
        try:
            found.append(ip_network(network.strip(), strict=False))
        except ValueError:
            continue
    return found


def _unchained(names: Iterable[str], table: Table, neutral: Collection[str]) -> Iterator[str]:
    """Yield each middleware in the order in which it acts, and a chain before its members."""
    waiting: list[tuple[str, tuple[str, ...]]] = [(name, ()) for name in reversed(tuple(names))]
    count = len(waiting)
    while waiting:
        if count > MOST:
            raise Unfit(f"has more than {MOST} middlewares with those of its chains; shorten the chains")
        name, within = waiting.pop()
        if name not in within and name not in neutral:
            yield name
            members = table.get(name, {}).get("chain.middlewares", "").split(",", MOST)
            inside = [
                (qualified(member.strip(), name.rpartition("@")[2]), (*within, name)) for member in reversed(members) if member.strip()
            ]
            waiting.extend(inside)
            count += len(inside)


def _reader(options: Mapping[str, str]) -> str:
    """Return the kind of a middleware that is neither neutral nor a plain allow list, else ""."""
    for option in options:
        kind = option.partition(".")[0]
        if ".ipstrategy" in option:
            return f"{kind} with ipstrategy"
        if kind not in NEUTRAL and not (kind in LISTS and f"{kind}.sourcerange" in options):
            return kind or "no kind"
    return ""


@lru_cache(maxsize=256)
def _networks(name: str, option: str, value: str) -> str:
    try:
        return ",".join(str(ip_network(word.strip(), strict=False)) for word in value.split(","))
    except ValueError as error:
        label = f"traefik.http.middlewares.{shown(name.rpartition('@')[0])}.{option}"
        raise ConfigError(f"{label}={shown(value)}: {shown(str(error))}") from error
