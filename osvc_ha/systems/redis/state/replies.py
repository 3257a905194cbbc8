"""Server and Sentinel, built from the replies of Redis and Sentinel. Pure."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from osvc_ha.planner.values import joined
from osvc_ha.plugins.sentinel.protocol import Reply, normalize_host
from osvc_ha.systems.redis.state import NEVER, Health, Seen, Sentinel, Server

WRITTEN = {"aof_last_write_status": "its append-only file", "rdb_last_bgsave_status": "its dump"}


@dataclass(frozen=True)
class Names:
    """Finds the node of an address. ``nodes``: names and resolved addresses, as ``spelled`` writes them -> node."""

    nodes: Mapping[str, str]
    port: int
    sentinel_port: int

    def server(self, host: str, port: str) -> str:
        """Return the node of a redis-server's address, or ``host:port``; empty without an address."""
        return self._node(host, port, self.port)

    def sentinel(self, host: str, port: str) -> str:
        """Return the node of a Sentinel's address, or ``host:port``."""
        return self._node(host, port, self.sentinel_port)

    def _node(self, host: str, port: str, ours: int) -> str:
        if not host or port in ("", "0"):
            return ""
        known = self.nodes.get(normalize_host(host)) if port == str(ours) else None
        return known or joined(host, int(port))


def parse_info(text: str) -> dict[str, str]:
    """Parse ``INFO`` as one flat mapping; no key occurs in two sections."""
    pairs = (line.partition(":") for line in text.splitlines() if line and not line.startswith("#"))
    return {key: value for key, _, value in pairs}


def parse_pairs(reply: Reply) -> dict[str, str]:
    """Parse ``[k, v, k, v]``, as CONFIG GET and SENTINEL MASTER answer, as a mapping; empty for anything else."""
    if not isinstance(reply, Sequence) or isinstance(reply, str):
        return {}
    words = [str(word) for word in reply]
    return dict(zip(words[::2], words[1::2]))


def parse_server(node: str, info: Mapping[str, str], settings: Mapping[str, str], handover: bool, names: Names) -> Server:
    """Convert INFO and ``CONFIG GET *replica*`` to Server. Numbers that are missing count as 0."""
    replica = info.get("role") == "slave"
    max_lag = number(settings.get("min-replicas-max-lag"), 10)
    return Server(
        node=node,
        health=Health.LOADING if info.get("loading") == "1" else Health.ANSWERS,
        role=info.get("role", ""),
        master=names.server(info.get("master_host", ""), info.get("master_port", "")) if replica else "",
        link_up=info.get("master_link_status") == "up",
        offset=number(info.get("slave_repl_offset" if replica else "master_repl_offset")),
        keys=sum(
            number(dict(part.split("=", 1) for part in value.split(",")).get("keys"))
            for key, value in info.items()
            if key.startswith("db") and value.startswith("keys=")
        ),
        priority=number(settings.get("replica-priority"), 100),
        min_replicas=number(settings.get("min-replicas-to-write")),
        max_lag=max_lag,
        announce=settings.get("replica-announce-ip", ""),
        good=in_sync(info, max_lag),
        handover=handover,
        has_replicated=number(info.get("total_net_repl_input_bytes")) > 0,
        uptime=number(info.get("uptime_in_seconds")),
        pid=number(info.get("process_id")),
        file=info.get("config_file", ""),
        history=info.get("master_replid", ""),
        lost_for=_lost_for(info),
        unwritten=" and ".join(file for key, file in WRITTEN.items() if info.get(key) == "err"),
        copying=info.get("master_sync_in_progress") == "1",
        quiet_for=max(_lost_for(info), number(info.get("master_last_io_seconds_ago"))),
        clock=number(info.get("server_time_usec")) / 1e6,
        refuses_writes=info.get("aof_last_write_status") == "err" or _is_out_of_memory(info),
    )


def _is_out_of_memory(info: Mapping[str, str]) -> bool:
    used = number(info.get("used_memory")) - number(info.get("mem_not_counted_for_evict"))
    return info.get("maxmemory_policy") == "noeviction" and 0 < number(info.get("maxmemory")) < used


def _lost_for(info: Mapping[str, str]) -> int:
    """Redis says -1 for a link that never was up."""
    seconds = number(info.get("master_link_down_since_seconds"))
    return seconds if seconds >= 0 else NEVER


def in_sync(info: Mapping[str, str], max_lag: int) -> int:
    """Return how many replicas a master has heard from within so many seconds."""
    return sum(_good(value, max_lag) for key, value in info.items() if key[5:].isdigit() and key.startswith("slave"))


def _good(replica: str, max_lag: int) -> bool:
    """``ip=..,port=..,state=online,offset=..,lag=0``: counted as refreshGoodSlavesCount (replication.c) does."""
    fields = dict(part.partition("=")[::2] for part in replica.split(","))
    return fields.get("state") == "online" and number(fields.get("lag"), max_lag + 1) <= max_lag


def parse_sentinel(node: str, master: Reply, address: Reply, replicas: Reply, sentinels: Reply, names: Names) -> Sentinel:
    """Convert SENTINEL MASTER, get-master-addr-by-name, REPLICAS and SENTINELS -> Sentinel.

    The master is what get-master-addr-by-name says: during a failover SENTINEL MASTER still has the old address.
    """
    fields = parse_pairs(master)
    named = [str(word) for word in address] if isinstance(address, list) and len(address) == 2 else ["", ""]
    return Sentinel(
        node=node,
        health=Health.ANSWERS,
        monitors=bool(fields),
        master=names.server(named[0], named[1]),
        deposing="failover_in_progress" in _flags(fields) and (fields.get("ip"), fields.get("port")) == tuple(named),
        epoch=number(fields.get("config-epoch"), -1),
        quorum=number(fields.get("quorum")),
        down_after=number(fields.get("down-after-milliseconds")),
        failover_timeout=number(fields.get("failover-timeout")),
        flags=_flags(fields),
        unreached=fields.get("runid") == "" or "s_down" in _flags(fields),
        settled_for=number(fields.get("role-reported-time")),
        replicas=tuple(sorted((_seen(item, names.server) for item in _items(replicas)), key=_where)),
        sentinels=tuple(sorted((_seen(item, names.sentinel) for item in _items(sentinels)), key=_where)),
    )


def _items(reply: Reply) -> list[dict[str, str]]:
    return [parse_pairs(item) for item in reply] if isinstance(reply, list) else []


def _seen(fields: Mapping[str, str], locate: Callable[[str, str], str]) -> Seen:
    return Seen(
        where=locate(fields.get("ip", ""), fields.get("port", "")),
        flags=_flags(fields),
        link_up=fields.get("master-link-status", "ok") == "ok",
        priority=number(fields.get("slave-priority"), 100),
        down_for=number(fields.get("s-down-time")),
        read_ago=number(fields.get("info-refresh")),
    )


def _where(seen: Seen) -> str:
    return seen.where


def _flags(fields: Mapping[str, str]) -> frozenset[str]:
    return frozenset(filter(None, fields.get("flags", "").split(",")))


def number(text: str | None, default: int = 0) -> int:
    """Return a decimal number, or the default for anything else."""
    try:
        return int(text) if text is not None else default
    except ValueError:
        return default
