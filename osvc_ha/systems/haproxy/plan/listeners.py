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
- Far apart, a check gets a round trip more to connect, and one more may fail (``Config.at_distance``).
- Servers that are only read may fail five times: a replica loses its link whenever its master changes, and readers need not notice.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import lru_cache

from osvc_ha.cluster.labels import Listener, Placement
from osvc_ha.planner.values import is_address
from osvc_ha.plugins.sentinel.listeners import name_backend, name_group, name_section
from osvc_ha.systems.haproxy.config import Config
from osvc_ha.systems.haproxy.state import Fragment, Server

from .leaderless import Peers, detours, tries
from .lines import CUT, Sentinels, behind, default_server, every, frontend, group_fragment, is_patient, patient, with_auth

READERS_FALL = " fall 5"
# After a client was refused the next check comes soon, and one failure is enough: otherwise clients would be sent to a dead server for some
# tenths of a second while there is a new one.
DOUBT = " observe layer4 error-limit 1 on-error sudden-death"


def fragments_of(
    config: Config, listener: Listener, addresses: Mapping[str, str], itself: str = "", down_after: int = 0, peers: Peers = ()
) -> Iterator[Fragment]:
    """Yield one listener as config text: the checks of its Redis group, if it has one, and the listener itself.

    itself: the node whose server address is the listener's own, "" for none. That server gets no client.
    down_after: that of the service's Sentinels, 0 when it is not known. peers: the nodes that may pass its clients on.
    """
    group = name_group(listener)
    if listener.check_tls:
        # The handshake counts as a part of the connection.
        config = replace(config, slack=3 * config.slack)
    if group:
        if listener.check_tls:
            # A TLS handshake takes both sides ten times as long as the question.
            config = replace(config, check_interval=max(config.check_interval, config.check_timeout // 2))
        members = {node: (addresses[node], listener.target_port) for node in listener.scope if node in addresses}
        sentinels = Sentinels(listener.group, listener.sentinel_port, listener.auth, listener.check_cert, _tls(listener, ""), down_after)
        yield group_fragment(config, group, sentinels, members)
    backend = name_backend(listener)
    if listener.target_host:
        text, servers = _outside(config, backend, listener)
    else:
        text, servers = _backend(backend, listener, addresses, _rules(config, listener, group, down_after), itself=itself)
        more, others = detours(config, listener, backend, servers, peers)
        text = text + more
        servers = servers + others
    first = ""
    if listener.check.replicas:
        replicas = f"l4:{name_section(listener.key)}:ro:{group or 'replicas'}"
        rules = f"{_balance(listener)}{default_server(every(config, config.check_interval) + READERS_FALL + CUT)}"
        rules += with_auth(listener.check.replicas, listener.auth)
        more, others = _backend(replicas, listener, addresses, rules, placed=True, itself=itself)
        text = text + more
        servers = servers + others
        first = f"    use_backend {replicas} if {{ nbsrv({replicas}) gt 0 }}\n"
    text = f"{frontend(config, listener)}{first}    default_backend {backend}\n{text}"
    yield Fragment(listener.key, text, listener.port, servers, listener.auth, listener.check_cert)


@lru_cache(maxsize=1)
def list_electing_backends(config: str) -> frozenset[str]:
    """Return the backends of a config in which a server that goes down loses its sessions."""
    return frozenset(part.partition("\n")[0] for part in config.split("\nbackend ")[1:] if CUT in part)


def _backend(
    name: str, listener: Listener, addresses: Mapping[str, str], rules: str, placed: bool = False, itself: str = ""
) -> tuple[str, tuple[Server, ...]]:
    """Return one backend with every node of the scope. Where the servers elect who is used, placement plays no part, unless ``placed``.

    Replicas are placed: an instance that is about to stop gets no new readers.
    """
    extra = " send-proxy-v2" if listener.send_proxy else ""
    if listener.check_port and listener.check_port != listener.target_port:
        extra += f" port {listener.check_port}"
    port = listener.target_port
    elected = bool(listener.check.elected_by) and not placed
    servers = tuple(
        Server(name, node, addresses[node], port, "maint" if node == itself else "ready" if elected else where.value)
        for node, where in listener.nodes
        if node in addresses
    )
    # The line stays, because a push names every node. Its weight also holds where HAProxy starts without the servers' states.
    words = {server.name: extra + _tls(listener, server.address) + (" weight 0" if server.name == itself else "") for server in servers}
    lines = "".join(f"    server {server.name} {server.address}:{port}{words[server.name]}\n" for server in servers)
    return f"backend {name}\n{behind(listener)}{rules}{lines}", servers


def _outside(config: Config, name: str, listener: Listener) -> tuple[str, tuple[Server, ...]]:
    """Return the backend of a server outside the cluster. HAProxy follows its name, and keeps the last address while DNS fails."""
    host = listener.target_host
    rules = _rules(config, listener, "")
    resolvers = ""
    if not is_address(host):
        asked = "".join(f"    nameserver dns{number} {at}:{port}\n" for number, (at, port) in enumerate(config.nameservers))
        holds = "".join(f"    hold {answer} 24d\n" for answer in ("nx", "other", "refused", "timeout"))
        resolvers = f"resolvers {name}\n" + (asked or "    parse-resolv-conf\n") + holds
        # Without libc, a reload never waits for DNS.
        rules += default_server(f"resolvers {name} resolve-prefer ipv4 init-addr last,none")
    text, servers = _backend(name, replace(listener, nodes=((host, Placement.READY),)), {host: host}, rules)
    return text + resolvers, servers


def _rules(config: Config, listener: Listener, group: str, down_after: int = 0) -> str:
    """Return the lines of a listener's main backend that choose among its servers and check them."""
    words = {"@AUTHORITY@": config.authority, "@NEED@": str(len(listener.nodes) // 2 + 1), "@GROUP@": group, "@PATH@": listener.http_path}
    recipe = listener.check.recipe + (listener.check.promoted if config.leader_wait else "")
    # The listener's own check_fall is the last word on its patience.
    if group and is_patient(config, down_after) and not (listener.check_tls and listener.check_fall):
        recipe = patient(config, recipe, down_after, listener.check_tls, listener.check.hurry)
    recipe = with_auth(recipe, listener.auth)
    for mark, word in words.items():
        recipe = recipe.replace(mark, word)
    if listener.check.takes_path and _name(listener):
        # A server with several names answers for the one that it is asked by.
        recipe += f"    http-check send meth GET uri {listener.http_path} ver HTTP/1.1 hdr Host {_name(listener)}\n"
    return ("    balance first\n" if group else _balance(listener)) + tries(config, listener) + _often(config, listener) + recipe


def _often(config: Config, listener: Listener) -> str:
    """Return how often the servers of the main backend are checked, "" for the usual."""
    check = listener.check
    own = _asked_for(config, listener)
    if not check.elected_by:
        return default_server(own) if own else ""
    # A TLS handshake takes longer than the hurry of a MongoDB primary allows.
    hurries = check.hurry and (check.has_sentinels or not listener.check_tls)
    words = every(config, config.check_interval // check.hurry) if hurries else ""
    # A client that waits is not refused, and its tries are so short that one lost packet fails them.
    words += DOUBT if check.single_writer and not check.has_sentinels and not config.leader_wait else ""
    return default_server(words + ("" if check.single_writer else READERS_FALL) + CUT + own)


def _asked_for(config: Config, listener: Listener) -> str:
    """Return what the listener's labels say of it. HAProxy takes the last word of each kind."""
    pace = listener.check_interval
    fall = listener.check_fall
    words = f" inter {pace}ms" if pace else ""
    # A server in doubt is never asked less often than one that is well.
    words += f" fastinter {pace}ms downinter {pace}ms" if 0 < pace < config.check_interval else ""
    return words + (f" fall {fall}" if fall else "")


def _balance(listener: Listener) -> str:
    return f"    balance {listener.balance}\n" if listener.balance else ""


def _name(listener: Listener) -> str:
    """Return a name that its servers answer to: one below it for ``*.``."""
    return listener.check_host or (f"osvc-ha{listener.sni[1:]}" if listener.sni.startswith("*.") else listener.sni)


def _tls(listener: Listener, where: str) -> str:
    """Return the words of a server line for checks over TLS.

    They verify no certificate: clients do, who speak TLS to the server themselves.
    """
    if not listener.check_tls:
        return ""
    name = _name(listener) or ("" if is_address(where) else where)
    words = " check-ssl verify none" + (f" check-sni {name}" if name else "")
    return words + (f" crt {listener.check_cert}" if listener.check_cert else "")


def usual_checks(config: Config) -> str:
    """Return how often servers are checked whose backend says nothing else."""
    return f"inter {config.patience}ms fastinter {config.check_interval}ms downinter {config.check_interval}ms fall {config.fall} rise 1"
