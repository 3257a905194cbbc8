"""HAProxy's own report on its servers, and the state file that the next worker loads. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from typing import NamedTuple

from osvc_ha.planner.errors import ObserveError

from .parts import Server

STATE_COLUMNS = (
    "be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state srv_uweight srv_iweight "
    "srv_time_since_last_change srv_check_status srv_check_result srv_check_health srv_check_state srv_agent_state "
    "bk_f_forced_id srv_f_forced_id srv_fqdn srv_port srvrecord srv_use_ssl srv_check_port srv_check_addr srv_agent_addr srv_agent_port"
)
FORCED_MAINT = 0x01
FORCED_DRAIN = 0x08
# HCHK_STATUS_INI, for a server that was never checked. With HCHK_STATUS_UNKNOWN (0) HAProxy would never check it.
NEVER_CHECKED = "1"
# The check's state of a server that only follows another one.
NO_CHECK = "0"
# Seconds since a change.
JUST_NOW = 1
ADMIN = {"ready": 0, "maint": FORCED_MAINT, "drain": FORCED_DRAIN}


class Servers(NamedTuple):
    """Holds the state of HAProxy's servers.

    admin: (backend, server) -> admin state. down: those that fail their check. undecided: those whose first checks go on.
    early: those that a grant has opened while their first checks go on.
    """

    admin: Mapping[tuple[str, str], str]
    down: frozenset[tuple[str, str]]
    undecided: frozenset[tuple[str, str]]
    early: frozenset[tuple[str, str]]


def parse_runtime(reply: str) -> tuple[str, Mapping[tuple[str, str], str], frozenset[tuple[str, str]]]:
    """Convert reply to ``show info;show servers state`` -> (loaded digest, (backend, server) -> admin state, those that are down).

    ObserveError when a part is missing, because a truncated answer does not mean that HAProxy is empty.
    """
    facts, _, table = reply.partition("\n# be_id ")
    if "Uptime_sec:" not in facts or not table.endswith("\n\n"):
        raise ObserveError(f"HAProxy's runtime API answered {reply[:80]!r} to `show info;show servers state`")
    _, _, rest = facts.lower().partition("\ndescription: osvc_ha ")
    servers = _servers(table)
    return rest.partition("\n")[0].strip(), servers.admin, servers.down


def is_undecided(reply: str) -> bool:
    """Do the first checks of a server go on that takes clients or may soon? False when the answer cannot be read."""
    _, _, table = reply.partition("\n# be_id ")
    try:
        servers = _servers(table)
    except ObserveError:
        return False
    return bool(servers.undecided or servers.early)


def _servers(table: str) -> Servers:
    admin: dict[tuple[str, str], str] = {}
    down: set[tuple[str, str]] = set()
    unchecked: set[tuple[str, str]] = set()
    rising: dict[str, int] = {}
    growing: set[str] = set()
    changed: dict[tuple[str, str], int] = {}
    for line in table.split("\n")[1:]:
        if not line:
            break
        columns = line.split(" ", 7)
        if len(columns) < 8 or not columns[6].isdecimal():
            raise ObserveError(f"HAProxy's server state has an unknown line: {line[:80]!r}")
        key = columns[1], columns[3]
        admin[key] = word = _admin_word(columns[6])
        if columns[5] == "0":
            down.add(key)
        if word == "maint" and key[0].startswith("l4:"):
            # Most servers of a large cluster. They take no clients, whatever their checks say.
            continue
        # The rest: two weights, seconds since the last change, then the check's status, result, health and state.
        since, status, _, health, state = (columns[7].split(" ", 7) + [""] * 7)[2:7]
        if state == NO_CHECK:
            continue
        if columns[5] == "0" and status == NEVER_CHECKED:
            unchecked.add(key)
        kind, _, node = key[0].partition(":")
        changed[key] = int(since) if since.isdecimal() else 0
        if kind in ("role", "claim", "vote") and (key in unchecked or (health != "0" if columns[5] == "0" else changed[key] <= JUST_NOW)):
            rising[node] = min(rising.get(node, JUST_NOW), 0 if columns[5] == "0" else changed[key])
            if columns[5] == "0":
                growing.add(node)
    # A Redis calls itself master, or has a vote, but not for long enough yet, or its listener has not been checked since.
    claims = {key: f"{key[0].partition(':rw:')[2]}:{key[1]}" for key in changed if ":rw:" in key[0]}
    waiting = {key for key, claim in claims.items() if key in down and claim in rising and changed[key] >= rising[claim]}
    undecided = {key for key in unchecked | waiting if key[0].startswith("l4:") and admin[key] == "ready"}
    early = frozenset(key for key, claim in claims.items() if key not in down and claim in growing and admin[key] == "ready")
    return Servers(admin, frozenset(down - undecided), frozenset(undecided), early)


def worker_in(reply: str) -> str:
    """Return the pid of the worker that has answered ``show info``."""
    return reply.partition("\nPid: ")[2].partition("\n")[0]


def unreached_names(reply: str, config: str) -> dict[str, str]:
    """Map each name to the address that the worker has for it, "" for none; of the names under which no server is up.

    Not of backends with `resolvers`: there HAProxy follows the name itself.
    """
    rows = [row for row in _rows(reply) if row[17] != "-"]
    up = {row[17] for row in rows if row[5] != "0"}
    return {row[17]: row[4].strip("-") for row in rows if row[17] not in up and f"\nresolvers {row[1]}\n" not in config}


def leaving(before: str, after: str) -> frozenset[tuple[str, str]]:
    """Return the servers that a reload took from the clients: now in maintenance, or missing in a backend that still exists."""
    old, new = ({(row[1], row[3]): _admin_word(row[6]) for row in _rows(text)} for text in (before, after))
    backends = {backend for backend, _ in new}
    return frozenset(key for key, admin in old.items() if admin != "maint" and key[0] in backends and new.get(key, "maint") == "maint")


def _rows(text: str) -> Iterator[list[str]]:
    rows = (line.split(" ") for line in text.split("\n"))
    return (row for row in rows if len(row) > 18 and row[0].isdecimal())


@lru_cache(maxsize=256)
def _admin_word(bits: str) -> str:
    number = int(bits)
    return "maint" if number & FORCED_MAINT else "drain" if number & FORCED_DRAIN else "ready"


def merge_state(dump: str, servers: Iterable[Server]) -> str:
    """Return the state file that a new worker loads: the states of the old worker, and DOWN for every other server.

    A server without a state would start UP and take clients until its first check (haproxy/haproxy#918, #2085). One with another address
    counts as a new server (#199, #1412). Placement always comes from ``servers``, never from the dump.
    """
    known: dict[tuple[str, str, str, str], list[str]] = {}
    for columns in _rows(dump):
        # A server that was configured by name (srv_fqdn) is identified by it, and not by the address behind it.
        address = columns[4] if columns[17] == "-" else columns[17]
        # One whose name did not resolve has its checks paused, and would keep that.
        if columns[4] != "-":
            known[columns[1], columns[3], address, columns[18]] = columns
    lines = ["1", f"# {STATE_COLUMNS}"]
    for number, server in enumerate(servers, 1):
        columns = known.get((server.backend, server.name, server.address, str(server.port))) or _down(server, number)
        columns[6] = str(ADMIN[server.admin])
        lines.append(" ".join(columns))
    return "\n".join(lines) + "\n"


def _down(server: Server, number: int) -> list[str]:
    fields = f"{server.address} 0 0 1 1 0 {NEVER_CHECKED} 0 0 6 0 0 0 - {server.port} - 0 0 - - 0"
    return f"{number} {server.backend} {number} {server.name} {fields}".split(" ")
