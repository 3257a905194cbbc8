"""What a look finds beside the servers' roles: this node's directory and HAProxies, and the settings in force. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Tuple

from osvc_ha.planner.between_members import InForce


@dataclass(frozen=True)
class Disk:
    """What this node's directory has: configurations, the master that its Sentinel remembers, and whether there is any data.

    logs_in, logs_in_to_sentinels: the Sentinel's file has the servers' and the Sentinels' password of the keywords.
    sentinels: ids of the Sentinels that this node's remembers.
    dump: an RDB file that Redis would ignore, because it loads only its append-only file and has none.
    torn: an append-only file that a power cut has left with zeros at its end.
    obstacle: why neither server can start here. careless: a secret that other accounts can read; no new server is started with it.
    logged: the errors in redis.log since replication last worked; read only while a replica is not in sync.
    former: ("server" or "sentinel", address) for each configuration that has another address than the node.
    """

    server_config: bool = False
    sentinel_config: bool = False
    remembers: bool = False
    has_data: bool = False
    logs_in: bool = True
    logs_in_to_sentinels: bool = True
    sentinels: frozenset[str] = frozenset()
    dump: str = ""
    obstacle: str = ""
    careless: str = ""
    logged: Tuple[str, ...] = ()
    former: Tuple[Tuple[str, str], ...] = ()
    torn: str = ""


@dataclass(frozen=True)
class Door:
    """The runtime socket of one local HAProxy, and this group's backends in it."""

    socket: str
    backends: Tuple[str, ...] = ()


@dataclass(frozen=True)
class ReadBack:
    """What the servers have in force, by node. A server that does not tell is missing.

    users: name -> a digest of its rules and passwords. tls: directive -> the file that this node's server uses.
    no_login: "redis-server" and "Sentinel", where that of this node lets everybody in.
    """

    settings: Mapping[str, InForce] = field(default_factory=dict)
    users: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    tls: Mapping[str, str] = field(default_factory=dict)
    no_login: Tuple[str, ...] = ()
