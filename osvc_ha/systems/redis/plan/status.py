"""Would a failover work now? And what an operator reads about the group: notes and facts. Pure.

A Sentinel whose port answers is not ready yet: it has to find the replicas (by INFO, every 10 s) and the other Sentinels (by hello
messages, every 2 s). A master killed before that has no successor: Sentinel logs "no-good-slave" and tries again only after twice
failover-timeout (helm/charts#2780, OT-CONTAINER-KIT/redis-operator#1883).
"""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.cluster.our_resources import DOWN_AFTER
from osvc_ha.cluster.own_images import describe_other_image
from osvc_ha.planner.measures import Group, Measures
from osvc_ha.planner.renewal import renewal_notes
from osvc_ha.planner.tuning import differences
from osvc_ha.planner.types import Facts
from osvc_ha.systems.redis.state import Actual, Desired, Health, Sentinel, Server

from .priority import describe_bar
from .roles import astray, disagreement, is_astray, named_master

# Why a replica is not in sync, from its side and from its master's.
#
# Every node reads what all servers report, but only its own log. So a sentence says which node's status has the rest.

BUFFER = "client-output-buffer-limit"
LARGER = f"raise it in the service's [env], such as `redis.{BUFFER} = replica 2gb 1gb 300`"
# What a replica logs when its master closes the connection.
CUT_OFF = ("connection lost", "Connection reset", "Connection with master lost", "I/O error reading")
NO_ROOM = ("short write", "No space left on device", "Disk quota exceeded")


def behind(actual: Actual) -> tuple[Server, ...]:
    """Return the replicas that have a master in the group, and no link to it."""
    return tuple(
        server for server in actual.servers.values() if server.answers and server.master in actual.masters() and not server.link_up
    )


def causes(actual: Actual) -> Iterator[str]:
    """Yield a sentence for each server that cannot write, and for each side of a replica that is not in sync."""
    for server in actual.servers.values():
        if server.unwritten:
            yield f"redis-server on {server.node} cannot write {server.unwritten}; check the free space of its disk"
    logged = " / ".join(actual.disk.logged)
    for replica in behind(actual) if logged else ():
        if actual.local == replica.master:
            remedy = f"; the writes during a copy exceed {BUFFER}: {LARGER}" if "output buffer limits" in logged else ""
            yield f"{replica.node} is not in sync, and its master {actual.local} has logged: {logged}{remedy}"
        elif actual.local == replica.node:
            yield f"{replica.node} has logged: {logged}{_other_side(replica, logged)}"
    if actual.here in behind(actual) and actual.here.copying:
        yield f"{actual.local} receives a full copy from {actual.here.master}"


def _other_side(replica: Server, logged: str) -> str:
    # Redis deletes the part that it has written, so the disk has room again when anybody looks.
    if any(words in logged for words in NO_ROOM):
        return f"; its disk is full before the copy from {replica.master} is complete, so make room there for twice the master's data"
    closed = any(words in logged for words in CUT_OFF)
    guess = f"; {replica.master} cuts a copy off when the writes meanwhile exceed its {BUFFER}" if closed else ""
    return f"{guess}; the status on {replica.master} has the master's reason"


# Each difference between the keywords and this node's servers, and between the members, as a sentence.

BY_HAND = 'set it by hand: "Passwords and rights" in docs/systems/redis.md'
EVERYWHERE = "Redis does not replicate users, so run the same ACL SETUSER or ACL DELUSER, and CONFIG REWRITE, on every member"


def unlike(actual: Actual, desired: Desired) -> Iterator[str]:
    """Yield what the plans cannot correct."""
    yield from _keywords(actual, desired)
    yield from _users(actual)
    yield from differences(actual.read_back.settings, "redis.", actual.tuning.asked)


def _keywords(actual: Actual, desired: Desired) -> Iterator[str]:
    """The configurations are written once, so a keyword that is changed later does not reach them."""
    config = desired.config
    found = actual.read_back
    if actual.here.answers:
        yield from filter(None, [describe_other_image(actual.disk.image, config.image, config.path)])
    for what, keyword, file in (
        # The file of `settings` may have a default user without a password.
        ("redis-server", "password_file", "" if config.settings and config.username else config.password_file),
        ("Sentinel", "sentinel_password_file", config.sentinel_password_file),
    ):
        if file and what in found.no_login:
            yield f"{keyword} is set, but {what} on {actual.local} asks for no password; {BY_HAND}"
    for keyword, directive, file in (
        ("tls_ca", "tls-ca-cert-file", config.tls_ca),
        ("tls_cert", "tls-cert-file", config.tls_cert),
        ("tls_key", "tls-key-file", config.tls_key),
    ):
        if config.tls and found.tls.get(directive, file) != file:
            yield (
                f"{keyword}={file}, but redis-server on {actual.local} uses {found.tls[directive] or 'none'}; stop the instance, change "
                f"{directive} in redis.conf and sentinel.conf, and start it"
            )


def _users(actual: Actual) -> Iterator[str]:
    users = actual.read_back.users
    settings = actual.read_back.settings
    # Each version writes the same rules in its own way.
    one_version = len({member.version for member in settings.values()}) == 1
    for name in sorted({name for known in users.values() for name in known}):
        have = [node for node in users if name in users[node]]
        lack = [node for node in users if node not in have]
        other = [node for node in have if users[node][name] != users[have[0]][name]]
        if lack:
            yield f"the user {name} exists on {' and '.join(have)}, but not on {' and '.join(lack)}; {EVERYWHERE}"
        elif other and one_version:
            yield f"the user {name} has other passwords or rights on {' and '.join(other)} than on {have[0]}; {EVERYWHERE}"


# After a switch Sentinel may wait a whole ping period, 1 s, before it reconnects (sentinelReconnectInstance, last_reconn_time), while
# sentinelCheckSubjectivelyDown already counts. At 1000 ms some runs showed a second failover.
SAFE_DOWN_AFTER = 1500


def missing(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return what keeps a failover from working now, a sentence each. Empty: the group is ready.

    A member whose processes do not answer holds up no other member, as long as a majority of the scope answers.
    """
    present = _present(actual, desired)
    absent = tuple(node for node in desired.members if node not in present)
    if desired.local in absent:
        return tuple(_absence(actual, desired.local))
    if absent and 2 * len(present) <= len(desired.scope):
        return (f"only {len(present)} of {len(desired.scope)} nodes have a server and a Sentinel that answer; missing: {' '.join(absent)}",)
    master = named_master(actual, desired)
    if not master:
        return (disagreement(actual),)
    if master not in actual.servers and any(is_astray(sentinel, desired) for sentinel in actual.sentinels.values()):
        return (astray(master, desired),)
    if actual.servers.get(master, Server(master, Health.SILENT)).role != "master":
        return (f"the Sentinels report {master} as the master, but its redis-server is not a master",)
    found = [line for node in present for line in _blind_spots(actual.sentinels[node], master, present)]
    return (*found, *(line for node in present if node != master for line in _loose_ends(actual.servers[node], master)))


def _present(actual: Actual, desired: Desired) -> tuple[str, ...]:
    return tuple(node for node in desired.members if actual.servers[node].answers and actual.sentinels[node].speaks)


def unready(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return what keeps a failover from working for this member, a sentence each; a part of ``missing``.

    A member that serves stays up while another one joins, leaves or is repaired, as long as its Sentinel sees a majority of the Sentinels
    and a replica in sync. An agent that sees all members change to warn would restart all of them.
    """
    lines = missing(actual, desired)
    here = actual.servers[desired.local]
    watcher = actual.sentinels[desired.local]
    master = named_master(actual, desired)
    if not lines or not (here.answers and watcher.speaks and master in actual.servers) or actual.servers[master].role != "master":
        return lines
    present = _present(actual, desired)
    if 2 * len(present) <= len(desired.scope) and len(present) < len(desired.members):
        return lines
    own = [] if here.node == master else list(_loose_ends(here, master))
    if watcher.master != master or watcher.flags != {"master"} or not _would_work(watcher, desired):
        own += _blind_spots(watcher, master, present)
    return tuple(own)


def _would_work(watcher: Sentinel, desired: Desired) -> bool:
    """Could a failover begin now, and find a replica to promote?"""
    if len(desired.members) == 1:
        return True
    others = len({seen.where for seen in watcher.sentinels if seen.well} & set(desired.members) - {watcher.node})
    # Where the members are no majority of the scope, none can be demanded: see named_master.
    decides = 2 * (1 + others) > len(desired.scope) or 2 * len(desired.members) <= len(desired.scope)
    return decides and any(seen.well and seen.link_up and seen.priority for seen in watcher.replicas)


def _absence(actual: Actual, node: str) -> Iterator[str]:
    if not actual.servers[node].answers:
        yield f"redis-server on {node} {actual.servers[node].health.words}{_because(actual.servers[node].trouble)}"
    if actual.sentinels[node].health is not Health.ANSWERS:
        yield f"the Sentinel on {node} {actual.sentinels[node].health.words}{_because(actual.sentinels[node].trouble)}"
    elif not actual.sentinels[node].monitors:
        yield f"the Sentinel on {node} does not monitor the group"


def _because(words: str) -> str:
    return f" ({words})" if words else ""


def _blind_spots(sentinel: Sentinel, master: str, present: tuple[str, ...]) -> Iterator[str]:
    who = f"the Sentinel on {sentinel.node}"
    if sentinel.master != master:
        yield f"{who} reports {sentinel.master} as the master, not {master}"
        return
    if sentinel.flags != {"master"}:
        yield f"{who} marks the master as {','.join(sorted(sentinel.flags))}"
    others = {seen.where for seen in sentinel.sentinels if seen.well}
    replicas = {seen.where for seen in sentinel.replicas if seen.well and seen.link_up and seen.priority}
    unheard = [node for node in present if node not in others and node != sentinel.node]
    unseen = [node for node in present if node not in replicas and node != master]
    if unheard:
        yield f"{who} sees {len(present) - 1 - len(unheard)} of {len(present) - 1} other Sentinels; missing: {' '.join(unheard)}"
    if unseen:
        yield f"{who} sees {len(present) - 1 - len(unseen)} of {len(present) - 1} replicas in sync; missing: {' '.join(unseen)}"


def _loose_ends(server: Server, master: str) -> Iterator[str]:
    if server.role != "slave":
        yield f"{server.node} is a {server.role}, not a replica of {master}"
    elif server.master != master:
        yield f"{server.node} is a replica of {server.master}, not of {master}" if server.master else f"{server.node} has no master yet"
    elif not server.link_up:
        yield f"{server.node} is not in sync with {master}"


def tilted(actual: Actual) -> tuple[str, ...]:
    """Return the Sentinels that take part in no failover for now, a sentence each."""
    return tuple(
        f"the Sentinel on {node} is in TILT mode, because its clock jumped or it was paused for 2 s; it takes part in no failover for 30 s"
        for node in sorted(actual.sentinels)
        if actual.sentinels[node].tilt
    )


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Warnings although there is nothing to do: Sentinels that disagree, and settings that are risky."""
    lines = [] if named_master(actual, desired) else [disagreement(actual)]
    if desired.config.down_after < SAFE_DOWN_AFTER:
        lines.append(
            f"down_after={desired.config.down_after} is short: Sentinel may take a new master for dead; set at least {SAFE_DOWN_AFTER}"
        )
    if desired.proxy_waits is not None and desired.config.down_after > (desired.proxy_waits or DOWN_AFTER):
        lines.append(
            f"HAProxy does not find down_after={desired.config.down_after} in the service, so it closes the sessions of a busy master "
            f"sooner, by its check_timeout; write `down_after = {desired.config.down_after}` into the service's [env]"
        )
    lines += filter(
        None, (actual.disk.obstacle, actual.disk.exposed_secret, desired.unmounted, *actual.tuning.notes(), *renewal_notes(actual.renewals))
    )
    return (
        *lines,
        *tilted(actual),
        *(line for line in missing(actual, desired) if line not in lines),
        *causes(actual),
        *describe_bar(actual, desired),
        *unlike(actual, desired),
    )


def facts(actual: Actual, desired: Desired) -> Facts:
    """Return the master, the role and lag in bytes of each server, and what each Sentinel sees."""
    master = named_master(actual, desired)
    head = actual.servers[master].offset if master in actual.servers else 0
    found = [("master", master or "nobody")]
    for node in desired.scope:
        found.append((node, _server_fact(actual.servers[node], head)))
        found.append((f"{node} Sentinel", _sentinel_fact(actual.sentinels[node], len(desired.members))))
    return tuple(found)


def _server_fact(server: Server, head: int) -> str:
    if not server.answers:
        return f"redis-server {server.health.value}{_because(server.trouble)}"
    if server.role == "master":
        return f"master at offset {server.offset}, {server.good} replicas in sync, {server.min_replicas} needed to write"
    state = f"{max(0, head - server.offset)} bytes behind" if server.link_up else "not in sync"
    return f"replica of {server.master or 'nobody'}, {state}, priority {server.priority}"


def _sentinel_fact(sentinel: Sentinel, members: int) -> str:
    if not sentinel.speaks:
        return "monitors nothing" if sentinel.health is Health.ANSWERS else sentinel.health.value + _because(sentinel.trouble)
    others = sum(seen.well for seen in sentinel.sentinels)
    replicas = sum(seen.well for seen in sentinel.replicas)
    wanted = max(0, members - 1)
    return f"sees {replicas} of {wanted} replicas and {others} of {wanted} Sentinels, quorum {sentinel.quorum}"


def group(actual: Actual, desired: Desired) -> Group:
    """Return who leads, and who follows."""
    master = named_master(actual, desired)
    master = master if master in actual.masters() else ""
    healthy = [
        node for node in _present(actual, desired) if master and (node == master or not any(_loose_ends(actual.servers[node], master)))
    ]
    quorum = 2 * sum(sentinel.speaks and not sentinel.tilt for sentinel in actual.sentinels.values()) > len(desired.scope)
    lags = {node: max(0, actual.servers[master].offset - actual.servers[node].offset) for node in healthy}
    leader = actual.servers.get(master)
    takes_writes = leader is not None and leader.good >= leader.min_replicas and not leader.refuses_writes
    return Group(master, quorum, len(desired.scope), len(healthy), lags, takes_writes=takes_writes)


def measures(actual: Actual, desired: Desired) -> Measures:
    """Return the group in numbers."""
    return group(actual, desired).measures(desired.local)
