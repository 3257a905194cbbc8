"""START: run Patroni, and wait until this member leads or could take over. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from osvc_ha.planner.types import Plan
from osvc_ha.systems.patroni.config import DATA, IMAGE, STARTED, YML
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.keys import CONFIG, FIRST, HAS, INITIALIZE, PINNED, RESTORE, Position
from osvc_ha.systems.patroni.state.rendering import MARK

from .steps import admit, change, resolve, step, stranger, upkeep, write

# Who starts first, while etcd does not know the cluster: a new service, imported data, or an etcd that was lost.
#
# Each start writes into etcd what its node has. When all have, the node with the newest data goes first; if none has any, whoever sees
# that. A person can name it instead. Nodes with other data wait until it leads. Empty ones need not: their Patroni only waits to copy.


def first(actual: Actual, desired: Desired) -> Plan:
    """Return what has to happen before Patroni is launched here."""
    stored = actual.stored
    local = desired.local
    own = actual.disk.position
    if stored.is_begun:
        return ()
    chosen = stored.raw.get(FIRST, "")
    said = stored.positions
    if chosen == local:
        return _go_first(actual, desired)
    if said.get(local) != own:
        return change(HAS + local, own.text, f"etcd does not know the cluster; tell the others that {local} has {own}", actual, desired)
    # A new database overwrites nothing, so it need not wait for nodes that wait for it.
    missing = [node for node in desired.scope if node not in said and (own.system or node not in desired.waiting)]
    best = chosen or ("" if missing else newest(said, desired))
    if best == local:
        return change(FIRST, local, f"{local} starts first: {listed(said)}", actual, desired)
    if not own.system:
        return ()
    why = f"etcd does not know this cluster, and older data must not lead ({listed(said)}); "
    choose = f"name the node with the newest data: `osvc-ha patroni choose NODE --service {desired.config.path}`"
    why += f"start {best} first" if best else f"start {' '.join(missing)} too, or {choose}" if missing else choose
    if not set([best] if best else missing) & set(desired.staying):
        return resolve(why, desired)
    return step("wait", "first leader", why, desired, patience=desired.config.ready_timeout)


def newest(said: Mapping[str, Position], desired: Desired) -> str:
    """Return the node that has all acknowledged commits; "" when that is not proven.

    A higher timeline wins over more WAL: what a deposed leader wrote after the fork, no replica has confirmed.
    """
    filled = {node: said[node] for node in desired.scope if node in said and said[node].system}
    if len(filled) > 1 and (
        len({position.system for position in filled.values()}) > 1 or not all(position.lsn for position in filled.values())
    ):
        return ""
    best = max(filled, key=filled.__getitem__, default=desired.local)
    # Two primaries on one timeline are copies that went separate ways.
    rivals = {position.lsn for position in filled.values() if position.primary and position.timeline == filled[best].timeline}
    return best if len(rivals) < 2 else ""


def listed(said: Mapping[str, Position]) -> str:
    """Join names for a message."""
    return "; ".join(f"{node} has {position}" for node, position in sorted(said.items()))


def _go_first(actual: Actual, desired: Desired) -> Plan:
    """Only this node may bootstrap, and its Patroni does not run. So an empty key `initialize` is left from an interrupted try."""
    stored = actual.stored
    if stored.raw.get(INITIALIZE) == "":
        why = "an earlier bootstrap was interrupted"
        if actual.disk.filled and stored.positions.get(desired.local) == Position():
            return step("set-aside", DATA, why, desired)
        return change(INITIALIZE, None, why, actual, desired)
    if not actual.disk.filled and RESTORE not in stored.raw and any(position.system for position in stored.positions.values()):
        return resolve(f"{desired.local} was chosen to start first, and has no data ({listed(stored.positions)}); choose another", desired)
    return ()


# A start that waits for others ends well before its step runs out of patience.
MARGIN = 30.0


def start(actual: Actual, desired: Desired) -> Plan:
    """Return the next steps."""
    config = desired.config
    mark = () if STARTED in actual.files or not config.launch else step("write", STARTED, "OpenSVC starts Patroni", desired, payload=MARK)
    error = f"; its log says: {actual.last_error}" if actual.last_error else ""
    if config.launch and not actual.pid:
        launch = step("launch", "patroni", f"Patroni does not run{'' if mark else error}", desired)
        files = (() if actual.given.trouble else write(actual, desired)) + _note_image(actual, desired)
        return _before_launch(actual, desired) or files + mark + launch
    if actual.barred:
        return admit(actual, desired)
    if desired.local not in actual.answers:
        return step("wait", "patroni", f"Patroni does not answer on port {config.rest_port}{error}", desired, patience=config.ready_timeout)
    if other := _other_version(actual, desired):
        return resolve(other, desired)
    why = _unready(actual, desired)
    if not why:
        return mark + upkeep(actual, desired)
    theirs = actual.paused or actual.age > config.ready_timeout
    if theirs:
        why += error
    return mark + step("wait", desired.local, why, desired, patience=config.ready_timeout + MARGIN, theirs=theirs)


def _before_launch(actual: Actual, desired: Desired) -> Plan:
    config = desired.config
    disk = actual.disk
    keys = actual.stored.raw
    for name, text in actual.files.items():
        if not text.startswith(MARK):
            return resolve(f"{config.file(name)} was not written by osvc_ha, so it stays; move it, or set the keyword directory", desired)
    if not desired.etcd:
        return resolve(f"etcd={config.etcd}: no such service; create it from etcd.conf, or set etcd_hosts", desired)
    if actual.given.trouble and not _has_last_good(actual):
        return resolve(actual.given.trouble, desired)
    if actual.no_etcd:
        why = f"no majority of etcd answers ({actual.no_etcd}); start etcd first"
        return step("wait", "etcd", why, desired, patience=config.ready_timeout)
    if other := _other_version(actual, desired):
        return resolve(other, desired)
    if config.image and not actual.choice.image.id:
        return resolve(actual.choice.trouble, desired)
    if disk.unfinished:
        return step("set-aside", DATA, "an earlier copy from the leader was interrupted", desired)
    interrupted = keys.get(FIRST) == desired.local and keys.get(INITIALIZE) == ""
    found = resolve("" if interrupted else disk.obstacle or stranger(actual, desired), desired)
    found = found or admit(actual, desired) or _pin_image(actual, desired) or first(actual, desired)
    return found or (step("keep", "pg_hba.conf", "Patroni writes its own rules, so a copy is kept", desired) if disk.own_rules else ())


def _pin_image(actual: Actual, desired: Desired) -> Plan:
    """Another member may be quicker, so the launch waits for the next check."""
    image = actual.choice.image
    if not desired.config.image or image == actual.stored.image:
        return ()
    return change(PINNED, image.text, f"all members are to run the image {image}", actual, desired)


def _note_image(actual: Actual, desired: Desired) -> Plan:
    text = f"{MARK}{actual.choice.image.text}\n"
    if not desired.config.image or actual.files.get(IMAGE) == text:
        return ()
    return step("write", IMAGE, f"this member is to run the image {actual.choice.image}", desired, payload=text)


def _other_version(actual: Actual, desired: Desired) -> str:
    """A replica can neither copy nor replay the data of another major version."""
    name = actual.stored.leader
    theirs = actual.answers[name].major if name in actual.answers else 0
    if not (theirs and actual.major) or theirs == actual.major:
        return ""
    return (
        f"the leader {name} runs PostgreSQL {theirs}, but programs={desired.config.programs} on {desired.local} has {actual.major}; "
        f"all members need one major version: install PostgreSQL {theirs} here, and name its directory in the keyword programs"
    )


def _has_last_good(actual: Actual) -> bool:
    """After a mistake in the settings, a member of an existing cluster starts with the patroni.yml that it has."""
    return actual.given.only_settings and YML in actual.files and (bool(actual.no_etcd) or actual.stored.is_begun)


def _unready(actual: Actual, desired: Desired) -> str:
    """Return why this member neither serves as the leader, nor could take over; "" when it does or could."""
    stored = actual.stored
    local = desired.local
    server = actual.server
    here = actual.answers[local]
    leader = actual.answers.get(stored.leader)
    if actual.no_etcd:
        return f"no majority of etcd answers, so no failover is possible ({actual.no_etcd})"
    if not stored.leader:
        return _leaderless(actual, desired)
    if here.state == "unknown" and actual.postmaster and desired.config.role in server.trouble:
        return f"{server.trouble}; if somebody has dropped the role {desired.config.role}, create it again as a superuser"
    if here.state != "running" or server.trouble:
        return server.trouble if here.state == "running" else f"PostgreSQL does not serve: Patroni calls it {here.state!r}"
    if stored.leader == local:
        return "" if server.writable or stored.document(CONFIG).get("standby_cluster") else "PostgreSQL is not promoted yet"
    if server.writable:
        return f"PostgreSQL runs as a primary here, but {stored.leader} leads; Patroni has to demote it"
    if here.bystander:
        return ""
    if leader is None:
        return f"the leader {stored.leader} does not answer on port {desired.config.rest_port}"
    if local not in leader.streaming:
        again = desired.config.patronictl(f"reinit {desired.config.scope} {local}")
        remedy = f"if its rewind has failed, or if the WAL that it needs is gone, {again} copies the data anew"
        return f"{local} does not stream from {stored.leader}; {remedy}"
    quorum = stored.document(CONFIG).get("synchronous_mode") == "quorum"
    counts = local in stored.standbys and leader.streaming[local] == "quorum" if quorum else bool(stored.standbys)
    return "" if counts or not stored.is_synchronous else f"{local} is no synchronous standby yet"


def _leaderless(actual: Actual, desired: Desired) -> str:
    stored = actual.stored
    if not stored.is_begun:
        chosen = stored.raw.get(FIRST)
        return f"{chosen} does not lead yet" if chosen else f"there is no database yet; start all of {' '.join(desired.scope)}"
    absent = [node for node in (stored.document("sync").get("leader"), *stored.standbys) if node and node not in actual.answers]
    if not absent:
        return "no member leads yet"
    force = desired.config.patronictl("failover")
    return f"no member leads, and the last commits may be only on {' '.join(absent)}; start there, or accept their loss by {force}"
