"""What the kernel reports of a resource: by drbdsetup, in /proc/drbd and in its log. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from osvc_ha.planner.errors import ObserveError
from osvc_ha.systems.drbd.config import node_name

from . import CONNECTIONS, DISKS, REPLICATIONS, ROLES, STANDALONE, Configured, Peer, PeerVolume, Resource, Split, Volume

# What drbdsetup says of a resource: ``events2`` (8.4 and 9) and ``status --json`` (9).
#
# Both say the same in other words, so the JSON of DRBD 9 is put into those of events2 first (drbd-utils, user/v9/drbdsetup.c).

EVENTS = "drbdsetup events2"
STATUS = "drbdsetup status --json"
Fields = dict[str, str]
# Keys of the JSON, and what events2 calls them.
KEYS = {
    "disk-state": "disk",
    "connection-state": "connection",
    "peer-role": "role",
    "peer-disk-state": "peer-disk",
    "replication-state": "replication",
}
SUSPENSIONS = {"suspended-user": "user", "suspended-no-data": "no-data", "suspended-fencing": "fencing", "suspended-quorum": "quorum"}
# The time left that drbdsetup prints while it does not know the speed.
NEVER = 987654321
# How drbdsetup of 8.4 names the only peer it has; "" while StandAlone.
NAMELESS = ("peer", "")


def parse_events(text: str, name: str) -> Resource | None:
    """Parse ``drbdsetup events2 --now --statistics``: the resource, None when the kernel has none of that name.

    ObserveError for a text that is cut short, or a state that DRBD does not have. 8.4 calls its only peer ``peer``, or "" while StandAlone.
    """
    found: dict[str, list[Fields]] = {"resource": [], "connection": [], "device": [], "peer-device": []}
    ended = False
    for line in text.splitlines():
        words = line.split()
        if words[:2] == ["exists", "-"]:
            ended = True
        elif words[:1] == ["exists"] and len(words) > 2:
            found.get(words[1], []).append({key: value for key, _, value in (word.partition(":") for word in words[2:])})
        elif words:
            raise ObserveError(f"{EVENTS}: unexpected line {line!r}; this version of DRBD is not supported")
    if not ended:
        raise ObserveError(f"{EVENTS}: the output is cut short: {text[-80:]!r}")
    own = {kind: [line for line in lines if line.get("name") == name] for kind, lines in found.items()}
    if not own["resource"]:
        return None
    suspended = own["resource"][0].get("suspended", "no")
    peers = []
    for connection in own["connection"]:
        number = connection.get("peer-node-id", "")
        volumes = [_peer_volume(each, EVENTS) for each in own["peer-device"] if each.get("peer-node-id", "") == number]
        volumes.sort(key=lambda volume: volume.number)
        peers.append(_peer(connection, connection.get("conn-name", ""), tuple(volumes), EVENTS))
    return Resource(
        name,
        _state(own["resource"][0], "role", ROLES, EVENTS),
        tuple(sorted((_volume(device, EVENTS) for device in own["device"]), key=lambda volume: volume.number)),
        tuple(peers),
        suspended="" if suspended == "no" else suspended,
    )


def parse_status(text: str, name: str) -> Resource | None:
    """Parse ``drbdsetup status --json``: the resource, None when the kernel has none of that name. ObserveError for any other text."""
    try:
        document = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise ObserveError(f"{STATUS}: the output is not JSON: {error}") from error
    if not isinstance(document, list):
        raise ObserveError(f"{STATUS}: expected a list, got {str(document)[:60]!r}")
    found = next((resource for resource in document if isinstance(resource, dict) and resource.get("name") == name), None)
    if found is None:
        return None
    peers = []
    for connection in _objects(found, "connections"):
        volumes = tuple(_with_progress(_peer_volume(_fields(each), STATUS), each) for each in _objects(connection, "peer_devices"))
        peers.append(_peer(_fields(connection), str(connection.get("name", "")), volumes, STATUS))
    suspended = ",".join(word for key, word in SUSPENSIONS.items() if found.get(key)) or "user"
    return Resource(
        name,
        _state(_fields(found), "role", ROLES, STATUS),
        tuple(_volume(_fields(service), STATUS) for service in _objects(found, "devices")),
        tuple(peers),
        suspended=suspended if found.get("suspended") else "",
    )


def _objects(found: dict[str, Any], key: str) -> list[dict[str, Any]]:
    value = found.get(key, [])
    if not isinstance(value, list) or not all(isinstance(item, dict) for item in value):
        raise ObserveError(f"{STATUS}: {key} is {str(value)[:60]!r}, not a list of objects")
    return value


def _fields(found: dict[str, Any]) -> Fields:
    """Return a JSON object in the words of events2."""
    words = {True: "yes", False: "no"}
    return {KEYS.get(key, key): words[value] if isinstance(value, bool) else str(value) for key, value in found.items()}


def _with_progress(volume: PeerVolume, found: dict[str, Any]) -> PeerVolume:
    done = found.get("percent-resync-done")
    left = found.get("estimated-seconds-to-finish")
    return replace(
        volume,
        done=float(done) if isinstance(done, (int, float)) else None,
        left=int(left) if isinstance(left, (int, float)) and 0 <= left < NEVER else None,
    )


def _state(fields: Fields, key: str, known: tuple[str, ...], source: str) -> str:
    """Return a state. ObserveError when it is missing or unknown: no decision may rest on half an answer."""
    value = fields.get(key, "")
    if value not in known:
        raise ObserveError(f"{source}: {key} is {value!r}, not one of {' '.join(known)}")
    return value


def _count(fields: Fields, key: str, source: str) -> int:
    """Return a number; 0 when it is left out."""
    value = fields.get(key, "0")
    if not (value.isascii() and value.isdigit() and len(value) < 20):
        raise ObserveError(f"{source}: {key} is {value!r}, not a number")
    return int(value)


def _flag(fields: Fields, key: str) -> bool | None:
    return {"yes": True, "no": False}.get(fields.get(key, ""))


def _volume(fields: Fields, source: str) -> Volume:
    return Volume(
        _count(fields, "volume", source),
        _count(fields, "minor", source),
        _state(fields, "disk", DISKS, source),
        _count(fields, "size", source),
        _flag(fields, "quorum"),
        _flag(fields, "open"),
        client=bool(_flag(fields, "client")),
    )


def _peer(fields: Fields, name: str, volumes: tuple[PeerVolume, ...], source: str) -> Peer:
    connection = _state(fields, "connection", CONNECTIONS, source)
    return Peer(name, connection, _state(fields, "role", ROLES, source), volumes, address=fields.get("peer", "").partition(":")[2])


def _peer_volume(fields: Fields, source: str) -> PeerVolume:
    return PeerVolume(
        _count(fields, "volume", source),
        _state(fields, "peer-disk", DISKS, source),
        _state(fields, "replication", REPLICATIONS, source),
        out_of_sync=_count(fields, "out-of-sync", source),
        client=bool(_flag(fields, "peer-client")),
    )


def with_names(resource: Resource, configured: Configured | None, local: str) -> Resource:
    """Return the resource with its peers named by their ``on`` sections, and with a peer for each other host, connected or not.

    `drbdadm disconnect` of DRBD 9 removes a connection, and a resource that was never connected has none. Both count as StandAlone:
    a peer that DRBD does not mention may still have newer data.
    """
    others = {host.host: host for host in configured.hosts if host.host != local} if configured else {}
    only = next(iter(others)) if len(others) == 1 else ""
    peers = [replace(peer, name=only if only and peer.name in NAMELESS else node_name(peer.name)) for peer in resource.peers]
    peers += [Peer(name, STANDALONE) for name in others if name not in {peer.name for peer in peers}]
    # The kernel reports that a node has no disk only while the node is connected.
    diskless = {name for name, host in others.items() if host.client}
    found = [replace(peer, client=peer.name in diskless or _is_diskless(peer)) for peer in peers]
    return replace(resource, peers=tuple(sorted(found, key=lambda peer: peer.name)))


def _is_diskless(peer: Peer) -> bool:
    return bool(peer.volumes) and all(volume.client for volume in peer.volumes)


# /proc/drbd: the module's version, how far a resync is, and on 8.4 the whole state of a resource at rest.
#
# 8.4 reports the progress of a resync nowhere else. And while nothing moves, this file saves running ``drbdsetup events2``.

VERSION = re.compile(r"version: ([0-9]+(?:\.[0-9]+)*)")
CODE = re.compile(r"^DRBD_KERNEL_VERSION_CODE=0x([0-9a-fA-F]{6})\s*$", re.MULTILINE)
MINOR = re.compile(r"\s*([0-9]{1,7}): cs:")
DONE = re.compile(r".*(?:sync'ed|verified):\s*([0-9]{1,3}(?:\.[0-9]+)?)%")
LEFT = re.compile(r"\s*finish: ([0-9]{1,6}):([0-9]{2}):([0-9]{2})")
# No resync or verify is running, no I/O is suspended (the six flags), and there is a peer or one is waited for.
AT_REST = re.compile(r"^ *([0-9]{1,7}): cs:(Connected|WFConnection) ro:(\w+)/(\w+) ds:(\w+)/(\w+) [ABC] r-----$", re.MULTILINE)
ROW = re.compile(r" *[0-9]{1,7}: ")
OUT_OF_SYNC = re.compile(r" .* oos:([0-9]{1,18})$")
# In the words of events2: the connection, and the replication over it.
STATES = {"Connected": ("Connected", "Established"), "WFConnection": ("Connecting", "Off")}
# Percent done, seconds left.
Progress = tuple[float | None, int | None]
# (number, minor, size in KiB) of each volume.
Shape = tuple[tuple[int, int, int], ...]
Row = tuple[str, str, str, str, str, int]


def parse_version(text: str) -> tuple[int, ...]:
    """Convert ``version: 8.4.11 (api:1/proto:86-101)`` -> (8, 4, 11); () without one."""
    found = VERSION.match(text)
    return tuple(int(part) for part in found.group(1).split(".") if len(part) < 9) if found else ()


def parse_code(text: str) -> tuple[int, ...]:
    """Convert ``drbdadm --version``, which also knows a module that is not loaded yet -> (8, 4, 11); () when there is none."""
    found = CODE.search(text)
    code = int(found.group(1), 16) if found else 0
    return (code >> 16, (code >> 8) & 255, code & 255) if code else ()


def parse_progress(text: str) -> dict[int, Progress]:
    """Map each minor to progress, for minors that move. Never raises: a line of another form is skipped."""
    found: dict[int, Progress] = {}
    minor: int | None = None
    for line in text.splitlines():
        begins = MINOR.match(line)
        done = DONE.match(line)
        left = LEFT.match(line)
        if begins:
            minor = int(begins.group(1))
        elif done and minor is not None:
            found[minor] = (float(done.group(1)), None)
        elif left and minor in found:
            hours, minutes, seconds = (int(part) for part in left.groups())
            found[minor] = (found[minor][0], 3600 * hours + 60 * minutes + seconds)
    return found


def with_progress(resource: Resource, progress: Mapping[int, Progress]) -> Resource:
    """Return the resource with the progress of each volume. For 8.4, where a minor has one peer."""
    minors = {volume.number: volume.minor for volume in resource.volumes}

    def moving(volume: PeerVolume) -> PeerVolume:
        done, left = progress.get(minors.get(volume.number, -1), (None, None))
        return replace(volume, done=done, left=left)

    return replace(resource, peers=tuple(replace(peer, volumes=tuple(map(moving, peer.volumes))) for peer in resource.peers))


def shape_of(shown: Configured, sizes: Mapping[int, int]) -> Shape | None:
    """Return the minors that the kernel has under this name, from ``drbdsetup show``.

    None unless it has one peer, and each size is known.
    """
    here = shown.hosts[0] if len(shown.hosts) == 1 else None
    if here is None or shown.remotes != 1 or not here.minors or len(here.numbers) != len(here.minors):
        return None
    if any(sizes.get(minor, 0) <= 0 for minor in here.minors):
        return None
    return tuple((number, minor, sizes[minor]) for number, minor in zip(here.numbers, here.minors))


def same_shape(resource: Resource) -> Shape | None:
    """Do the same from events2. None unless it has one peer."""
    return tuple((volume.number, volume.minor, volume.size) for volume in resource.volumes) or None if len(resource.peers) == 1 else None


def resting(text: str, name: str, shape: Shape) -> Resource | None:
    """Return the resource. None unless each of its minors is there, at rest, and in the same role and connection as the others."""
    rows = _rows(text)
    found = [rows[minor] for _, minor, _ in shape if minor in rows]
    if len(found) != len(shape) or len({row[:3] for row in found}) != 1:
        return None
    connection, ours, theirs = found[0][:3]
    if {ours, theirs} - set(ROLES) or {disk for row in found for disk in row[3:5]} - set(DISKS):
        return None
    state, replication = STATES[connection]
    peers = tuple(PeerVolume(number, row[4], replication, out_of_sync=row[5]) for (number, _, _), row in zip(shape, found))
    volumes = tuple(Volume(number, minor, row[3], size) for (number, minor, size), row in zip(shape, found))
    return Resource(name, ours, volumes, (Peer(NAMELESS[0], state, theirs, peers),))


def _rows(text: str) -> dict[int, Row]:
    """Of each minor at rest: connection, both roles, both disks, KiB out of sync. A minor with a line of another form is left out."""
    found: dict[int, Row] = {}
    lines = text.splitlines()
    for line, following in zip(lines, lines[1:]):
        rest = AT_REST.match(line)
        differing = OUT_OF_SYNC.match(following)
        if rest and differing and not ROW.match(following):
            minor, connection, ours, theirs, disk, there = rest.groups()
            found[int(minor)] = (connection, ours, theirs, disk, there, int(differing.group(1)))
    return found


# How a split brain is recognised: by the kernel's log, and by the mark on disk that outlives it.

# What the kernel logs right before it drops a connection for good (drbd_receiver.c of 8.4.11 and 9), and what that means.
REASONS: dict[str, str] = {
    "Split-Brain detected": "split brain, both nodes wrote while disconnected",
    "I shall become SyncTarget, but I am primary": "split brain, the peer was written while this node was Primary too",
    "Unrelated data, aborting": "the two disks were never copies of each other (metadata of another resource)",
    "disk size is too small": "the peer's disk is smaller than what is used here",
    "uuid_compare()=-1000": "the two disks were never copies of each other (metadata of another resource)",
    "incompatible after-sb": "the two nodes have different after-sb policies",
    "incompatible": "the two nodes have settings that do not fit together",
    "allow-two-primaries": "both nodes are Primary, which the configuration does not allow",
    "Multiple primaries not allowed": "both nodes are Primary, which the configuration does not allow",
}
SPLIT = "split brain"
LINE = re.compile(r"(?:\[[^\]]*\] ?)?(?:drbd ([^\s:/]+)[^:]*|block drbd([0-9]{1,7})): (.*)")
AGREED = re.compile(r"conn\( \S+ -> (Connected|WFBitMap|SyncS|SyncT)")
UNKNOWN = "unknown"


def parse_reason(text: str, name: str, minors: tuple[int, ...]) -> str:
    """Read from ``dmesg``: why the connection was dropped last, "" when the log has no reason, or the two have connected since.

    It completes a sentence. The only decision that rests on it is to leave a mark of a split brain.
    """
    reason = ""
    for line in text.splitlines():
        found = LINE.match(line)
        if found is None or not (found.group(1) == name or (found.group(2) and int(found.group(2)) in minors)):
            continue
        message = found.group(3)
        if AGREED.search(message):
            reason = ""
        reason = next((words for key, words in REASONS.items() if key in message), reason)
    return reason


def parse_split(text: str) -> Split:
    """Return the mark, ``name=value`` lines of hooks/marking.py or our own.

    Never raises: the file itself is the mark, whatever is in it.
    """
    values = {name: value.strip() for name, _, value in (line.partition("=") for line in text.splitlines())}
    # DRBD 9 names the peer by its number, and passes the names of all numbers.
    peer = values.get("DRBD_PEER") or values.get(f"DRBD_NODE_ID_{values.get('DRBD_PEER_NODE_ID', '')}", "")
    return Split(values.get("at", ""), values.get("why", "") != UNKNOWN, peer)


def render_split(at: str, known: bool) -> str:
    """Return a mark of our own. at: the time, as ISO 8601."""
    return f"at={at}\n" + ("" if known else f"why={UNKNOWN}\n")
