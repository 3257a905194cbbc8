"""Settings and logins of the servers and Sentinels: the steps that correct them. Pure.

Redis' replicas log in to their master with masterauth, Sentinels with auth-pass, and to each other with sentinel-pass. After a password was
changed on the servers and in password_file, the Sentinels still have the old one: their open connections go on, and the next one, after a
switch, is refused. The same holds for the Sentinels' own password. A server that was alone never needed masterauth, and could not log in as
a replica.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from osvc_ha.cluster.rights import FINGERPRINT
from osvc_ha.planner.types import Follows, Step
from osvc_ha.systems.redis.state import Actual, Desired, Health, Sentinel, Server

from .steps import Args, at_sentinel, at_server


def server_settings(desired: Desired, node: str) -> Args:
    """Return the CONFIG SET pairs of a redis-server, in the order in which state.Server holds them."""
    return (
        ("min-replicas-to-write", str(desired.min_replicas)),
        ("min-replicas-max-lag", str(desired.config.min_replicas_max_lag)),
        # Without it, Sentinel takes all replicas on loopback or behind NAT for one.
        ("replica-announce-ip", desired.addresses[node]),
    )


def sentinel_settings(desired: Desired, quorum: int) -> Args:
    """Return the SENTINEL SET pairs, in the order in which state.Sentinel holds them."""
    return (
        ("quorum", str(quorum)),
        ("down-after-milliseconds", str(desired.config.down_after)),
        ("failover-timeout", str(desired.config.failover_timeout)),
    )


def bound_quorum(sentinel: Sentinel, desired: Desired) -> int:
    """Return its own quorum, unless that is out of bounds. FOLLOW chooses the number within them, once the group has settled."""
    least = desired.config.quorum or len(desired.members) // 2 + 1
    return sentinel.quorum if least <= sentinel.quorum <= desired.most_quorum else desired.most_quorum


def server_drift(server: Server, desired: Desired) -> Iterator[Step]:
    """Yield CONFIG SET for settings that differ.

    All of them for a server that is about to start, since its old configuration is not read.
    """
    wanted = server_settings(desired, server.node)
    actual = (str(server.min_replicas), str(server.max_lag), server.announce)
    if server.handover:
        return
    if server.answers:
        wanted = tuple(pair for pair, have in zip(wanted, actual) if pair[1] != have)
    if wanted:
        reported = ", ".join(" ".join(pair) for pair in wanted)
        yield Step("set-server", server.node, f"redis-server on {server.node} gets {reported}", (*at_server(desired, server.node), *wanted))


def sentinel_drift(sentinel: Sentinel, desired: Desired, quorum: int) -> Iterator[Step]:
    """Yield SENTINEL SET for settings that differ."""
    have = (str(sentinel.quorum), str(sentinel.down_after), str(sentinel.failover_timeout))
    wanted = tuple(pair for pair, value in zip(sentinel_settings(desired, quorum), have) if pair[1] != value)
    if wanted:
        reported = ", ".join(" ".join(pair) for pair in wanted)
        yield Step(
            "set-sentinel",
            sentinel.node,
            f"the Sentinel on {sentinel.node} gets {reported}",
            (*at_sentinel(desired, sentinel.node), *wanted),
        )


def monitor_step(sentinel: Sentinel, desired: Desired, why: str, master: str = "") -> Step:
    """Plan SENTINEL MONITOR, with all settings. Without ``master``: the one that the node's own redis-server has by then."""
    node = sentinel.node
    settings = sentinel_settings(desired, desired.most_quorum)
    known = desired.addresses[master] if master else ""
    return Step("monitor", node, why, (*at_sentinel(desired, node), ("server", desired.server_at(node)), ("master", known), *settings))


def server_login(server: Server, desired: Desired) -> Iterator[Step]:
    """Plan masterauth and masteruser, where they differ from the keywords."""
    if not server.logs_in and not server.handover:
        yield Step(
            "set-login",
            server.node,
            f"redis-server on {server.node} could not log in to a master: its masterauth is not the password in password_file",
            (("what", "server"), *at_server(desired, server.node)),
        )


def sentinel_logins(actual: Actual, desired: Desired) -> Iterator[Step]:
    """Yield the logins of every Sentinel, when this node's Sentinel has an old password: all of the group share one.

    Not before everybody accepts the new one: a Sentinel that cannot log in takes the master, or the other Sentinel, for dead.
    """
    if not (actual.disk.logs_in or _denied(actual.servers)):
        yield from _new_login(actual, desired, "sentinel", "redis-server", "password_file")
    if not (actual.disk.logs_in_to_sentinels or _denied(actual.sentinels)):
        yield from _new_login(actual, desired, "peer", "the other Sentinels", "sentinel_password_file")


def _denied(asked: Mapping[str, Server | Sentinel]) -> bool:
    return any(server.health is Health.DENIED for server in asked.values())


def _new_login(actual: Actual, desired: Desired, what: str, where: str, keyword: str) -> Iterator[Step]:
    for node in desired.members:
        if actual.sentinels[node].speaks:
            yield Step(
                "set-login",
                node,
                f"the Sentinel on {node} still logs in to {where} with an old password; it gets the one in {keyword}",
                (("what", what), *at_sentinel(desired, node)),
            )


def bound_users(actual: Actual, desired: Desired) -> Iterator[Step]:
    """Plan that this node's replica gets the users of bindings from its master. It may have been down while they changed."""
    bound = actual.read_back.bound
    node = actual.local
    master = actual.here.master
    if actual.masters() == (master,) and bound.keys() >= {node, master} and bound[node] != bound[master]:
        args = (*at_server(desired, node), ("master", desired.server_at(master)))
        why = f"redis-server on {node} has other logins of applications than its master {master}"
        yield Step("copy-users", node, why, args, needs=Follows.MEMBERSHIP, patience=desired.config.ready_timeout)


def upgrade_users(actual: Actual, desired: Desired) -> Iterator[Step]:
    """Plan that logins without a fingerprint get the default rights. The store does this, so no application waits or restarts."""
    bound = actual.read_back.bound
    node = actual.local
    for user, hashes in bound.get(node, {}).items() if actual.masters() == (node,) else ():
        if hashes and not any(found.startswith(FINGERPRINT) for found in hashes):
            members = (node, *(other for other in bound if other != node and bound[other].get(user) == hashes))
            args = (("at", " ".join(map(desired.server_at, members))),)
            yield Step("upgrade-user", user, "the login lacks some of a binding's default rights", args, needs=Follows.MEMBERSHIP)
