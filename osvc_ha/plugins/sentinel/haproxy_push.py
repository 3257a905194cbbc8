"""Tell a local HAProxy who may write, through its runtime socket: ``backends_of`` and ``grant``. ``group`` is a ``group_id``.

HAProxy's own checks come to the same result, and this only makes it faster. So a caller may ignore every error from here.

The configuration must have a stick table ``lease`` (string keys, store gpt0, expire 3s), where 1 grants and 2 revokes ``<group>:<node>``
until it expires, and backends ``l4:<listener>:rw:<group>`` whose servers have the names of their nodes.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.plugins.sentinel.listeners import make_group_id

SOCKET_SECONDS = 0.5
GRANTED = 1
REVOKED = 2
# The manual names this module, so its names stay.
group_id = make_group_id


def backends_of(host: Host, socket: str, group: str) -> dict[str, tuple[str, ...]]:
    """Map each backend to its servers, for the group's single-writer listeners. ObserveError when the socket does not answer."""
    text = host.exchange(socket, "show servers state\n", SOCKET_SECONDS)
    lines = text.splitlines()
    if not lines or lines[0].strip() != "1":
        raise ObserveError(f"{socket}: this is not HAProxy's runtime API, it answered {_shorten_answer(text)!r}")
    found: dict[str, list[str]] = {}
    for line in lines[1:]:
        words = line.split()
        if len(words) > 3 and words[1].startswith("l4:") and words[1].endswith(f":rw:{group}"):
            found.setdefault(words[1], []).append(words[3])
    return {backend: tuple(sorted(servers)) for backend, servers in sorted(found.items())}


def grant(
    host: Host, socket: str, group: str, node: str, others: Sequence[str], backends: Sequence[str], seconds: float = SOCKET_SECONDS
) -> None:
    """Open ``node`` and close ``others``, in one exchange of at most ``seconds``.

    The leases come first, so that every check from now on gives the same result. The new server comes up before the old ones go down,
    because that closes their sessions (on-marked-down shutdown-sessions), and clients that connect again at once must find a server.
    ApplyError with HAProxy's words for a refused command.
    """
    refused = _shorten_answer(host.exchange(socket, "; ".join(commands(group, node, others, backends)) + "\n", seconds))
    if refused:
        raise ApplyError(f"{socket}: {refused}")


def commands(group: str, node: str, others: Sequence[str], backends: Sequence[str]) -> tuple[str, ...]:
    """Return the runtime commands of one grant, in order."""
    words = [f"set table lease key {group}:{other} data.gpt0 {REVOKED}" for other in others]
    words.append(f"set table lease key {group}:{node} data.gpt0 {GRANTED}")
    words += [f"set server {backend}/{node} health up" for backend in backends]
    words += [f"set server {backend}/{other} health down" for backend in backends for other in others]
    return tuple(words)


def cut_old_workers(host: Host, master_socket: str, backend: str, server: str) -> int:
    """End the sessions to one server that are left in workers from before a reload. Result: how many there were."""
    return cut_sessions(host, master_socket, {(backend, server)})


def cut_sessions(host: Host, master_socket: str, servers: Collection[tuple[str, str]]) -> int:
    """End the sessions that old workers still have to these servers, each (backend, server). Return their number.

    An old worker checks no servers any more (haproxy: stop_proxy), so these sessions would stay with a former master until
    hard-stop-after. ObserveError when the master process does not answer; a worker that ends meanwhile is no error.
    """
    cut = 0
    for pid in old_workers(host.exchange(master_socket, "show proc\nquit\n", SOCKET_SECONDS)):
        text = host.exchange(master_socket, f"@!{pid} show sess\nquit\n", SOCKET_SECONDS)
        # One by one: there, `shutdown sessions server` answers "Proxy is disabled."
        found = [line.partition(":")[0] for line in text.splitlines() if _parse_destination(line) in servers]
        for session in found:
            host.exchange(master_socket, f"@!{pid} shutdown session {session}\nquit\n", SOCKET_SECONDS)
        cut += len(found)
    return cut


def _parse_destination(session: str) -> tuple[str, str]:
    _, _, rest = session.partition(" be=")
    backend, _, rest = rest.partition(" srv=")
    return backend, rest.partition(" ")[0]


def old_workers(text: str) -> tuple[int, ...]:
    """Return the pids under ``# old workers`` in the master's ``show proc``."""
    _, _, rest = text.partition("# old workers\n")
    rows = (line.split() for line in rest.partition("\n#")[0].splitlines())
    return tuple(int(row[0]) for row in rows if row and row[0].isdecimal())


def _shorten_answer(text: str) -> str:
    """Return HAProxy's answer on one line. After a command that worked it is empty."""
    return " ".join(text.split())[:300]
