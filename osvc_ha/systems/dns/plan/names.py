"""Which names the cluster wants, and the nodes whose addresses each gets. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.dns_labels import INGRESS, PREFIX, Asked, names_asked, tcp_services
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.site_names import list_serving_nodes, read_names
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.types import Verb
from osvc_ha.systems.dns.config import Config, Mode
from osvc_ha.systems.dns.state.names import absolute, is_below
from osvc_ha.systems.dns.state.wanted import Desired, Kind, Want

from .addresses import publics_of
from .start import with_ingress, writer_of

# developers.cloudflare.com/fundamentals/reference/network-ports: HTTP, then HTTPS.
PROXIED_PORTS = frozenset({80, 8080, 8880, 2052, 2082, 2086, 2095, 443, 2053, 2083, 2087, 2096, 8443})


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Return the names from placement, labels and keywords. A name that is not valid becomes a problem and stops no other."""
    problems: list[str] = []
    config = with_ingress(config, cluster, problems)
    asked, wrong = names_asked(cluster)
    ingress, scope = _ingress(config, cluster, problems)
    services = list(_services(config, cluster, asked, problems))
    unsure = bool(wrong) or len(services) < len(asked)
    wants = _without_doubles([*_nodes(config, cluster, problems), *_globals(config), *services], problems)
    writer, aside = writer_of(config, cluster, verb)
    return Desired(
        verb=verb,
        config=config,
        cluster=cluster.id or cluster.name,
        local=cluster.local,
        writer=writer,
        aside=aside,
        present=len(cluster.alive()),
        total=len(cluster.nodes),
        majority=cluster.has_majority(),
        alive={name: node.alive for name, node in cluster.nodes.items()},
        publics=publics_of(cluster, config.allow_private),
        wants=_without_proxied_tcp(config, cluster, wants, problems),
        sites=tuple(_list_sites(config, cluster, {want.name for want in wants})),
        seeds=config.mongo,
        mute=_mute(config, cluster),
        ingress=ingress,
        ingress_scope=scope,
        problems=tuple([*(problem.message for problem in wrong), *problems]),
        unsure=unsure,
    )


def _ingress(config: Config, cluster: Cluster, problems: list[str]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the ingress nodes that take clients, and all nodes that could."""
    if not config.ingress:
        return (), ()
    owner = cluster.objects.get(config.ingress)
    if owner is None:
        problems.append(f"ingress={config.ingress}: no such service in this cluster; the names that follow it stay as they are")
        return (), ()
    live = _serving(owner, cluster)
    # A node that osvc_ha holds serves as before.
    frozen = [node for node in live if (cluster.nodes[node].frozen and not cluster.nodes[node].held) or owner.instances[node].frozen]
    if live and len(frozen) == len(live):
        problems.append(f"every ingress node ({', '.join(live)}) is frozen; their addresses stay published, because there are no others")
        frozen = []
    return tuple(node for node in live if node not in frozen), tuple(node for node in owner.scope if node in cluster.nodes)


def _serving(owner: Object, cluster: Cluster) -> tuple[str, ...]:
    """Return the nodes that are heard and where the service is up and not about to stop."""
    alive = cluster.alive()
    return tuple(node for node in owner.placed() if node in alive and not owner.instances[node].leaving)


def _mute(config: Config, cluster: Cluster) -> dict[str, str]:
    """Map seed list service to why this node cannot know its members. Their file is written only where the service's follower runs."""
    found = {}
    for path in (seed.service for seed in config.mongo if seed.service):
        if path not in cluster.objects:
            found[path] = f"this cluster has no service {path}"
        elif not cluster.runs(path, cluster.local):
            found[path] = f"{path} does not run on {cluster.local}, which writes the DNS records, so its members are unknown here"
    return found


def _nodes(config: Config, cluster: Cluster, problems: list[str]) -> Iterator[Want]:
    for node in sorted(cluster.nodes) if config.node_names else ():
        try:
            name = absolute(node, config.domain)
            absolute(f"*.{name}", config.domain)
        except ConfigError as error:
            problems.append(f"node {shown(node)} gets no DNS name: {error}")
            continue
        wish = Want(
            name,
            Kind.NODE,
            config.node_ttl,
            f"{node} has different addresses now",
            nodes=((node, f"node {node}"),),
            node=node,
            asker=f"node {node}",
        )
        yield wish
        yield replace(wish, name=f"*.{name}", proxied=config.node_proxied, wildcard_of=node)


def _globals(config: Config) -> Iterator[Want]:
    for name in config.global_names:
        want = Want(name.name, Kind.GLOBAL, config.global_ttl, "", proxied=name.name in config.global_proxied, asker="the keyword global")
        if name.mode is Mode.VIP:
            yield replace(want, fixed=config.vip, whole="the VIP has changed")
        else:
            yield _following_ingress(replace(want, balanced=name.mode is Mode.LOAD_BALANCER), config)


def _following_ingress(want: Want, config: Config) -> Want:
    return replace(want, follows_ingress=True, empty=f"no ingress node is up ({config.ingress})")


def _services(config: Config, cluster: Cluster, asked: tuple[Asked, ...], problems: list[str]) -> Iterator[Want]:
    for request in asked:
        label = f"service {shown(request.path)}: {PREFIX}name={shown(request.name)}"
        try:
            name = absolute(request.name, config.domain)
            if not is_below(name, config.domain):
                raise ConfigError(f"is not below {config.domain}; remove the trailing dot, or choose another name")
            if request.target == INGRESS and not config.ingress:
                raise ConfigError("needs the ingress nodes, but the keyword ingress is not set; set it, or set osvc.dns.target=instance")
        except ConfigError as error:
            problems.append(f"{label}: {error}")
            continue
        want = Want(
            name, Kind.SERVICE, request.ttl or config.service_ttl, "", proxied=request.proxied, asker=f"service {shown(request.path)}"
        )
        if request.target == INGRESS:
            yield _following_ingress(want, config)
            continue
        nodes = _serving(cluster.objects[request.path], cluster)
        whole = f"{request.path} is up on {', '.join(nodes) or 'no node'}"
        yield replace(
            want,
            whole=whole,
            nodes=tuple((node, f"instance on {node} is up") for node in nodes),
            empty=f"no instance of {request.path} is up",
        )


def _list_sites(config: Config, cluster: Cluster, taken: set[str]) -> Iterator[Want]:
    """A name in another domain is for another service, or for the user."""
    for path, service in sorted(cluster.objects.items()):
        for name in (name for name in read_names(service) if is_below(name, config.domain) and name not in taken):
            taken.add(name)
            project = path.partition("/")[0]
            nodes = tuple((node, f"{node} serves {project}") for node in list_serving_nodes(path, cluster))
            yield Want(name, Kind.SERVICE, config.service_ttl, "", f"no node serves {project}", nodes, asker=f"the project {project}")


def _without_doubles(wants: list[Want], problems: list[str]) -> list[Want]:
    """Return one want per name. Nodes have precedence over global names, and these over services, which are sorted by path."""
    found: dict[str, Want] = {}
    for want in wants:
        first = found.setdefault(want.name, want)
        if first is not want:
            problems.append(f"{want.asker} requests {want.name}, which {first.asker} already has; choose another name")
    return list(found.values())


def _without_proxied_tcp(config: Config, cluster: Cluster, wants: list[Want], problems: list[str]) -> tuple[Want, ...]:
    """TCP services without the HTTP proxy, in front of which Redis would be unreachable. Each gets a problem that says so."""
    if not any(want.proxied for want in wants):
        return tuple(wants)
    tcp = _tcp_names(config, cluster)
    found = []
    for want in wants:
        if want.proxied and (want.name in tcp or config.provider != "cloudflare"):
            why = f"{tcp[want.name]} speaks TCP, and the proxy only HTTP" if want.name in tcp else "only Cloudflare has a proxy"
            problems.append(f"{want.name} is not proxied: {why}; its addresses are published directly")
            want = replace(want, proxied=False)
        if want.proxied:
            problems.extend(_behind_proxy(cluster, want))
        found.append(want)
    return tuple(found)


def _behind_proxy(cluster: Cluster, want: Want) -> Iterator[str]:
    """Problems for ports that Cloudflare's proxy does not accept."""
    ports = {listener.port for listener in discover(cluster, ()).listeners if want.asker == f"service {shown(listener.path)}"}
    if ports and not ports & PROXIED_PORTS:
        yield (f"{want.name} is proxied, but Cloudflare's proxy does not accept port {_listed(ports)}; use one of {_listed(PROXIED_PORTS)}")


def _listed(ports: Iterable[int]) -> str:
    return ", ".join(str(port) for port in sorted(ports))


def _tcp_names(config: Config, cluster: Cluster) -> dict[str, str]:
    """Map names that clients reach by a protocol other than HTTP to the service that speaks it."""
    tcp = tcp_services(cluster)
    said = [(cluster.objects[path].name, path) for path in sorted(tcp)]
    said += [(request.name, request.path) for request in names_asked(cluster)[0] if request.path in tcp]
    said += [(host, "MongoDB") for seed in config.mongo for host in (seed.name, *(host for host, _ in seed.members))]
    found: dict[str, str] = {}
    for name, who in said:
        try:
            found.setdefault(absolute(name, config.domain), who)
        except ConfigError:
            continue  # An invalid name is reported where it is requested.
    return found
