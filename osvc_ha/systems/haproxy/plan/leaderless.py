"""What becomes of a client while this node reaches no leader: it goes through another node, or it waits. Pure.

Both are servers of the listener's own backend, so both work with every osvc_ha process dead.

*The relay.* Each HAProxy has one more port, for the other nodes alone. A client arrives there with a PROXY header that names its address
and its listener's backend. The backend ``relay:…`` takes it, whose servers follow the checks of the real ones and have no relay of their
own. So a client takes one hop at most, and gets only a leader that the last node has confirmed.

A node uses another one only for a leader whose node it does not reach itself. Its check, in ``via:…``, names the nodes that it misses
(``link:…``), and the other node answers 200 if its leader is one of them. An ordinary failover therefore gives no session a detour. Some
seconds after the link is back, the check fails, and the sessions on the detour end.

A listener without a single leader has no such check, because a cluster may have a thousand of them. While none of its servers is up and
a node of its scope is missed, its clients go to another node, which serves them or closes their connections.

*The wait.* The last backup is a port that refuses. HAProxy tries again after `timeout connect`, and chooses the server anew each time.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from osvc_ha.cluster.addresses import is_address, is_loopback
from osvc_ha.cluster.labels import Listener
from osvc_ha.planner.values import joined
from osvc_ha.systems.haproxy.config import Config
from osvc_ha.systems.haproxy.state import MARK, RELAY, VIA, Actual, Fragment, Server

from .lines import CUT, behind, default_server, every

# tcpmux, which no machine runs, and only root could.
REFUSES = "127.0.0.1:1"
# Milliseconds between two tries of a waiting client, beside the round trip; and between two checks of a relay that is not in use.
PACE = 50
IDLE_PACE = 500
LINK = "link:"
TRIED = "    use-server via."
HEADER = "observe none send-proxy-v2 proxy-v2-options unique-id"

# (name, address) of other nodes.
Peers = tuple[tuple[str, str], ...]


def peers_of(config: Config, addresses: Mapping[str, str], local: str) -> Peers:
    """Return the nodes of the relay; none where it is off. Its port is open to IP addresses alone, so a node with a name takes no part."""
    known = {node: at for node, at in sorted(addresses.items()) if is_address(at)}
    return tuple(peer for peer in known.items() if peer[0] != local) if config.relay_port and local in known and len(known) > 2 else ()


def relay_fragment(config: Config, own: str, peers: Peers) -> Fragment:
    """Return the port for the other nodes, and the checks of the links to them. own: this node's address, which a VPN may bring late."""
    # Every connection between loopback addresses comes from this one.
    sources = (*(at for _, at in peers), *(("127.0.0.1",) if is_loopback(own) else ()))
    text = f"{MARK}{RELAY}\nfrontend {RELAY}\n    bind {joined(own, config.relay_port)} transparent\n"
    text += "".join(f"    acl node src {at}\n" for at in sources)
    text += f"""    no log
    tcp-request connection reject if !node
    tcp-request connection expect-proxy layer4
    tcp-request inspect-delay {config.check_timeout}ms
    tcp-request content accept if {{ fc_pp_unique_id -m found }} or {{ req.len gt 0 }}
    use_backend {RELAY}:%[fc_pp_unique_id] if {{ fc_pp_unique_id -m found }}
    use_backend {VIA}%[req.payload(0,0),field(2,/)]
"""
    servers = _links(config, peers)
    # The detour has to last until this node's own checks have confirmed the leader, which for Redis takes `claim` and its round trips.
    # It should be ready before those checks close the leader, and is not used until then.
    pace = default_server(f"{every(config, config.check_interval // 4)} fall 2 rise {3 * config.claim // config.check_interval + 2}")
    text += "".join(f"backend {server.backend}\n{pace}    server {server.name} {server.address}:{server.port}\n" for server in servers)
    return Fragment(RELAY, text, config.relay_port, servers)


def tries(config: Config, listener: Listener) -> str:
    """Return the lines of a backend on how often a client's connection is tried."""
    if not listener.check.single_writer:
        return ""
    if not config.leader_wait or listener.target_host:
        # HAProxy waits 1 s before it tries the only server again. A client that is refused at once finds the next one sooner.
        return "    retries 0\n"
    pace = PACE + config.round_trip
    # abortonclose: the command of a client that has given up must not reach the leader after that client's next one.
    return f"    retries {1000 * config.leader_wait // pace}\n    timeout connect {pace}ms\n    option abortonclose\n"


def detours(config: Config, listener: Listener, backend: str, servers: Sequence[Server], peers: Peers) -> tuple[str, tuple[Server, ...]]:
    """Return the last servers of a listener's backend, and the backends that follow it; and those of their servers that have a check."""
    waits = f"    server osvc.waiting {REFUSES} backup no-check\n" if config.leader_wait and listener.check.single_writer else ""
    if not peers:
        return waits, ()
    relayed = f"backend {RELAY}:{backend}\n    retries 0\n{behind(listener, relayed=True)}{default_server(CUT)}"
    relayed += "".join(_following(server.name, server, "send-proxy-v2" if listener.send_proxy else "") for server in servers)
    if not listener.check.single_writer:
        return _while_a_link_is_down(config, backend, servers, peers) + relayed, ()
    relays = tuple(Server(f"{VIA}{backend}", node, at, config.relay_port) for node, at in peers)
    text = "".join(_following(f"via.{server.name}", server, f"backup {HEADER}") for server in relays)
    return text + waits + relayed + _via(config, backend, servers, relays), relays


def _while_a_link_is_down(config: Config, backend: str, servers: Sequence[Server], peers: Peers) -> str:
    """With a weight of 0 these servers get clients by their rules alone, and the listener does not count as open."""
    text = ""
    scope = {server.name for server in servers}
    for link in _links(config, peers):
        missed = [f"{{ nbsrv({backend}) eq 0 }} {{ nbsrv({LINK}{node}) eq 0 }}" for node, _ in peers if node in scope - {link.name}]
        text += "".join(f"{TRIED}{link.name} if {node}\n" for node in missed)
        text += _following(f"via.{link.name}", link, f"weight 0 {HEADER}") if missed else ""
    return text


def _links(config: Config, peers: Peers) -> tuple[Server, ...]:
    return tuple(Server(f"{LINK}{node}", node, at, config.relay_port) for node, at in peers)


def tried_through(fragment: Fragment, actual: Actual) -> str:
    """Return the node to which a listener without a leader's check sends its clients while none of its servers is up; "" for none."""
    links = {node: (backend, node) not in actual.down for backend, node in actual.servers if backend.startswith(LINK)}
    missed = {server.name for server in fragment.servers if links.get(server.name) is False}
    return next((node for node, up in links.items() if up and missed and f"{TRIED}{node} " in fragment.text), "")


def _following(name: str, checked: Server, words: str = "") -> str:
    """Return a server that is up while another one is."""
    return f"    server {name} {checked.address}:{checked.port} no-check track {checked.backend}/{checked.name} {words}".rstrip() + "\n"


def _via(config: Config, backend: str, servers: Sequence[Server], relays: Sequence[Server]) -> str:
    """Return one backend for both sides of the check: its rules answer the other nodes, and its servers ask them."""
    reached = "&".join(f"{server.name}=%[str({LINK}{server.name}),nbsrv]" for server in relays)
    serves = "    http-request return status 200 if {{ url_param({0}) -m str 0 }} {{ srv_is_up({1}/{0}) }}\n"
    return (
        f"backend {VIA}{backend}\n    mode http\n"
        + "".join(serves.format(server.name, backend) for server in servers)
        + "    http-request return status 503\n    option tcp-check\n    tcp-check connect send-proxy\n"
        + f'    tcp-check send-lf "GET /{backend}/?{reached} HTTP/1.0\\r\\n\\r\\n"\n'
        + "    tcp-check expect min-recv 12 rstring ^HTTP/1.[01]\\ 200\n"
        + default_server(f"{every(config, config.check_interval)} downinter {max(IDLE_PACE, config.check_interval)}ms")
        + "".join(f"    server {server.name} {server.address}:{server.port}\n" for server in relays)
    )
