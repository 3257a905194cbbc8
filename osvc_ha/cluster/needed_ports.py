"""Listeners on a port that their own service needs, or Traefik: ``clashes``. Pure.

HAProxy listens on every node, also where the service does not run yet. On the service's own port it can keep the service from
starting, so it uses that port only while the service runs elsewhere (systems/haproxy/plan/__init__.py). Traefik's ports it never
uses. The addresses count, too: a listener on a VIP does not clash with a server on the node's own address.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from ipaddress import ip_address

from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.containers import RESOURCE_PREFIX, arguments, containers_in
from osvc_ha.cluster.label_options import PREFIX
from osvc_ha.cluster.label_sources import MAIN, listener_of
from osvc_ha.cluster.listeners import Listener, Problem, binds_of
from osvc_ha.cluster.our_resources import HTTP_PORT, HTTPS_PORT, Binds, fronts_of, values_of
from osvc_ha.cluster.types import Cluster, Object, filled
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import is_address, is_whole, same_host

ANY = frozenset({"", "*", "0.0.0.0", "::"})
# (address, port). An empty address is every address.
Published = tuple[str, int]
OPTIONS = ("-p", "--publish")
# A range may have ten thousand ports, and no service has so many listeners.
MOST = 1000


def clashes(cluster: Cluster, listeners: Iterable[Listener], bind: Binds | None = None) -> tuple[Problem, ...]:
    """Return a problem for each listener whose port its own service needs on ``Problem.nodes``, and one if Traefik needs the port. Also one
    for a target port that is published where HAProxy does not ask.

    bind: the addresses of HAProxy. Without it, those in the cluster's haproxy services, or every address if there are none.
    """
    fronts = fronts_of(cluster, bind)
    running = {container.path: container.published for container in containers_in(cluster.containers)}
    traefiks = _traefiks(cluster)
    found: list[Problem] = []
    for listener in listeners:
        owner = cluster.objects.get(listener.path)
        published = published_by(owner) if owner else running.get(listener.path, ())
        found += filter(None, (_clash(cluster, listener, published, fronts), _beside_traefik(cluster, listener, traefiks, fronts)))
        found += _out_of_reach(cluster, listener, published)
    return tuple(found)


def _out_of_reach(cluster: Cluster, listener: Listener, published: tuple[Published, ...]) -> Iterator[Problem]:
    """HAProxy asks each node at its address, so it does not reach a port that is published on another one, such as loopback."""
    for port in sorted({listener.target_port, listener.check_port}) if not listener.target_host else ():
        ats = sorted({at for at, number in published if number == port})
        nodes = [node for node in listener.scope if ats and all(_misses(cluster, node, at) for at in ats)]
        if nodes:
            message = (
                f"{shown(listener.key)}: the container publishes port {port} only on {shown(' '.join(ats))}, so no HAProxy reaches it on "
                f"{' '.join(nodes)}; publish it without an address, or on that of the node"
            )
            yield Problem(shown(listener.path), f"{PREFIX}target_port", message, listener.key, closes=False)


def _misses(cluster: Cluster, node: str, at: str) -> bool:
    """Is that surely not the node's address? Where only a name is known, loopback is not."""
    if at in ANY or not is_address(at):
        return False
    try:
        own = address_of(cluster.node(node), cluster.resolved)
    except ConfigError:
        own = ""
    return not same_host(at, own) if is_address(own) else ip_address(at).is_loopback


def _clash(cluster: Cluster, listener: Listener, published: tuple[Published, ...], fronts: Mapping[str, Binds]) -> Problem | None:
    needed = [at for at, port in _needs(listener, published) if port == listener.port]
    binds = {node: _binds(cluster, listener, node, fronts.get(node, ())) for node in listener.scope} if needed else {}
    nodes = tuple(node for node in binds if any(_meet(cluster, node, binds[node], at) for at in needed))
    if not nodes:
        return None
    seen = listener.source == "container"
    who, name = ("container", listener.path.rpartition("/")[2]) if seen else ("service", listener.path)
    options = PREFIX if listener.name in (MAIN, listener_of(listener.source)) else f"{PREFIX}{listener.name}."
    where = " ".join(nodes)
    ports = sorted({port for _, port in published})
    if ports and listener.port not in ports:
        why = f"is also the target port, and no container publishes that port on {where}; "
        why += f"set {options}target_port to what the {who} publishes: {' '.join(map(str, ports))}"
    else:
        why = f"is a port that the {who} itself needs on {where}, so HAProxy listens there only while the {who} runs elsewhere, "
        why += f"and the {who} cannot start before HAProxy has released the port; give clients another port"
        why += f", and set {options}target_port={listener.port}" if listener.target_port == listener.port or listener.port in ports else ""
    message = f"{who} {shown(name)}: {options}port={listener.port} {why}"
    return Problem(shown(listener.path), f"{options}port", message, listener.key, closes=False, nodes=nodes, shared=True)


def _traefiks(cluster: Cluster) -> Mapping[str, Mapping[str, str]]:
    """Port -> node -> the address on which a Traefik of ours listens there."""
    found: dict[str, dict[str, str]] = {}
    for owner in cluster.objects.values():
        for node in owner.scope if tuple(values_of(owner, "traefikd", "bind")) else ():
            for at, https, http in zip(*(values_of(owner, "traefikd", name, node) for name in ("bind", "port", "http_port"))):
                for port in (https or str(HTTPS_PORT), http or str(HTTP_PORT)):
                    found.setdefault(port, {})[node] = at
    return found


def _beside_traefik(
    cluster: Cluster, listener: Listener, traefiks: Mapping[str, Mapping[str, str]], fronts: Mapping[str, Binds]
) -> Problem | None:
    """After a reboot HAProxy might be the first at the port, and no HTTP service of the node would be reached."""
    nodes = []
    for node, at in traefiks.get(str(listener.port), {}).items():
        binds = _binds(cluster, listener, node, fronts.get(node, ()))
        if binds and (at in ANY or _meet(cluster, node, binds, at)):
            nodes.append(node)
    if not nodes:
        return None
    message = (
        f"{shown(listener.key)}: {PREFIX}port={listener.port} is Traefik's on {' '.join(nodes)}, so HAProxy does not listen there; "
        "choose another port, and lead clients to it by a router of Traefik (docs/systems/traefik.md)"
    )
    return Problem(shown(listener.path), f"{PREFIX}port", message, listener.key, closes=False, nodes=tuple(nodes))


def _needs(listener: Listener, published: Iterable[Published]) -> Iterator[Published]:
    """Yield each (address, port) that has to be free where the service should run. An empty address is the node's own."""
    if not listener.target_host:
        yield "", listener.target_port
        yield "", listener.check_port
    if listener.check.has_sentinels:
        yield "", listener.sentinel_port
    yield from published


def _binds(cluster: Cluster, listener: Listener, node: str, front: Binds) -> Binds:
    """Return where HAProxy has this listener on that node. front: its usual addresses there, none where it does not run."""
    if not listener.bind or not front:
        return front
    try:
        return binds_of(listener, cluster.node(node), cluster.resolved)
    except ConfigError:
        return ()


def _meet(cluster: Cluster, node: str, binds: Binds, at: str) -> bool:
    """Do a listener on these addresses and a server on that address clash?"""
    if at in ANY:
        try:
            at = address_of(cluster.node(node), cluster.resolved)
        except ConfigError:
            at = ""
    return any(covers(bind, at) for bind in binds)


def covers(bind: str, address: str) -> bool:
    """Does a listener on ``bind`` take that address? HAProxy's * is every IPv4 address, and its :: every address there is."""
    return bind in (("::",) if ":" in address else ANY) or same_host(bind, address)


def published_by(owner: Object) -> tuple[Published, ...]:
    """Return the ports of the node that the containers of one service take: ``-p 8080:80`` in their run_args."""
    args = (keys.get("run_args", "") for rid, keys in owner.config.items() if rid.startswith(RESOURCE_PREFIX))
    return tuple(mapping for text in args if "-p" in text for mapping in _published(filled(text, owner)))


@lru_cache(maxsize=10_000)
def _published(run_args: str) -> tuple[Published, ...]:
    try:
        words = arguments(run_args)
    except ValueError:
        return ()
    return tuple(port for word in publish_args(words) for port in _ports(word))


def publish_args(words: Sequence[str]) -> Iterator[str]:
    """Yield the values of -p among a container's arguments: -p 80:80, --publish=80:80."""
    for number, word in enumerate(words):
        if word in OPTIONS:
            yield from words[number + 1 : number + 2]
        elif word.startswith("--publish="):
            yield word[len("--publish=") :]
        elif word.startswith("-p") and word[2:3] in "0123456789[=":
            yield word[2:].lstrip("=")


def _ports(value: str) -> Iterator[Published]:
    """``[address:]port:port[/tcp]``. A port alone is published at any free port of the node, so it clashes with none."""
    value, _, protocol = value.partition("/")
    front, _, _ = value.rpartition(":")
    address, _, ports = front.rpartition(":")
    first, _, last = ports.partition("-")
    if protocol in ("", "tcp") and is_whole(first) and is_whole(last or first):
        for port in range(int(first), min(int(last or first), int(first) + MOST) + 1):
            yield address.strip("[]"), port
