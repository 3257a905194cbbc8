"""Each listener as config text, with the checks of its Redis group. Pure; ``plan`` has the theory.

How often a server is checked
-----------------------------
HAProxy lets a check connect, and agree on TLS, for `inter`; `timeout check` begins only then. TCP sends a lost packet again after a
second. So a healthy server is checked every ``check_timeout``, which leaves it that long to answer; a server that is down, or has just
failed a check, is checked every ``check_interval``. One or two lost packets in a row change nothing: it takes three failures.

Where the servers elect who is used, a second is too long for sessions to outlive a role. These are checked every ``check_interval``, and
sooner after a first failure (``Check.hurry``):

- A Redis master: a check that was under way when a grant arrives still ends with the old answer, which must not undo the grant.
- A MongoDB primary: one that steps down refuses writes by itself, and drivers that were cut off and find no primary wait half a second
  (minHeartbeatFrequencyMS). So the old one stays until the new one is found.
- Patroni's leader needs no hurry: PostgreSQL itself ends the sessions of one that is demoted.
- Servers that are only read may fail five times: a replica loses its link whenever its master changes, and readers need not notice.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple, Tuple

from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.checks import CONNECT, REDIS_INFO, REDIS_MASTER
from osvc_ha.cluster.labels import Listener, Placement, discover
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import address, is_address
from osvc_ha.sentinel.protocol import encode
from osvc_ha.systems.haproxy.config import Config
from osvc_ha.systems.haproxy.state import MARK, STARTUP, Fragment, Server, section

from .front import behind, frontend

REDIS_REPLICA = f"{REDIS_INFO}    tcp-check expect min-recv 32 string role:slave\n"
# In every backend whose servers elect who is used, and in no other.
CUT = " on-marked-down shutdown-sessions"
READERS_FALL = " fall 5"
# After a client was refused the next check comes soon, and one failure is enough: otherwise clients would be sent to a dead server for some
# tenths of a second while there is a new one.
DOUBT = " observe layer4 error-limit 1 on-error sudden-death"

Members = Mapping[str, Tuple[str, int]]


class RedisGroup(NamedTuple):
    """One Sentinel group behind HAProxy: its name here, Sentinel's name for it, where its parts are, and its single-writer backends.

    tls: its servers and Sentinels speak TLS. cert: the file with the certificate and key to show them, if any.
    """

    id: str
    master: str
    servers: Tuple[Tuple[str, str, int], ...]
    sentinel_port: int
    auth: str
    backends: Tuple[str, ...]
    tls: bool = False
    cert: str = ""


class Sentinels(NamedTuple):
    """How to ask a group's Sentinels: its name there, their port, the credentials, the words of a server line for TLS."""

    master: str
    port: int
    auth: str = ""
    cert: str = ""
    tls: str = ""


def known_addresses(cluster: Cluster) -> Tuple[Mapping[str, str], Mapping[str, str]]:
    """Node -> address, and for nodes without one: node -> what to do about it."""
    known: dict[str, str] = {}
    unknown: dict[str, str] = {}
    for name, node in cluster.nodes.items():
        try:
            found = address_of(node, cluster.resolved)
            # In the spelling of HAProxy's and Sentinel's own answers.
            known[name] = address(found) if is_address(found) else found
        except ConfigError as error:
            unknown[name] = str(error)
    return known, unknown


def redis_groups(cluster: Cluster) -> Tuple[RedisGroup, ...]:
    """The Redis groups behind the listeners, for the fast path. The names are those that ``desired`` renders."""
    return groups_of(discover(cluster, cluster.containers).listeners, known_addresses(cluster)[0])


def groups_of(listeners: Iterable[Listener], addresses: Mapping[str, str]) -> Tuple[RedisGroup, ...]:
    """The same, where the listeners and the nodes' addresses are known."""
    found: dict[str, RedisGroup] = {}
    for listener in listeners:
        if not listener.check.has_sentinels:
            continue
        group, backend = _group_id(listener), _backend_name(listener)
        servers = tuple((node, addresses[node], listener.target_port) for node in listener.scope if node in addresses)
        before = found.get(group) or RedisGroup(
            group, listener.group, servers, listener.sentinel_port, listener.auth, (), listener.check_tls, listener.check_cert
        )
        found[group] = before._replace(backends=(*before.backends, backend))
    return tuple(found.values())


def fragments_of(config: Config, listener: Listener, addresses: Mapping[str, str]) -> Iterator[Fragment]:
    """One listener as config text: the checks of its Redis group, if it has one, and the listener itself."""
    group = _group_id(listener)
    if group:
        if listener.check_tls:
            # A TLS handshake takes both sides ten times as long as the question.
            config = replace(config, check_interval=max(config.check_interval, config.check_timeout // 2))
        members = {node: (addresses[node], listener.target_port) for node in listener.scope if node in addresses}
        sentinels = Sentinels(listener.group, listener.sentinel_port, listener.auth, listener.check_cert, _tls(listener, ""))
        yield _group_fragment(config, group, sentinels, members)
    backend = _backend_name(listener)
    if listener.target_host:
        text, servers = _outside(config, backend, listener)
    else:
        text, servers = _backend(backend, listener, addresses, _rules(config, listener, group))
    first = ""
    if listener.check.replicas:
        replicas = f"l4:{section(listener.key)}:ro:{group or 'replicas'}"
        rules = f"{_balance(listener)}{_default_server(_every(config, config.check_interval) + READERS_FALL + CUT)}"
        more, others = _backend(replicas, listener, addresses, rules + with_auth(listener.check.replicas, listener.auth), placed=True)
        text, servers = text + more, servers + others
        first = f"    use_backend {replicas} if {{ nbsrv({replicas}) gt 0 }}\n"
    text = f"{frontend(config, listener)}{first}    default_backend {backend}\n{text}"
    yield Fragment(listener.key, text, listener.port, servers, listener.auth, listener.check_cert)


def _group_id(listener: Listener) -> str:
    return f"{section(listener.path)}:{listener.group}" if listener.check.has_sentinels else ""


def _backend_name(listener: Listener) -> str:
    group = _group_id(listener)
    return f"l4:{section(listener.key)}" + (f":rw:{group}" if group else "")


def _backend(
    name: str, listener: Listener, addresses: Mapping[str, str], rules: str, placed: bool = False
) -> Tuple[str, Tuple[Server, ...]]:
    """One backend with every node of the scope. Where the servers elect who is used, placement plays no part, unless ``placed``.

    Replicas are placed: an instance that is about to stop gets no new readers.
    """
    extra = " send-proxy-v2" if listener.send_proxy else ""
    if listener.check_port and listener.check_port != listener.target_port:
        extra += f" port {listener.check_port}"
    port, elected = listener.target_port, bool(listener.check.elected_by) and not placed
    servers = tuple(
        Server(name, node, addresses[node], port, "ready" if elected else where.value)
        for node, where in listener.nodes
        if node in addresses
    )
    lines = "".join(f"    server {server.name} {server.address}:{port}{extra}{_tls(listener, server.address)}\n" for server in servers)
    return f"backend {name}\n{behind(listener)}{rules}{lines}", servers


def _outside(config: Config, name: str, listener: Listener) -> Tuple[str, Tuple[Server, ...]]:
    """The backend of a server outside the cluster. HAProxy follows its name, and keeps the last address while DNS fails."""
    host, rules, resolvers = listener.target_host, _rules(config, listener, ""), ""
    if not is_address(host):
        asked = "".join(f"    nameserver dns{number} {at}:{port}\n" for number, (at, port) in enumerate(config.nameservers))
        holds = "".join(f"    hold {answer} 24d\n" for answer in ("nx", "other", "refused", "timeout"))
        resolvers = f"resolvers {name}\n" + (asked or "    parse-resolv-conf\n") + holds
        # Without libc, a reload never waits for DNS.
        rules += _default_server(f"resolvers {name} resolve-prefer ipv4 init-addr last,none")
    text, servers = _backend(name, replace(listener, nodes=((host, Placement.READY),)), {host: host}, rules)
    return text + resolvers, servers


def _rules(config: Config, listener: Listener, group: str) -> str:
    """The lines of a listener's main backend that choose among its servers and check them."""
    words = {"@AUTHORITY@": config.authority, "@NEED@": str(len(listener.nodes) // 2 + 1), "@GROUP@": group, "@PATH@": listener.http_path}
    recipe = with_auth(listener.check.recipe, listener.auth)
    for mark, word in words.items():
        recipe = recipe.replace(mark, word)
    if listener.check.takes_path and _name(listener):
        # A server with several names answers for the one that it is asked by.
        recipe += f"    http-check send meth GET uri {listener.http_path} ver HTTP/1.1 hdr Host {_name(listener)}\n"
    return ("    balance first\n" if group else _balance(listener)) + _tries(listener) + _often(config, listener) + recipe


def _tries(listener: Listener) -> str:
    """HAProxy waits 1 s before it tries the only server of a backend again. A client that is refused at once finds the next one sooner."""
    return "    retries 0\n" if listener.check.single_writer else ""


def _often(config: Config, listener: Listener) -> str:
    """How often the servers of the main backend are checked, "" for the usual."""
    check = listener.check
    own = _asked_for(config, listener)
    if not check.elected_by:
        return _default_server(own) if own else ""
    # A TLS handshake takes longer than the hurry of a MongoDB primary allows.
    hurries = check.hurry and (check.has_sentinels or not listener.check_tls)
    words = _every(config, config.check_interval // check.hurry) if hurries else ""
    words += DOUBT if check.single_writer and not check.has_sentinels else ""
    return _default_server(words + ("" if check.single_writer else READERS_FALL) + CUT + own)


def _asked_for(config: Config, listener: Listener) -> str:
    """What the listener's labels say of it. HAProxy takes the last word of each kind."""
    every, fall = listener.check_interval, listener.check_fall
    words = f" inter {every}ms" if every else ""
    # A server in doubt is never asked less often than one that is well.
    words += f" fastinter {every}ms downinter {every}ms" if 0 < every < config.check_interval else ""
    return words + (f" fall {fall}" if fall else "")


def _balance(listener: Listener) -> str:
    return f"    balance {listener.balance}\n" if listener.balance else ""


def _name(listener: Listener) -> str:
    """A name that its servers answer to: one below it for ``*.``."""
    return listener.check_host or (f"osvc-ha{listener.sni[1:]}" if listener.sni.startswith("*.") else listener.sni)


def _tls(listener: Listener, where: str) -> str:
    """The words of a server line for checks over TLS. They verify no certificate: clients do, who speak TLS to the server themselves."""
    if not listener.check_tls:
        return ""
    name = _name(listener) or ("" if is_address(where) else where)
    words = " check-ssl verify none" + (f" check-sni {name}" if name else "")
    return words + (f" crt {listener.check_cert}" if listener.check_cert else "")


def with_auth(recipe: str, auth: str) -> str:
    """A recipe with a mark where ``text_of`` puts the credentials, or without that line when there are none."""
    return recipe.replace("    @AUTH@\n", f"    @AUTH {auth}@\n" if auth else "").replace("@STARTUP@", f"@AUTH {STARTUP}{auth}@")


def usual_checks(config: Config) -> str:
    """How often servers are checked whose backend says nothing else."""
    return f"inter {config.patience}ms fastinter {config.check_interval}ms downinter {config.check_interval}ms fall 3 rise 1"


def _every(config: Config, after_failure: int) -> str:
    return f"inter {config.check_interval}ms fastinter {max(1, after_failure)}ms downinter {config.check_interval}ms"


def _default_server(words: str) -> str:
    return f"    default-server {words.strip()}\n"


def _group_fragment(config: Config, group: str, sentinels: Sentinels, members: Members) -> Fragment:
    """The check-only backends by which HAProxy decides alone who a Redis group's master is.

    For each node: has it long called itself master, was it a replica until lately, and which Sentinels vote for it?
    """
    key = f"group {group}"
    text, servers = "", []
    for node, (where, port) in members.items():
        for kind, lines in _claims(config, sentinels.auth).items():
            text += f"backend {kind}:{group}:{node}\n{lines}    server {node} {where}:{port}{sentinels.tls}\n"
            servers.append(Server(f"{kind}:{group}:{node}", node, where, port))
        text += "".join(_votes(config, group, node, sentinels, members))
        servers += [Server(f"vote:{group}:{node}", voter, where, sentinels.port) for voter, (where, _) in members.items()]
    return Fragment(key, f"{MARK}{key}\n{text}", servers=tuple(servers), auth=sentinels.auth, cert=sentinels.cert)


def _claims(config: Config, auth: str) -> Mapping[str, str]:
    """`role` and `claim` both count how long a node has called itself master, and one of them is enough. `role` lets an answer take
    its time and starts over after one lost packet; `claim` forgives lost packets and wants answers soon. A server that hangs for
    check_timeout loses both.
    """
    steady = _every(config, config.check_interval)
    # So many answers in a row make a claim of ``claim`` milliseconds.
    often = max(1, -(-config.claim // config.check_interval))
    # Three answers that do not come take no longer than one that may take check_timeout.
    brief = max(config.check_interval // 2, (config.check_timeout - 2 * config.check_interval) // 3)
    master = with_auth(REDIS_MASTER, auth)
    return {
        "role": f"{_default_server(f'{steady} rise {often} fall 1')}{master}",
        "claim": f"    timeout check {brief}ms\n{_default_server(f'{steady} rise {often} fall 3')}{master}",
        # Two more, so that `role` or `claim` has risen before this has fallen.
        "was": f"{_default_server(f'{steady} rise 1 fall {often + 2}')}{with_auth(REDIS_REPLICA, auth)}",
    }


def _votes(config: Config, group: str, node: str, sentinels: Sentinels, members: Members) -> Iterator[str]:
    master, port = members[node]
    yield f"backend vote:{group}:{node}\n{_default_server(_every(config, config.check_interval // 4))}"
    yield with_auth(f"{CONNECT}    @AUTH@\n", f"{sentinels.auth}.sentinel" if sentinels.auth else "")
    yield f"    tcp-check send-binary {encode(('SENTINEL', 'get-master-addr-by-name', sentinels.master)).hex()}\n"
    # A regular expression: for a fixed text HAProxy waits until as many bytes have come, so a shorter address would time out.
    yield f"    tcp-check expect min-recv 5 rbinary {encode((master, str(port))).hex().upper()}\n"
    for voter, (where, _) in members.items():
        yield f"    server {voter} {where}:{sentinels.port}{sentinels.tls}\n"
