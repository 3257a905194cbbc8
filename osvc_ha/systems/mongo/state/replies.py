"""MemberView, built from mongod's answers. Pure. The caller has converted dates and Timestamps to seconds since the epoch."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any

from . import Health, MemberView, Peer
from .documents import parse_config
from .setconfig import SetConfig, spelled

SYSTEM_DATABASES = frozenset({"admin", "config", "local"})
# The server parameter by which 8.0 logs each connection that asks without a login, although it is quiet.
CONNECTION_LINES = "enableDetailedConnectionHealthMetricLogLines"
Reply = Mapping[str, Any]
# Secrets, what is each member's own or follows from its machine, what the plans set, and what every reply has.
UNCOMPARED = re.compile(
    rf"password|secret|ldap|host|path|directory|file|umask|concurrent|^(tls|ssl)|^(quiet|{CONNECTION_LINES}|ok|operationTime)$",
    re.IGNORECASE,
)


def names_of(hosts: Mapping[str, str]) -> dict[str, str]:
    """Map each node to host:port, inverted and in one spelling, for ``where``."""
    return {spelled(at): node for node, at in hosts.items()}


def _compared(parameters: Reply) -> dict[str, str]:
    simple = ((name, value) for name, value in parameters.items() if isinstance(value, (bool, int, float, str)))
    return {name: value if isinstance(value, str) else json.dumps(value) for name, value in simple if not UNCOMPARED.search(name)}


def parse_view(node: str, replies: Mapping[str, Reply], names: Mapping[str, str]) -> MemberView:
    """Return one mongod that answered.

    replies: by command, without those that it refused: ``hello`` (or ``isMaster``), ``replSetGetStatus``, ``replSetGetConfig`` (with
    commitmentStatus on a primary), ``listDatabases`` (nameOnly), ``getDefaultRWConcern``, ``serverStatus`` (storageEngine and pid),
    ``getParameter``, ``oldest`` ({"ts": seconds} of the first entry of its oplog), ``saved`` (the configuration on its disk, if it says
    that it has none).
    names: host:port -> node, from ``names_of``.
    """
    hello = replies.get("hello", {})
    status = replies.get("replSetGetStatus", {})
    got = replies.get("replSetGetConfig", {})
    starting = bool(hello.get("isreplicaset") and replies.get("saved"))
    document: Reply = replies["saved"] if starting else got.get("config", {})
    databases = replies.get("listDatabases")
    owned = tuple(sorted(str(entry["name"]) for entry in databases["databases"])) if databases else ()
    holds = tuple(name for name in owned if name not in SYSTEM_DATABASES)
    own: Reply = next((entry for entry in status.get("members", ()) if entry.get("self")), {})
    server = replies.get("serverStatus", {})
    logs = replies.get("getParameter", {})
    config = parse_config(document) if document else None
    return MemberView(
        node=node,
        health=Health.ANSWERS,
        initiated=_initiated(hello, document),
        set_name=str(hello.get("setName") or document.get("_id", "")),
        has_data=bool(holds) if databases is not None else _counted(replies),
        databases=holds,
        me=str(hello.get("me", "") or own.get("name", "")),
        primary=str(hello.get("primary", "")),
        state="STARTUP" if starting else _state(hello, status, own),
        optime=float(own.get("optimeDate", 0) or 0),
        oldest=float(replies.get("oldest", {}).get("ts", 0)),
        clock=float(hello.get("localTime", 0) or 0),
        copied=_copied(status.get("initialSyncStatus", {})),
        elected=float(status.get("electionParticipantMetrics", {}).get("newTermStartDate", 0) or 0),
        term=int(status.get("term", -1)),
        config=config,
        # 4.2 has no commitmentStatus: there a configuration is in force when a majority of the voters reports it.
        committed=bool(got.get("commitmentStatus", False)),
        too_stale=bool(status.get("tooStale", False)),
        peers=tuple(_peer(entry, status, names, config) for entry in status.get("members", ()) if not entry.get("self")),
        default_write_concern=str(replies.get("getDefaultRWConcern", {}).get("defaultWriteConcernSource", "")),
        journal_default=bool(document.get("writeConcernMajorityJournalDefault", True)),
        in_memory=server.get("storageEngine", {}).get("persistent", True) is False,
        version=str(server.get("version", "")),
        pid=int(server.get("pid", 0)),
        parameters=_compared(logs),
        logs_checks=bool(logs.get("quiet") and logs.get(CONNECTION_LINES)),
    )


def _copied(progress: Reply) -> float:
    """Progress of an initial sync. The bytes are known from 4.4 on."""
    return float(progress.get("approxTotalBytesCopied", 0) or 0) + float(progress.get("appliedOps", 0) or 0)


def _counted(replies: Mapping[str, Reply]) -> bool | None:
    """A mongod that is not initiated lists no databases. From 5.1 on it counts the collections of users."""
    count = replies.get("serverStatus", {}).get("catalogStats", {}).get("collections")
    return None if count is None else int(count) > 0


def _initiated(hello: Reply, document: Reply) -> bool:
    """A mongod that waits to be initiated says ``isreplicaset``. One without --replSet says neither that nor a set's name."""
    return bool(document or hello.get("setName"))


def _state(hello: Reply, status: Reply, own: Reply) -> str:
    if own or status:
        return str(own.get("stateStr") or STATES.get(int(status.get("myState", -1)), ""))
    if hello.get("isWritablePrimary") or hello.get("ismaster"):
        return "PRIMARY" if hello.get("setName") else ""
    return "SECONDARY" if hello.get("secondary") else ""


STATES = {0: "STARTUP", 1: "PRIMARY", 2: "SECONDARY", 3: "RECOVERING", 5: "STARTUP2", 7: "ARBITER", 9: "ROLLBACK", 10: "REMOVED"}


def _peer(entry: Reply, status: Reply, names: Mapping[str, str], config: SetConfig | None) -> Peer:
    heard = float(entry.get("lastHeartbeatRecv", 0) or 0)
    member = config.at(str(entry.get("name", ""))) if config is not None else None
    healthy = bool(entry.get("health", 0))
    return Peer(
        where=where(str(entry.get("name", "")), names),
        state=str(entry.get("stateStr", "")),
        healthy=healthy,
        # A different keyfile has a field of its own, which is there only in that case.
        trouble=str(entry.get("lastHeartbeatMessage", "")) or ("authentication failed" if entry.get("authenticated") is False else ""),
        silent_for=0.0 if healthy else _silence(heard or (member.added if member is not None else 0.0), status),
        heard=healthy or heard > 0,
        optime=float(entry.get("optimeDate", 0) or 0),
        installed=_installed(entry),
    )


def _silence(since: float, status: Reply) -> float:
    """Return the seconds from ``since``, when it was last reached or added, until the reply; at most as long as the reporting mongod runs.

    All three times come from the reporting mongod's clock. ``lastHeartbeat`` is of no use: it is the time of the last attempt.
    """
    now = float(status.get("date", 0) or 0)
    up = next((float(entry.get("uptime", 0)) for entry in status.get("members", ()) if entry.get("self")), 0.0)
    return max(0.0, min(now - since, up))


def _installed(entry: Reply) -> tuple[int, int]:
    return int(entry.get("configTerm", -1)), int(entry.get("configVersion", -1))


def where(host: str, names: Mapping[str, str]) -> str:
    """Return the node of a member, or its host:port if it runs on none of our nodes."""
    return names.get(spelled(host), host)
