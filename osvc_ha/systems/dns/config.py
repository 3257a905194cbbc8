"""Keywords of the dns system, and the frozen Config they become. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from enum import Enum
from ipaddress import ip_address
from pathlib import Path
from typing import Any

from osvc_ha.cluster.label_options import port
from osvc_ha.cluster.seedlist import SEEDLISTS, Seedlist, parse_seedlists
from osvc_ha.cluster.types import full_path
from osvc_ha.planner import keyword
from osvc_ha.planner.errors import ConfigError, Unfit
from osvc_ha.planner.keyword import whole
from osvc_ha.planner.reader import read
from osvc_ha.systems.dns.state.names import absolute, canonical_name, is_below, parse_servers

CLOUDFLARE = "https://api.cloudflare.com/client/v4"
AUTO = "auto"
WITHDRAW = "withdraw"
INGRESS = "ingress"
REROUTE = "reroute"
LONGEST_TTL = 86400
SHORTEST_TTL = 5


class Mode(Enum):
    """How a global name finds its addresses."""

    ROUND_ROBIN = "round-robin"
    VIP = "vip"
    LOAD_BALANCER = "load-balancer"


@dataclass(frozen=True)
class GlobalName:
    """One name for the whole cluster, absolute."""

    name: str
    mode: Mode


def _domain(text: str) -> str:
    found = canonical_name(text)
    if found.startswith("*."):
        raise Unfit("is a wildcard; name the domain itself")
    return found


def _ttl(text: str, default: int) -> int:
    """Return a keyword for seconds, or auto, which Cloudflare's API writes as 1."""

    def read(written: str) -> int:
        return 1 if written == AUTO else whole(written, SHORTEST_TTL, LONGEST_TTL)

    return keyword.value(text, read, str(default), type="number", unit="s", least=SHORTEST_TTL, most=LONGEST_TTL, choices=(AUTO,))


def _globals(text: str, others: Mapping[str, Any]) -> tuple[GlobalName, ...]:
    found: dict[str, GlobalName] = {}
    for word in text.split():
        name, _, mode = word.partition("=")
        if mode not in [mode.value for mode in Mode]:
            raise ConfigError(f"{word!r} is not <name>=<mode>, the mode one of {', '.join(mode.value for mode in Mode)}")
        parsed = GlobalName(absolute(name, others["domain"]), Mode(mode))
        if parsed.name in found:
            raise ConfigError(f"{name} comes twice")
        if parsed.mode is Mode.LOAD_BALANCER and parsed.name.startswith("*."):
            raise ConfigError(f"{word!r}: a load balancer has one host name; name the hosts")
        found[parsed.name] = parsed
    return tuple(found.values())


def _names(text: str, others: Mapping[str, Any]) -> tuple[str, ...]:
    return tuple(absolute(word, others["domain"]) for word in text.split())


def _addresses(text: str) -> tuple[str, ...]:
    try:
        found = [ip_address(word.strip()) for word in text.split(",")]
    except ValueError as error:
        raise ConfigError(f"{error}; want an IPv4, an IPv6, or both separated by a comma") from error
    if len({address.version for address in found}) < len(found):
        raise Unfit("has two addresses of one family; a VIP is one address")
    return tuple(str(address) for address in found)


def _server(text: str) -> str:
    parse_servers(text)
    return " ".join(text.split())


def _path(text: str) -> str:
    if not text.startswith("/"):
        raise Unfit("is not an absolute path")
    return text


def _origin_check(text: str) -> str:
    kind, _, rest = text.partition(":")
    number, slash, _ = rest.partition("/")
    try:
        port(number)
    except ConfigError:
        kind = ""
    if kind not in ("tcp", "http", "https") or (kind == "tcp" and slash):
        raise Unfit("is not tcp:<port>, http:<port>/<path> or https:<port>/<path>")
    return text


def _ingress(text: str) -> str:
    return text if text == AUTO else full_path(text)


def _parse_path(text: str) -> Path:
    return Path(_path(text))


@dataclass(frozen=True)
class Config:
    """The keywords. Names are absolute and canonical; times in seconds; ``path`` is "" by hand; a TTL of 1 is ``auto``."""

    path: str = keyword.value(
        "The service of this resource, as namespace/kind/name. The node that runs it writes. By hand: this node writes.",
        full_path,
        "this one",
        type="service",
        derived=True,
    )
    domain: str = keyword.value("The names that are ours are this one and those below it.", _domain, required=True)
    zone: str = keyword.value("The provider's zone, when it is a parent of domain.", _domain, "the domain", derived=True)
    provider: str = keyword.choice(
        "cloudflare, or rfc2136: a server that takes signed dynamic updates (Knot, BIND, PowerDNS).", "cloudflare", "rfc2136"
    )
    policy: str = keyword.choice(
        "upsert-only: a name that nothing asks for any more stays, and status says so. sync: it is removed.", "upsert-only", "sync"
    )
    node_names: bool = keyword.flag("Write <node>.<domain> and *.<node>.<domain> for every node of the cluster.", True)
    ingress: str = keyword.value(
        "The l4 service: the nodes where it is up are the ingress nodes. auto: the one service here that runs our HAProxy.",
        _ingress,
        type="service",
    )
    global_names: tuple[GlobalName, ...] = keyword.dependent(
        "Names for the whole cluster, each with its mode, separated by spaces, as `*=round-robin redis=vip www=load-balancer`. @ is the "
        "domain itself. round-robin: the ingress nodes; vip: the keyword vip; load-balancer: one of Cloudflare's, over the ingress nodes.",
        _globals,
        (),
        "words",
        name="global",
    )
    vip: tuple[str, ...] = keyword.value(
        "The address of the names in vip mode: an IPv4, an IPv6, or both separated by a comma.", _addresses, empty=(), type="list"
    )
    mongo: tuple[Seedlist, ...] = keyword.value(
        "MongoDB seed lists (mongodb+srv), separated by spaces, as `db=prod/svc/mongo`: the members that this service's replica set has, "
        "or `db=n1:27017,n2,n3/admin?replicaSet=rs0`: these. Only data-bearing, visible members; hosts by name, below the domain.",
        parse_seedlists,
        empty=(),
        type="words",
    )
    node_ttl: int = _ttl("Seconds a resolver may keep the records of a node; auto: what Cloudflare chooses.", 300)
    global_ttl: int = _ttl("The same for the names of `global`.", 60)
    service_ttl: int = _ttl("The same for names that services ask for; a service's own osvc.dns.ttl wins.", 60)
    mongo_ttl: int = _ttl("The same for SRV and TXT records of seed lists.", 60)
    node_proxied: bool = keyword.flag("Serve the nodes' wildcards through Cloudflare's HTTP proxy; never <node>.<domain> itself.")
    global_proxied: tuple[str, ...] = keyword.dependent(
        "Those names of `global` that Cloudflare's HTTP proxy serves, separated by spaces. HTTP(S) only.", _names, (), "words"
    )
    dead_node: str = keyword.choice(
        "What becomes of *.<node>.<domain> after grace: withdraw, or ingress: it points to the ingress nodes. reroute: it does so at once, "
        "and also while the node lives and is no ingress node, as after a drain.",
        WITHDRAW,
        INGRESS,
        REROUTE,
    )
    grace: float = keyword.seconds("Seconds a node has to be silent before dead_node applies.", 300, 0, 86400)
    settle: float = keyword.seconds(
        "Seconds an ingress node has to be back before it returns to a round robin that has others.", 10, 0, 86400
    )
    allow_private: bool = keyword.flag("Publish private, shared (100.64.0.0/10), link-local and loopback addresses too.")
    allow_mass_change: bool = keyword.flag("true: allow a change that removes all of our records, or more than 30 % of ten or more.")
    token_file: str = keyword.value(
        "A file (mode 0600) with the API token. Rights: Zone:DNS:Edit and Zone:Zone:Read of this zone.", _path, type="file"
    )
    token_env: str = keyword.value(
        "The environment variable with the token, as a sec object gives it; token_file wins.", str, "CLOUDFLARE_API_TOKEN"
    )
    api_url: str = keyword.value("Cloudflare's API.", str, CLOUDFLARE)
    account: str = keyword.value("The account that load balancers' pools and monitors belong to.", str, "the zone's", derived=True)
    origin_check: str = keyword.value(
        "How a load balancer checks its origins: tcp:<port>, http:<port>/<path> or https:<port>/<path>.", _origin_check, "tcp:443"
    )
    budget: int = keyword.number(
        "Calls of the API within five minutes, at most, by one node. A user has 1200, all tokens together.", 300, 1, 1200
    )
    server: str = keyword.value(
        "rfc2136: the primary, <host>:<port>, an IPv6 in brackets; several addresses of it are tried in turn.", _server, type="words"
    )
    tsig_key_file: str = keyword.value(
        "rfc2136: a file (mode 0600) with the key that signs, <algorithm>:<name>:<base64>.", _path, type="file"
    )
    timeout: float = keyword.seconds("Seconds one call may take.", 10, 1, 300)
    seedlists: Path = keyword.value(
        "The directory where services on this node tell the members of their replica sets.", _parse_path, str(SEEDLISTS), type="file"
    )
    runtime_dir: Path = keyword.value(
        "The writer's mark and what it remembers live here.",
        _parse_path,
        "/run/osvc_ha/<namespace>.<service>.dns",
        type="file",
        derived=True,
    )

    @property
    def mark_file(self) -> Path:
        """There while this node is the writer."""
        return self.runtime_dir / "writer"

    @property
    def memory_file(self) -> Path:
        """Since when which node is gone, and which ingress node is back."""
        return self.runtime_dir / "memory.json"

    @classmethod
    def parse(cls, keywords: Mapping[str, str]) -> Config:
        """Convert keywords as strings to Config. Raises ConfigError naming the keyword, its value and what would do."""
        given = read(cls, keywords, "dns")
        found = replace(given, zone=given.zone or given.domain, runtime_dir=given.runtime_dir or _runtime_dir(given.path))
        for refusal in _refusals(found):
            raise ConfigError(f"dns: {refusal}")
        return found


KEYWORDS = keyword.keywords_of(Config)


def _runtime_dir(path: str) -> Path:
    namespace, _, name = (path or "//").split("/")
    return Path(f"/run/osvc_ha/{namespace}.{name}.dns" if path else "/run/osvc_ha/dns")


def _refusals(found: Config) -> list[str]:
    """Return what cannot go together, one sentence each."""
    modes = {name.mode for name in found.global_names}
    names = {name.name for name in found.global_names}
    cloudflare = found.provider == "cloudflare"
    ttls = (found.node_ttl, found.global_ttl, found.service_ttl, found.mongo_ttl)
    stray = [name for name in found.global_proxied if name not in names]
    judged = (
        (not is_below(found.domain, found.zone), f"zone={found.zone}: domain={found.domain} is not below it"),
        (bool(modes - {Mode.VIP}) and not found.ingress, "global has a name that follows the ingress nodes; set ingress to the l4 service"),
        (found.dead_node != WITHDRAW and not found.ingress, f"dead_node={found.dead_node}: set ingress to the l4 service, or to auto"),
        (Mode.VIP in modes and not found.vip, "global has a name in vip mode; set vip to the address"),
        (Mode.LOAD_BALANCER in modes and not cloudflare, "load-balancer is Cloudflare's; use round-robin with rfc2136"),
        (not cloudflare and 1 in ttls, "a TTL of auto is Cloudflare's; set it in seconds"),
        (
            not cloudflare and (found.node_proxied or bool(names & set(found.global_proxied))),
            "only Cloudflare has a proxy; set none proxied",
        ),
        (not cloudflare and not found.server, "provider=rfc2136: set server to <host>:<port> of the primary"),
        (bool(stray), f"global_proxied: {', '.join(stray)} is not in global"),
    )
    return [sentence for wrong, sentence in judged if wrong]
