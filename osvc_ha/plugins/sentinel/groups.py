"""The Redis groups behind the listeners: the addresses of their servers and Sentinels, and what each says about who is master.

The logins are those that the listeners' labels name. ``osvc-ha status`` takes them from the redis resources instead.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from osvc_ha.cluster.listeners import RedisGroup
from osvc_ha.host import Host
from osvc_ha.machine.secret_files import login_in
from osvc_ha.planner.errors import ConfigError, ObserveError
from osvc_ha.planner.values import Tls
from osvc_ha.plugins.sentinel.authority import Claim, View, Vote
from osvc_ha.plugins.sentinel.connections import Answer, Command, Links, Peer
from osvc_ha.plugins.sentinel.protocol import normalize_host

Spots = Mapping[tuple[str, str], str]


@dataclass(frozen=True)
class Group:
    """One Sentinel group: HAProxy's id for it, Sentinel's name, its servers and Sentinels by node, its backends."""

    id: str
    master: str
    servers: tuple[tuple[str, Peer], ...]
    sentinels: tuple[tuple[str, Peer], ...]
    backends: tuple[str, ...]


def list_questions(group: Group) -> dict[Peer, tuple[Command, ...]]:
    """Return what every Sentinel and every server is asked. The epoch is read before the name; authority.py says why."""
    master = ("SENTINEL", "MASTER", group.master)
    name = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", group.master)
    asked: dict[Peer, tuple[Command, ...]] = {peer: (master, name) for _, peer in group.sentinels}
    asked.update({peer: (("ROLE",),) for _, peer in group.servers})
    return asked


def read_answers(links: Links, group: Group, seconds: float) -> Mapping[Peer, Answer]:
    """Ask every Sentinel and every server at once."""
    return links.ask(list_questions(group), seconds)


def group_of(found: RedisGroup, credentials: Path, host: Host) -> Group:
    """Return a group with the logins from the files that the labels name in ``credentials``. ObserveError when one cannot be read."""
    user, secret = read_login(found.auth, credentials, host)
    sentinel_user, sentinel_secret = read_login(f"{found.auth}.sentinel" if found.auth else "", credentials, host)
    # A label names one file for certificate and key, and no CA: see endpoints.load_context.
    tls = Tls("", found.cert, found.cert) if found.tls else None
    servers = tuple((node, Peer(where, port, user, secret, tls)) for node, where, port in found.servers)
    sentinels = tuple((node, Peer(where, found.sentinel_port, sentinel_user, sentinel_secret, tls)) for node, where, _ in found.servers)
    return Group(found.id, found.master, servers, sentinels, found.backends)


def read_login(name: str, credentials: Path, host: Host) -> tuple[str, str]:
    """Return the user and password from a file of ``credentials``.

    No other file is read, or a label could send any file of this node away.
    """
    path = credentials / name
    text = host.read(path) if name and path.parent == credentials else None
    if text is None or not text.strip():
        return "", ""
    try:
        return login_in(text)
    except ConfigError as error:
        raise ObserveError(f"{path}: {error}") from error


def view_of(group: Group, answers: Mapping[Peer, Answer]) -> View:
    """Convert answers to View. A server that was not asked, refused or gave another answer counts as not answering."""
    spots = {(normalize_host(peer.host), str(peer.port)): node for node, peer in group.servers}
    votes = tuple(_parse_vote(node, answers.get(peer), spots) for node, peer in group.sentinels)
    return View(votes, tuple(_parse_claim(node, answers.get(peer), spots) for node, peer in group.servers))


def _parse_vote(sentinel: str, answer: Answer | None, spots: Spots) -> Vote:
    if not isinstance(answer, list) or len(answer) != 2 or not all(isinstance(reply, list) for reply in answer):
        return Vote(sentinel, answered=False)
    facts, name = answer
    fields = dict(zip(facts[::2], facts[1::2]))
    epoch = str(fields.get("config-epoch"))
    if len(name) != 2 or not epoch.isdecimal():
        return Vote(sentinel, answered=False)
    # During a failover SENTINEL MASTER still has the old address, so the two are equal only before the promotion.
    deposing = "failover_in_progress" in str(fields.get("flags")).split(",") and [fields.get("ip"), fields.get("port")] == name
    elected = deposing and fields.get("failover-state") != "wait_start"
    where = normalize_host(str(name[0])), str(name[1])
    return Vote(sentinel, spots.get(where, ":".join(where)), int(epoch), deposing=deposing, elected=elected)


def _parse_claim(node: str, answer: Answer | None, spots: Spots) -> Claim:
    role = answer[0] if isinstance(answer, list) and answer else None
    if not isinstance(role, list) or not role:
        return Claim(node)
    # Until the replica is connected, its new master would refuse writes for want of replicas (-NOREPLICAS).
    linked = role[0] == "slave" and len(role) > 3 and role[3] == "connected"
    follows = spots.get((normalize_host(str(role[1])), str(role[2])), "") if linked else ""
    return Claim(node, str(role[0]), follows)
