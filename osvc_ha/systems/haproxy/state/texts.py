"""The configuration as text: its preamble, its fragments, and the ports that listeners share. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from typing import NamedTuple

from osvc_ha.cluster.alphabets import shown
from osvc_ha.planner.diff import diff
from osvc_ha.planner.round_trips import remark
from osvc_ha.systems.haproxy.config import Config

from .parts import MARK, Server, digest_of

# Listeners on one port, told apart by the TLS name that a client asks for.
#
# Everywhere else each listener has a frontend of its own, and HAProxy can have it or not, independently of all others. In the file this
# holds for a listener that is alone on its port. Where several have one port, their frontends are comments there, and a common one follows
# that is made from them: ``share``. ``unshare`` takes the file apart again, so a listener with a mistake in its labels keeps its line, too.
#
# The order of the lines decides, so exact names come before wildcards, and longer wildcards before shorter ones.

PORT = f"{MARK}port "
FRONTEND = "frontend fe:"
# Only listeners with a TLS name wait for a client's first words.
WAITS = "\n    tcp-request inspect-delay 5s\n"
NAMED = "    tcp-request content accept if { req.ssl_sni "
# The listener takes clients whose name no listener of the port has, and those without one.
OTHERS = "    tcp-request content accept"
USE = "    use_backend "
DEFAULT = "    default_backend "
MAXCONN = "    maxconn "


class Front(NamedTuple):
    """A listener's frontend.

    common: the lines that all listeners of a port have alike: where they listen, and whom they believe. name: HAProxy's condition for the
    TLS name, "" for none. others: it takes clients with any other name. routes: the lines that choose a backend.
    """

    port: str
    common: tuple[str, ...]
    name: str
    others: bool
    routes: tuple[str, ...]
    maxconn: int

    @property
    def rank(self) -> tuple[bool, int, str]:
        """Its place among the names of the port."""
        return self.name.startswith("-m end"), -len(self.name), self.name


def may_share(item: str, other: str) -> bool:
    """Can the listeners of these two fragments have one port?"""
    if WAITS not in item or WAITS not in other:
        return False
    first = _front(item)
    second = _front(other)
    return first.common == second.common and first.name != second.name and not (first.others and second.others)


def share(fragments: Iterable[str]) -> tuple[str, ...]:
    """Return fragments as they stand in the file."""
    found = tuple(fragments)
    fronts: dict[tuple[str, ...], list[Front]] = {}
    for text in found:
        if WAITS in text:
            front = _front(text)
            fronts.setdefault(front.common, []).append(front)
    shared = {common: sorted(members) for common, members in fronts.items() if len(members) > 1}
    if not shared:
        return found
    own = (_hidden(text) if WAITS in text and _front(text).common in shared else text for text in found)
    return (*own, *(_frontend(shared[common]) for common in sorted(shared)))


def unshare(parts: Iterable[str]) -> Iterator[str]:
    """Yield parts of a file as fragments with frontends of their own."""
    for part in parts:
        if f"\n#{FRONTEND}" in part:
            title, _, rest = part.partition("\n")
            yield f"{title}\n" + rest.replace("\n#", "\n")[1:]
        elif not part.startswith(PORT):
            yield part


def _parts(text: str) -> tuple[str, str, str]:
    """Return a fragment's title, its frontend, and its backends."""
    title, _, rest = text.partition("\n")
    front, _, backends = rest.partition("\nbackend ")
    return title, front, f"backend {backends}"


def _hidden(text: str) -> str:
    title, front, backends = _parts(text)
    return "\n".join((title, *(f"#{line}" for line in front.split("\n")), backends))


def _front(text: str) -> Front:
    lines = _parts(text)[1].split("\n")[1:]
    common = tuple(line for line in lines if line.startswith(("    bind ", "    acl ", "    tcp-request connection ")))
    return Front(
        port=common[0].split()[1].rpartition(":")[2],
        common=common,
        name="".join(line[len(NAMED) : -len(" }")] for line in lines if line.startswith(NAMED)),
        others=OTHERS in lines,
        routes=tuple(line for line in lines if line.startswith((USE, DEFAULT))),
        maxconn=sum(int(line[len(MAXCONN) :]) for line in lines if line.startswith(MAXCONN)),
    )


def _frontend(fronts: Sequence[Front]) -> str:
    """Return the common frontend. Its limit is the highest that its listeners have."""
    first = fronts[0]
    lines = [f"{PORT}{first.port}", f"frontend port:{first.port}", *first.common]
    if all(frontend.maxconn for frontend in fronts):
        lines.append(f"{MAXCONN}{max(frontend.maxconn for frontend in fronts)}")
    lines += [WAITS.strip("\n"), "    tcp-request content accept if { req.ssl_hello_type 1 }"]
    others = [frontend for frontend in fronts if frontend.others]
    lines.append(OTHERS if others else "    tcp-request content reject")
    for sharer in sorted(fronts, key=lambda front: front.rank):
        lines += [_only(sharer.name, route) for route in sharer.routes if sharer.name]
    lines += [route for frontend in others for route in frontend.routes]
    return "\n".join(lines) + "\n"


def _only(name: str, route: str) -> str:
    """Return a route for clients that ask for this name."""
    backend, _, condition = route.split(maxsplit=1)[1].partition(" if ")
    return f"{USE}{backend} if {{ req.ssl_sni {name} }} {condition}".rstrip()


# A config as text: its fragments, digest, servers and ports.

DIGEST_LINE = "    description osvc_ha "
ANY = frozenset({"*", "0.0.0.0", "::"})


def split_fragments(text: str) -> tuple[str, tuple[str, ...]]:
    """Convert a config to its preamble and its fragments. Each fragment begins with a mark."""
    head, *rest = text.split("\n" + MARK)
    return head + "\n", tuple(unshare(MARK + part.rstrip("\n") + "\n" for part in rest))


def join_fragments(preamble: str, fragments: Iterable[str]) -> str:
    """Return the whole config, with its own digest as the description, which ``show info`` reports."""
    body = preamble + "".join(share(fragments))
    return body.replace("global\n", f"global\n{DIGEST_LINE}{digest_of(body)}\n", 1)


def changes(before: str, after: str) -> str:
    """Return which fragments differ between two configs, in a few words."""
    old, new = ({_title(part): part for part in split_fragments(text)[1]} for text in (before, after))
    found = diff(old, new)
    rows = (
        ("new", [key for key, _ in found.create]),
        ("changed", [key for key, _, _ in found.update]),
        ("gone", [key for key, _ in found.delete]),
    )
    parts = [f"{word}: {', '.join(keys[:3])}{f' and {len(keys) - 3} more' if len(keys) > 3 else ''}" for word, keys in rows if keys]
    return "; ".join(parts) or "settings"


def _title(fragment: str) -> str:
    return fragment.partition("\n")[0][len(MARK) :]


def loaded_digest(text: str | None) -> str:
    """Return the digest in a config, empty when it has none: it is not ours, or there is no config."""
    _, _, rest = (text or "").partition(DIGEST_LINE)
    return rest.partition("\n")[0]


def servers_in(text: str) -> Iterator[Server]:
    """Yield every server line of a config, in order, except those without a check: they have no state of their own."""
    backend = ""
    for line in text.split("\n"):
        if line.startswith("backend "):
            backend = line[8:]
        elif line.startswith("    server ") and " no-check" not in line:
            _, name, target, _ = (line + " ").lstrip().split(" ", 3)
            address, _, port = target.rpartition(":")
            yield Server(backend, name, address.strip("[]"), int(port))


def binds_in(text: str | None) -> frozenset[tuple[str, int]]:
    """Return every (address, port) on which a config listens."""
    return frozenset(_binds(text or ""))


@lru_cache(maxsize=2048)
def addresses_in(text: str) -> tuple[str, ...]:
    """Return the addresses on which a listener's fragment listens, in its order."""
    return tuple(address for address, _ in _binds(text))


def _binds(text: str) -> Iterator[tuple[str, int]]:
    for part in text.split("\n    bind ")[1:]:
        address, _, port = part.partition("\n")[0].split(" ", 1)[0].rpartition(":")
        if port.isdecimal():
            yield address.strip("[]"), int(port)


def taken(binds: Iterable[str], port: int, busy: frozenset[tuple[str, int]], ours: frozenset[tuple[str, int]]) -> str:
    """Return the first of our addresses on which another process already has this port; empty when it is free."""
    held = {"*" if address in ANY else address for address, at in ours if at == port}
    foreign = {address for address, at in busy if at == port} - held
    for bind in binds:
        if foreign and (bind, port) not in ours and (bind in ANY or bind in foreign or "*" in foreign):
            return bind
    return ""


# The part of the config that belongs to no listener.

# TCP keepalive: seconds until a silent connection is probed, seconds between probes, and how many may fail. A dead peer is found in 25 s.
IDLE = 10
INTERVAL = 5
COUNT = 3
ALL = "all"
METRICS = "metrics"
SCRAPERS = 10


def render_preamble(config: Config, cluster_name: str, node: str, pace: str) -> str:
    """Return the text. ``plan.write`` fills in what depends on the node: ``@MAXCONN@``, ``@TOTAL@``, ``@QUESTIONS@`` and ``@ACCOUNT@``."""
    # Sections take what the last `defaults` before them says: so only clients are logged, and not HAProxy's questions to itself.
    # HAProxy refuses one that some sections take by its name, and others by its place.
    name, own = (f" {ALL}", f"defaults own from {ALL}\n") if config.connection_log else ("", "")
    clients = f"defaults clients from {ALL}\n    log {config.connection_log}\n    option tcplog\n" if config.connection_log else ""
    # The PROXY header of a relayed client names its backend.
    relayed = "    unique-id-format %b\n" if config.relay_port else ""
    return f"""# Written by osvc_ha on node {shown(node)} from the labels of cluster {shown(cluster_name)}: edits are lost; edit those.
{remark(config.round_trip)}global
    mworker-max-reloads {config.workers}
    maxconn @TOTAL@
    hard-stop-after {config.hard_stop_after}s
    stats socket {config.runtime_socket} mode 600 level admin expose-fd listeners
    stats timeout 1m
    server-state-file {config.state_file}
    log {config.log}
{_account(config)}@ACCOUNT@defaults{name}
    mode tcp
    maxconn @MAXCONN@
    log global
    option dontlognull
    option clitcpka
    clitcpka-idle {IDLE}s
    clitcpka-intvl {INTERVAL}s
    clitcpka-cnt {COUNT}
    option srvtcpka
    srvtcpka-idle {IDLE}s
    srvtcpka-intvl {INTERVAL}s
    srvtcpka-cnt {COUNT}
    option redispatch 1
    timeout connect {config.connect_timeout}ms
    timeout client {config.idle_timeout}s
    timeout server {config.idle_timeout}s
    timeout check {config.check_timeout}ms
{relayed}    load-server-state-from-file global
    default-server check {pace} init-addr libc,none
{own}{_authority(config)}{clients}"""


def render_metrics(config: Config) -> str:
    """Return the fragment of Prometheus' page: another program may have its port, and then the listeners go on without it."""
    return f"""{MARK}{METRICS}
frontend {METRICS}{f" from {ALL}" if config.connection_log else ""}
    mode http
    bind 127.0.0.1:{config.metrics_port}
    maxconn {SCRAPERS}
    timeout client 10s
    http-request use-service prometheus-exporter if {{ path /metrics }}
    http-request return status 404
"""


def _authority(config: Config) -> str:
    """Return the frontend that HAProxy's own checks ask who may be written to.

    successor: after a reload the old worker counts no servers any more (be_usable_srv), so it passes the question on to the new one.
    """
    return f"""frontend authority
    mode http
    maxconn @QUESTIONS@
    timeout client 5s
    bind {config.authority}{" mode 600" if config.authority.startswith("unix") else ""}
    http-request set-var(txn.need) path,field(2,/)
    http-request set-var(txn.node) path,field(3,/)
    http-request set-var(txn.lease) var(txn.node),table_gpt0(lease)
    http-request set-var(txn.votes) str(vote:),concat(,txn.node),nbsrv
    http-request set-var(txn.role) str(role:),concat(,txn.node),nbsrv
    http-request set-var(txn.claim) str(claim:),concat(,txn.node),nbsrv
    http-request set-var(txn.was) str(was:),concat(,txn.node),nbsrv
    http-request set-var(txn.claims) var(txn.role),add(txn.claim),add(txn.was)
    http-request return status 503 if {{ var(txn.lease) -m int eq 2 }}
    http-request return status 200 if {{ var(txn.lease) -m int eq 1 }}
    http-request return status 200 if {{ var(txn.claims) -m int ge 1 }} {{ var(txn.votes),sub(txn.need) -m int ge 0 }}
    http-request return status 503 if !{{ stopping }}
    default_backend successor
backend successor
    mode http
    server worker {config.authority} no-check
backend lease
    stick-table type string len 640 size 100k expire {config.lease}s store gpt0
"""


def _account(config: Config) -> str:
    words = {"chroot": config.chroot}
    words["gid" if config.group.isdecimal() else "group"] = config.group
    words["uid" if config.user.isdecimal() else "user"] = config.user
    return "".join(f"    {word} {value}\n" for word, value in words.items() if value)
