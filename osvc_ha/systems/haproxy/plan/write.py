"""Which listeners go into the config on disk, and the text they have there on this node. Pure.

A mistake changes nothing that works
------------------------------------
The config on disk is the memory: every node has its own, and it outlives HAProxy, osvc_ha and a reboot. The last good listener stays

- when its service has a mistake in its labels, and the labels no longer ask for that listener;
- when the new one cannot go in: HAProxy refuses it, its credentials are wrong, or another program has its port.

A listener goes when its label is removed, or its service.

How many clients
----------------
A full HAProxy accepts nobody, not even its own questions to `authority`, and then every Redis listener closes. So its limit is the sum
of all listeners' limits, plus some for these questions. HAProxy refuses to start when that needs more files than it may open (two for
a connection, one for a check or a listening address); then the widest listeners become narrower, all alike.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache

from osvc_ha.cluster.labels import placement_of
from osvc_ha.cluster.types import Cluster
from osvc_ha.systems.haproxy.state import (
    MARK,
    METRICS,
    RELAY,
    STARTUP,
    Actual,
    Desired,
    Fragment,
    Server,
    addresses_in,
    binds_in,
    digest_of,
    join_fragments,
    loaded_digest,
    may_share,
    servers_in,
    split_fragments,
    taken,
)
from osvc_ha.systems.haproxy.state.texts import ANY

from .lines import CUT

GROUP = "group "
BOTH = re.compile(r"^(    bind )\*:(\d+)\n(?:    bind \[::\]:\2 v6only\n)?", re.MULTILINE)
STAYS = "the last good listener stays until this is fixed"

MOST_CONNECTIONS = 20000
FDS_PER_CONNECTION = 2
SPARE_FDS = 200
SPARE_CONNECTIONS = 100
# Where nobody has set a limit, one below this is reported.
FEW = 500
MAXCONN = re.compile(r"^    maxconn (\d+)$", re.MULTILINE)
AUTHORITY_FILE = re.compile(r"unix@(\S+/authority\.sock)(?: mode 600)?")

Placements = Mapping[str, str]
_binds_of_file = lru_cache(maxsize=2)(binds_in)


def candidate(actual: Actual, desired: Desired, usable: Iterable[Fragment]) -> str:
    """Return the config that should be on disk now."""
    if actual.text is not None and keeps_last(actual, desired):
        return actual.text
    most, questions, total = limits(actual, desired, sharing(actual, desired))
    usual = min(desired.maxconn or MOST_CONNECTIONS, most)
    preamble = desired.preamble.replace("@MAXCONN@", str(usual)).replace("@QUESTIONS@", str(questions)).replace("@TOTAL@", str(total))
    preamble = _adapt_authority(actual, preamble.replace("@ACCOUNT@", _render_account(actual)))
    return join_fragments(preamble, (text_of(actual, fragment, most) for fragment in usable))


def _render_account(actual: Actual) -> str:
    numbers = {"gid": actual.gid, "uid": actual.uid}
    return "".join(f"    {word} {number}\n" for word, number in numbers.items() if number is not None)


def _adapt_authority(actual: Actual, text: str) -> str:
    """Replace the authority's socket file by a name, where the workers are not root. That includes fragments kept for wrong labels."""
    return text if actual.uid is None else AUTHORITY_FILE.sub(r"abns@\1", text)


def keeps_last(actual: Actual, desired: Desired) -> bool:
    """Do the listeners on disk stay because no label asks for any?"""
    asked = [fragment.key for fragment in desired.fragments]
    there = _last_good(actual.text or "")
    return not desired.allow_empty and not {*asked} - {METRICS, RELAY} and bool({*there} - {METRICS, RELAY})


def judge(actual: Actual, desired: Desired) -> tuple[tuple[Fragment, ...], tuple[str, ...]]:
    """Return the fragments that go in, and a sentence for each that cannot."""
    bar = _Bar(actual, desired)
    most = limits(actual, desired, sharing(actual, desired))[0] if actual.rejected else 0
    usable: list[Fragment] = []
    reasons = [f"{fragment.key}: {STAYS}" for fragment in bar.stays if fragment.port]
    for fragment in desired.fragments:
        text = text_of(actual, fragment, most) if actual.rejected else ""
        refused = actual.rejected.get(digest_of(text)) if text else None
        why = f"HAProxy refuses it: {refused}" if refused else bar.why_not(fragment)
        before = _again(fragment, bar.last) if why else None
        if before is not None and not bar.why_not(before) and not (refused and before.text == text):
            usable.append(before)
            why = f"{why}; {STAYS}"
        elif not why:
            usable.append(fragment)
        if why and (fragment.port or not (fragment.auth or fragment.cert)):
            reasons.append(f"{fragment.key}: {why}")
    return _in_place(usable, bar.stays, tuple(bar.last)), tuple(reasons)


def sharing(actual: Actual, desired: Desired) -> tuple[Fragment, ...]:
    """Return the listeners that share HAProxy's limits. Refused ones count, so that a refusal changes no other listener's text."""
    bar = _Bar(actual, desired)
    fits = (
        fragment
        for fragment in desired.fragments
        if not bar.why_not(fragment) or (fragment.key in bar.last and not bar.why_not(bar.last[fragment.key]))
    )
    return (*fits, *bar.stays)


class _Bar:
    """What keeps a fragment out, whatever HAProxy says of its text. stays: old listeners of services with a mistake in their labels."""

    def __init__(self, actual: Actual, desired: Desired) -> None:
        self.last = _last_good(actual.text or "")
        self._actual = actual
        self._held_only = desired.held_only
        self._ours = _ours(actual)
        self._ports = _of_others(actual.busy, self._ours)
        self._held: Mapping[int, tuple[Fragment, ...]] = {}
        self.stays = tuple(fragment for fragment in _kept(desired, self.last) if not self.why_not(fragment))
        self._held = {
            port: tuple(fragment for fragment in self.stays if fragment.port == port)
            for port in {fragment.port for fragment in self.stays} - {0}
        }

    def why_not(self, fragment: Fragment) -> str:
        """Return the end of a sentence, "" when nothing does."""
        for label, name in (("auth", fragment.auth), ("check_cert", fragment.cert)):
            refused = _refused(self._actual, name, label == "auth")
            if refused:
                return f"osvc.l4.{label}={refused}"
        for rival in self._held.get(fragment.port, ()):
            if not may_share(rival.text, fragment.text):
                return f"port {fragment.port} belongs to {rival.key}, which had it first; choose another osvc.l4.port"
        if fragment.port in self._ports:
            bind = taken(addresses_in(fragment.text), fragment.port, self._actual.busy, self._ours)
            if bind:
                return f"port {fragment.port} on {bind} is taken by another process; `ss -ltnp` shows which"
        if fragment.key in self._held_only and self._ours.isdisjoint((at, fragment.port) for at in addresses_in(fragment.text)):
            return f"port {fragment.port} is left to the service, which runs on this node"
        return ""


@lru_cache(maxsize=2)
def _of_others(busy: frozenset[tuple[str, int]], ours: frozenset[tuple[str, int]]) -> frozenset[int]:
    """Return the ports on which another process listens. Only for these ``taken`` is asked, which reads all ports each time."""
    return frozenset(port for _, port in busy - {("*" if address in ANY else address, port) for address, port in ours})


def text_of(actual: Actual, fragment: Fragment, most: int) -> str:
    """Return a fragment as it stands in this node's file: with credentials, at most ``most`` clients, and the address families of the node.

    HAProxy reads a certificate when it starts. The digest changes the text when the certificate is renewed, and so makes it reload.
    """
    text = _adapt_authority(actual, fragment.text)
    if fragment.cert in actual.certificates:
        text += f"    # {fragment.cert}: {actual.certificates[fragment.cert]}\n"
    for name in (fragment.auth, f"{fragment.auth}.sentinel", STARTUP + fragment.auth) if fragment.auth else ():
        text = text.replace(f"    @AUTH {name}@\n", actual.credentials.get(name, ""))
    return _fitted(text, most, actual.ipv6)


@lru_cache(maxsize=2048)
def _fitted(text: str, most: int, ipv6: bool) -> str:
    text = MAXCONN.sub(lambda found: f"    maxconn {min(int(found.group(1)), most)}", text)
    return BOTH.sub(r"\1*:\2\n\1[::]:\2 v6only\n" if ipv6 else r"\1*:\2\n", text)


def _refused(actual: Actual, name: str, login: bool) -> str:
    if not name:
        return ""
    for file in (name, f"{name}.sentinel") if login else (name,):
        if file in actual.refused:
            return f"{file}: {actual.refused[file]}"
    if login and name not in actual.credentials:
        return f"{name}: no such file in credentials_dir; it should hold `user:password`, mode 0600"
    if not login and name not in actual.certificates:
        return f"{name}: no such file in credentials_dir; it should hold a certificate and its key, as PEM, mode 0600"
    return ""


def _in_place(fragments: Sequence[Fragment], stays: Sequence[Fragment], order: tuple[str, ...]) -> tuple[Fragment, ...]:
    """Each listener that stays keeps its place in the file: a mistake in a label must not even reload HAProxy."""
    found = list(fragments)
    for fragment in stays:
        before = order[: order.index(fragment.key)]
        found.insert(max((number for number, other in enumerate(found, 1) if other.key in before), default=0), fragment)
    return tuple(found)


def _ours(actual: Actual) -> frozenset[tuple[str, int]]:
    """Return the ports that HAProxy itself holds.

    A listener in a file that was never loaded holds none: another program may have the port.
    """
    if not actual.running or actual.digest == loaded_digest(actual.text):
        return _binds_of_file(actual.text) if actual.running else frozenset()
    loaded = {":".join(backend.split(":", 5)[1:5]) for backend, _ in actual.servers}
    parts = "".join(split_fragments(actual.text or "")[1]).split("\nfrontend fe:")[1:]
    return frozenset(bind for part in parts if part.partition("\n")[0] in loaded for bind in binds_in(part))


def placements(cluster: Cluster, path: str) -> Placements:
    """Map each node to what the placement of a service says there."""
    owner = cluster.objects.get(path)
    scope = owner.scope if owner else ()
    return {name: placement_of(owner, cluster.nodes[name]).value for name in scope if owner and name in cluster.nodes}


@lru_cache(maxsize=2)
def _last_good(config: str) -> Mapping[str, Fragment]:
    """Map each key to the fragment as it stands in the config on disk."""
    found = {}
    for text in split_fragments(config)[1]:
        title = text.partition("\n")[0][len(MARK) :]
        key = title if title.startswith(GROUP) else title.partition(" (")[0]
        port = next((port for _, port in binds_in("\n" + text)), 0)
        found[key] = Fragment(key, text, port, tuple(servers_in(text)))
    return found


def _kept(desired: Desired, last: Mapping[str, Fragment]) -> Iterator[Fragment]:
    """Yield the listeners that a mistake in their service's labels would close, and the groups that they need."""
    asked = {fragment.key for fragment in desired.fragments}
    for key, fragment in last.items():
        placed = desired.wrong.get(key, desired.wrong.get(key.rpartition(":")[0]))
        if placed is None or key in asked or key in desired.barred or key.startswith(GROUP):
            continue
        for name, group in last.items():
            if name.startswith(GROUP) and name not in asked and f":{name[len(GROUP) :]}\n" in fragment.text:
                asked.add(name)
                yield group
        yield _placed(fragment, placed)


def _again(fragment: Fragment, last: Mapping[str, Fragment]) -> Fragment | None:
    """The same listener as it was, with today's placements; None when there was none."""
    before = last.get(fragment.key)
    return _placed(before, {server.name: server.admin for server in fragment.servers}) if before else None


def _placed(fragment: Fragment, placed: Placements) -> Fragment:
    def now(server: Server) -> Server:
        elected = ":ro:" not in server.backend and CUT in fragment.text
        return server._replace(admin="ready" if elected else placed.get(server.name, server.admin))

    return Fragment(fragment.key, fragment.text, fragment.port, tuple(map(now, fragment.servers)))


def limits(actual: Actual, desired: Desired, fragments: Iterable[Fragment]) -> tuple[int, int, int]:
    """Return (clients of one listener at most, questions of HAProxy to itself, connections in all): as asked, or fewer when files are too
    few."""
    found = tuple(fragments)
    usual = desired.maxconn or MOST_CONNECTIONS
    # Listeners that share a port share its limit, too.
    ports: dict[int, int] = {}
    for fragment in found:
        if fragment.port:
            ports[fragment.port] = max(_asked(fragment, usual), ports.get(fragment.port, 0))
    asked = sorted(ports.values()) or [usual]
    questions = SPARE_CONNECTIONS + sum(1 for fragment in found for server in fragment.servers if ":rw:" in server.backend)
    usual_binds = len(desired.bind) + actual.ipv6
    binds = sum(max(usual_binds, len(addresses_in(fragment.text) if fragment.port else ())) for fragment in found)
    files = actual.file_limit - SPARE_FDS - sum(len(fragment.servers) for fragment in found) - binds
    room = files // FDS_PER_CONNECTION - questions
    most = asked[-1]
    if sum(asked) > room:
        left = room
        for number, limit in enumerate(asked):
            most = max(1, left // (len(asked) - number))
            if limit > most:
                break
            left -= limit
    return most, questions, sum(min(limit, most) for limit in asked) + questions


def lowered(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return a sentence for each limit that was set and is not reached, and one when no limit was set and little is left."""
    found = sharing(actual, desired)
    most, *_ = limits(actual, desired, found)
    fit = f"needs more than {actual.file_limit} open files, so it is {most} now; raise LimitNOFILE"
    said = [f"maxconn={desired.maxconn} {fit}"] if most < (desired.maxconn or 0) else []
    for fragment in found:
        if (asked := _asked(fragment, 0)) > most:
            said.append(f"{fragment.key}: osvc.l4.maxconn={asked} {fit}")
    if most < FEW and not desired.maxconn and not said:
        said.append(f"each listener takes at most {most} clients, because all share {actual.file_limit} open files; raise LimitNOFILE")
    return tuple(said)


def _asked(fragment: Fragment, usual: int) -> int:
    found = MAXCONN.search(fragment.text) if "maxconn" in fragment.text else None
    return int(found.group(1)) if found else usual
