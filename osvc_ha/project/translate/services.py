"""A whole import: containers become groups (groups.py), each container a resource (resource.py), and each group a service. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from functools import cache
from typing import NamedTuple

from osvc_ha.admin.operations.creation import list_claimed_ports
from osvc_ha.admin.operations.folders import Folders, accepts_delay, can_change_way, data_of, is_unreplicated, merge_folder, way_of
from osvc_ha.cluster import bindings
from osvc_ha.cluster.config_text import text_of
from osvc_ha.cluster.containers import RESOURCE_PREFIX, arguments, mounts_in, options_in
from osvc_ha.cluster.conventions import MIRROR
from osvc_ha.cluster.databases import SQLITE_WAL
from osvc_ha.cluster.fencing import STOP_WITHOUT_AGENT
from osvc_ha.cluster.imported import DIGEST, FOLDERS, ORIGINALS, PROJECT
from osvc_ha.cluster.networks import JOINS, MOST_NODES, NEEDS, PORT, UDP, Table, find_network, list_tables
from osvc_ha.cluster.our_resources import list_traefiks
from osvc_ha.cluster.spreading import ALL_NODES, Spreader
from osvc_ha.cluster.types import Cluster, Object, Sections
from osvc_ha.planner.errors import ConfigError, UnsafePlan

from .containers import SYSTEM, Container, is_within
from .earlier_imports import STEPS
from .groups import NETWORK, Group, choose_containers, find_connected, form_groups
from .network import NODE_PREFIX, Network, choose_subnet, plan_network
from .network import TEMPLATE as NETWORK_TEMPLATE
from .own_image import AdoptedStore, choose_adopted
from .placement import KnownWays, find_databases, note_unseen_folders, place_group
from .project import KEPT, REFUSED, SPAN, Choices, Entry, Kept, Keys, Project, digest, make_allowed_name
from .proxy import TEMPLATE, Proxy, take_over
from .resource import Draft, Resource
from .scheduled import refuse_wrong_schedules
from .secrets import Secrets, find_secrets, hide_secrets, list_secrets
from .site_names import list_site_names
from .ties import sort_out

SCHEDULE = "status_schedule"
# Between the stores' usual ports.
NODE_PORTS = range(20000, 26000)
MIDDLEWARE = re.compile(r"traefik\.http\.middlewares\.([^.]+)\.")
REPORT = "report.txt"
HEAD = "# Written by `osvc-ha import compose`. Change the Compose file, and import again.\n"


class Service(NamedTuple):
    """Holds one service. public: its config without secrets. folder: the config of its folder alone. objects: path -> key -> value."""

    group: Group
    config: Sections
    public: Sections
    folder: Sections
    objects: Mapping[str, Mapping[str, str]]


class Import(NamedTuple):
    """Holds the result. stores: by the path of the new service."""

    project: Project
    choices: Choices
    services: Sequence[Service]
    stores: Mapping[str, AdoptedStore]
    report: Sequence[Entry]
    proxy: Proxy | None
    network: Network

    @property
    def groups(self) -> list[Group]:
        """The containers of each service."""
        return [service.group for service in self.services]

    @property
    def configs(self) -> dict[str, Sections]:
        """The config of each service but the stores."""
        shared = {one.path: one.config for one in (self.network, self.proxy) if one}
        return {**shared, **{service.group.path: service.config for service in self.services}}

    def places(self) -> Iterator[str]:
        """Yield one sentence for each service."""
        for path, store in self.stores.items():
            yield f"{path} ({store.container.name}): replicated {store.kind}, with its own image and logins"
        if self.proxy:
            yield f"{self.proxy.path} ({self.proxy.container.name}): runs on every node"
        for group in self.groups:
            if group.everywhere:
                fate = "runs on every node"
            elif group.pinned:
                fate = f"stays on {self.choices.home}, because {group.pinned}"
            else:
                fate = "fails over"
            staying = ", ".join(other.name for other in group.list_needed() if other.pinned)
            if staying and not group.pinned:
                fate = f"{'moves' if group.moves else fate}, but does not work without {staying} on {self.choices.home}"
            if group.moves and any(self.network.members[one.name].host for one in group.containers if one.name in self.network.members):
                fate += f", and calls programs of {self.choices.home}, which do not move"
            files = f", with its files by {group.way}" if group.way else ""
            if group.way and group.chosen:
                files += f", because {group.chosen}"
            yield f"{group.path} ({', '.join(container.name for container in group.containers)}): {fate}{files}"

    def files(self) -> dict[str, str]:
        """Return the files for git. A sec object has only the names of its keys there."""
        keys = (f"{entry.verdict:8}{entry.key}{': ' if entry.how else ''}{entry.how}" for entry in self.report)
        found = {REPORT: "\n".join((*self.places(), "", *keys, ""))}
        for shared in (one for one in (self.network, self.proxy) if one):
            found[f"{shared.path.partition('/')[2]}.conf"] = HEAD + text_of(shared.public, self.choices.agent)
        for service in self.services:
            found[f"svc/{service.group.name}.conf"] = HEAD + text_of(service.public, self.choices.agent)
            for path, values in service.objects.items():
                name = path.partition("/")[2]
                if "/sec/" in path:
                    found[f"{name}.keys"] = "".join(f"{key}\n" for key in values)
                else:
                    found.update({f"{name}/{key}": text for key, text in values.items()})
        return found


def imported(project: Project, choices: Choices, cluster: Cluster, templates: Mapping[str, Sections]) -> Import:
    """Convert a project. templates: the agent's, by name. ConfigError for what cannot be converted."""
    report: list[Entry] = []
    containers = choose_containers(project, choices, report)
    existing = deployed(project, choices, cluster)
    running = [name for service in existing.values() for name in _list_containers(service)]
    choices = choices._replace(adopt=choose_adopted(containers.values(), choices, running))
    sort_out(containers, project, choices)
    refuse_wrong_schedules(containers.values())
    proxy = _take_proxy(containers, project, choices, cluster, templates, report)
    ways = {path: way_of(service.config) for path, service in existing.items() if FOLDERS in service.env}
    holders = [[existing[path].name, *_list_containers(existing[path])] for path in ways]
    groups, replaced = form_groups(containers, project, choices, report, holders)
    kept_proxy = next((name for name, one in containers.items() if one.product == "traefik" and not proxy), None)
    for group in groups:
        place_group(group, project, choices, KnownWays(ways, accepts_delay(cluster)), kept_proxy, report)
    note_unseen_folders(groups, [one.container for one in (*replaced, proxy) if one], report)
    outside = (proxy.container, proxy.path) if proxy else None
    traefiks = [proxy.config] if proxy else [service.config for service in list_traefiks(cluster)]
    site_names = list_site_names(groups, proxy.container if proxy else None, traefiks, choices)
    network = plan_network(groups, replaced, outside, project, choices, cluster, templates[NETWORK_TEMPLATE], site_names)
    lacks_traefik = not (traefiks or kept_proxy)
    _account_for_top(project, lacks_traefik and any(container.is_routed for container in containers.values()), report)
    _share_middlewares(groups, [proxy.container] if proxy else [])
    published = (str(port.get("published")) for fields in project.document["services"].values() for port in fields.get("ports", ()))
    used = {*list_claimed_ports(cluster), *map(int, filter(str.isdecimal, published))}
    earlier = {key: value for service in existing.values() for key, value in service.env.items()}

    @cache
    def node_port(port: int) -> int:
        candidates = (NODE_PORTS[(port + step) % len(NODE_PORTS)] for step in NODE_PORTS)
        free = (candidate for candidate in candidates if candidate not in used)
        number = int(earlier.get(f"osvc.l4.port{port}.target_port") or next(free))
        used.add(number)
        return number

    services = []
    folders = Folders(cluster, templates)
    known = list_secrets(project)
    spreader = Spreader(cluster, choices.home, choices.agent, existing)
    families = _find_families(groups)
    if proxy:
        _add_needs_of_proxy(groups, proxy.container)
    for group in groups:
        takes_lines = choices.agent != "3" or cluster.has_candidate
        draft = Draft(project, choices, group, node_port, network, takes_lines, _join_network(group, network))
        folder = folders.config(group.path, group.way, choices.home) if group.way else {}
        nodes = folder["env"]["nodes"] if folder else ALL_NODES
        if group.pinned:
            nodes = choices.home
        if group.everywhere:
            nodes = " ".join(node for node in network.table.nodes if node in cluster.nodes)
        elif nodes == ALL_NODES:
            family = families[group.path]
            nodes = spreader.choose_nodes(group.path, any(map(_needs_home, family)), [other.path for other in family])
        folder = {**folder, "env": {**folder["env"], "nodes": nodes}} if folder else {}
        app = _adapt_template(templates["app"], nodes, existing.get(group.path))
        services.append(_write_service(draft, folder, _run_everywhere(app) if group.everywhere else app, known, report))
    stores = {f"{choices.namespace}/svc/{store.name}": store for store in replaced}
    names = tuple(dict.fromkeys((*choices.services, *(group.name for group in groups))))
    choices = choices._replace(services=names, networks=SPAN, proxy=proxy.container.name if proxy else "")
    entries = sorted({entry.key: entry for entry in report}.values())
    return Import(project, choices, services, stores, entries, proxy, network)


def _list_containers(service: Object) -> list[str]:
    return [keys["name"].partition(".")[2] for rid, keys in service.config.items() if rid.startswith(RESOURCE_PREFIX) and "name" in keys]


def _find_families(groups: Sequence[Group]) -> dict[str, list[Group]]:
    """Map each service to those that it should run beside, itself included. One that runs on every node is beside all."""
    by_path = {group.path: group for group in groups}
    ties = ([group.path, *(other.path for other in group.needs if not (group.everywhere or other.everywhere))] for group in groups)
    return {path: [by_path[other] for other in sorted(family)] for family in find_connected(ties) for path in family}


def _add_needs_of_proxy(groups: Sequence[Group], proxy: Container) -> None:
    """Let each routed group need the pinned groups that Traefik needs.

    No route works without what Traefik needs, such as the login service of a middleware. Only one that stays can be lost for long.
    """
    staying = [group for group in groups if group.pinned and any(container.name in proxy.needs for container in group.containers)]
    for group in groups:
        if any(container.is_routed for container in group.containers):
            group.needs += [other for other in staying if other is not group]


def _join_network(group: Group, network: Network) -> dict[str, str]:
    needs = sorted({*(other.name for other in group.needs), *(store.name for store in group.stores)})
    labels = {JOINS: NETWORK}
    if needs:
        labels[NEEDS] = " ".join(needs)
    if group.everywhere and any(container.name in network.members for container in group.containers):
        prefixes = {f"{NODE_PREFIX}@{node}": network.table.find_prefix(node) for node in network.table.nodes}
        labels.update({NODE_PREFIX: next(iter(prefixes.values())), **prefixes})
    return labels


def _run_everywhere(app: Sections) -> Sections:
    own = {name: {key: value for key, value in keys.items() if key != "shared"} for name, keys in app.items()}
    return {**own, "DEFAULT": {**own["DEFAULT"], "topology": "flex", "flex_min": "1", "flex_target": "{#nodes}", "flex_max": "{#nodes}"}}


def _adapt_template(app: Sections, nodes: str, existing: Object | None) -> Sections:
    """Return the template for these nodes.

    A service that an import has finished keeps its own values where the template has got new defaults.
    """
    default = dict(app["DEFAULT"])
    env = {**app["env"], "nodes": nodes}
    if existing and DIGEST in existing.env:
        default[SCHEDULE] = existing.config.get("DEFAULT", {}).get(SCHEDULE, default[SCHEDULE])
        env[STOP_WITHOUT_AGENT] = existing.env.get(STOP_WITHOUT_AGENT, "")
    return {**app, "DEFAULT": default, "env": env}


def _needs_home(group: Group) -> bool:
    """Has a container a mount that only the importing node is sure to have?"""
    mounts = ((container, mount) for container in group.containers for mount in container.mounts)
    own = (mount for container, mount in mounts if mount.target not in container.files and mount.source not in group.carried)
    if group.way == MIRROR:
        # Only two nodes have a mirror, so the mirrors have to spread. Its files are copied to whichever node it begins on.
        own = (mount for mount in own if not group.find_folder(mount.source))
    return bool(group.way not in (None, MIRROR) or group.pinned) or any(
        mount.kind in ("bind", "volume") and not SYSTEM.match(mount.source) for mount in own
    )


def _take_proxy(
    containers: dict[str, Container],
    project: Project,
    choices: Choices,
    cluster: Cluster,
    templates: Mapping[str, Sections],
    report: list[Entry],
) -> Proxy | None:
    """Take the project's Traefik out of the containers. One that an earlier import has kept stays, until --proxy names it."""
    found = [name for name, container in containers.items() if container.product == "traefik" and name not in choices.keep]
    name = choices.proxy or next(iter(found), None)
    if name is None or name not in containers or name in choices.keep:
        return None
    try:
        others = [container for container in containers.values() if container.name != name]
        path = f"{choices.namespace}/svc/{make_allowed_name(name, {make_allowed_name(container.name) for container in others})}"
        resolver = Table(choose_subnet(project, choices, cluster)).resolver
        is_kept = any(name in _list_containers(service) for service in deployed(project, choices, cluster).values())
        if not choices.proxy and is_kept:
            # The option is advised only where it would work.
            take_over(containers[name], deepcopy(others), path, project, templates[TEMPLATE], [], resolver)
            raise Kept(f"an earlier import has kept it; `--proxy {name}` runs it on every node")
        proxy = take_over(containers[name], others, path, project, templates[TEMPLATE], report, resolver)
    except Kept as why:
        if choices.proxy:
            raise ConfigError(f"{name} cannot run on every node, because {why}; change that, or add --keep {name}") from why
        report.append(Entry(f"services.{name}", KEPT, f"it stays a container, because {why}"))
        # Its helpers stay with it.
        sort_out(containers, project, choices._replace(keep=(*choices.keep, name)))
        return None
    del containers[name]
    for container in others:
        container.calls.discard(name)
    return proxy


def _account_for_top(project: Project, needs_traefik: bool, report: list[Entry]) -> None:
    keys = Keys({key: value for key, value in project.document.items() if key != "services"}, "", report)
    keys.take("name")
    sources = "name file content environment"
    for kind, kept in {"volumes": "name driver driver_opts external", "networks": "name", "configs": sources, "secrets": sources}.items():
        for member in keys.each(kind):
            for key in kept.split():
                member.take(key)
            if kind == "networks":
                _account_for_network(member, needs_traefik)
    keys.refuse_rest()


def _account_for_network(keys: Keys, needs_traefik: bool) -> None:
    keys.take("internal")
    keys.take("ipam", "the project gets a subnet of its own; change each setting that names this one")
    if keys.take("external") and needs_traefik:
        keys.note("external", REFUSED, "a Traefik under plain Compose would no longer find its containers; import Traefik's project first")
    driver = keys.take("driver")
    if driver not in (None, "bridge", "overlay"):
        keys.note("driver", REFUSED, f"it becomes a bridge that spans the nodes, and no {driver}")
    keys.refuse_rest("the project's networks share one bridge, with IPv4 alone")


def _share_middlewares(groups: Sequence[Group], proxies: Sequence[Container]) -> None:
    """Copy each middleware to the containers that use it. Traefik knows a middleware only on the node of the container that defines it."""
    containers = [container for group in groups for container in group.containers]
    defined = dict[str, dict[str, str]]()
    for label, value in (pair for container in (*proxies, *containers) for pair in container.labels.items()):
        if match := MIDDLEWARE.match(label):
            defined.setdefault(match[1], {})[label] = value
    for container in containers:
        unread = list(container.labels.items())
        while unread:
            label, value = unread.pop()
            if not label.endswith(".middlewares"):
                continue
            for name in value.split(","):
                definition = defined.get(name.strip().removesuffix("@docker"), {})
                missing = [(key, text) for key, text in definition.items() if key not in container.labels]
                container.labels.update(missing)
                unread += missing


def _write_service(draft: Draft, folder: Sections, app: Sections, known: set[str], report: list[Entry]) -> Service:
    group = draft.group
    whole = {}
    public = dict[str, Mapping[str, str]]()
    neighbours = (*group.containers, *(store.container for store in group.stores))
    known = {*known, *(secret for container in neighbours for secret in find_secrets(container.variables))}
    known.update(store.password for store in group.stores if store.password)
    for container in group.containers:
        rid = draft.rids[container.name]
        keys = Keys(container.fields, f"services.{container.name}.", report)
        text = "\n".join((*_list_strings(container.fields), *container.labels.values(), *(file.text for file in container.files.values())))
        own = [secret for secret in known if secret in text]
        whole[rid], section = Resource(container, keys, Secrets(own, draft.project), draft).write_sections()
        public.update(hide_secrets({rid: section}, own, draft.project))
    ours = {name: keys for name, keys in app.items() if not name.startswith(("container#", "env"))}
    needed = set(re.findall(r"\{env\.(\w+)\}", " ".join(_list_strings(ours))))
    env = {**{key: value for key, value in app["env"].items() if key in needed}, "health": "none", **draft.env, PROJECT: draft.project.name}
    if group.way and not group.pinned:
        env[FOLDERS] = " ".join(group.folders.values())
    objects = {f"{draft.choices.namespace}/{kind}/{draft.object_name}": values for kind, values in draft.objects.items()}
    config = merge_folder({"DEFAULT": {}, **whole, **ours, "env": env}, folder)
    shown = merge_folder({"DEFAULT": {}, **public, **ours, "env": env}, folder)
    files = draft.project.files
    originals = [f"{name}:{digest(files[source].text, 16)}" for source, name in group.folders.items() if source in files]
    if originals:
        config = {**config, "env": {**config["env"], ORIGINALS: " ".join(originals)}}
    marked = {**folder, "env": {**folder["env"], PROJECT: draft.project.name}} if folder else {}
    # It is no part of the digest, because a change of it needs no restart.
    stops = app["env"][STOP_WITHOUT_AGENT]
    label = {STOP_WITHOUT_AGENT: stops} if stops else {}
    config = {**config, "env": {**config["env"], **label, DIGEST: digest(repr((config, objects)), 16)}}
    return Service(group, config, {**shown, "env": {**shown["env"], **label}}, marked, objects)


def _list_strings(value: object) -> Iterator[str]:
    if isinstance(value, (dict, list)):
        members = value.values() if isinstance(value, dict) else value
        for member in members:
            yield from _list_strings(member)
    else:
        yield str(value)


def deployed(project: Project, choices: Choices, cluster: Cluster) -> dict[str, Object]:
    """Return the services that an earlier import of this project has made."""
    found = cluster.objects.items()
    return {
        path: service for path, service in found if path.startswith(f"{choices.namespace}/") and service.env.get(PROJECT) == project.name
    }


def _refuse_network(network: Network, cluster: Cluster) -> None:
    ports = {(port.protocol, port.outer) for member in network.table.members.values() for port in member.ports}
    for protocol, outer in sorted(ports):
        if protocol == UDP and PORT <= outer <= PORT + MOST_NODES:
            raise UnsafePlan(f"the tunnels between the nodes have the UDP port {outer}; publish another port")
    for path, table in list_tables(cluster).items():
        running = [other for other, service in cluster.objects.items() if find_network(service) == path and service.placed()]
        if path == network.path and table.subnet != network.table.subnet and running:
            raise UnsafePlan(f"{path} has the subnet {table.subnet}, and containers use it; stop {', '.join(running)} first")
        taken = [port for member in table.members.values() for port in member.ports if (port.protocol, port.outer) in ports]
        if taken and path != network.path:
            raise UnsafePlan(
                f"{path} forwards the {taken[0].protocol.upper()} port {taken[0].outer} on every node already; publish another port"
            )


def _find_returns_to_originals(service: Object, groups: Sequence[Group]) -> Iterator[tuple[str, str]]:
    """Yield each container that has written to a replicated folder, and no longer counts as one of its users; with the mount's target."""
    apart = {one.name: one for group in groups for one in group.containers if one.apart}
    if not way_of(service.config):
        return
    for keys in service.config.values():
        if container := apart.get(keys.get("name", "").partition(".")[2]):
            had = mounts_in(options_in(arguments(keys.get("run_args", ""))))
            replicated = {
                mount["target"] for mount in had if is_within(mount.get("device", mount.get("source", "")), data_of(service.path))
            }
            written = (mount for mount in container.mounts if mount.writable and mount.source in container.apart)
            yield from ((container.name, mount.target) for mount in written if mount.target in replicated)


def refuse_unreplicated(service: Object) -> None:
    """Raise UnsafePlan if a service's data has left its replicated folder, which any revision would give it again."""
    path = service.path
    if is_unreplicated(service.config):
        plain = f"{data_of(path)} on {', '.join(service.scope)}"
        raise UnsafePlan(f"{path} has its current data in the plain folder {plain}; mount that in the Compose file, and purge {path}")


def refuse_deploy(result: Import, cluster: Cluster) -> None:
    """Raise UnsafePlan where a deploy would replace somebody's service, lose commits, or lead a container back to older data."""
    if cluster.node(result.choices.home) and result.choices.agent != cluster.agent:
        raise UnsafePlan(f"the import is for agent {result.choices.agent}; add --agent {cluster.agent}")
    earlier = deployed(result.project, result.choices, cluster)
    groups = result.groups
    for path in result.configs:
        if path in cluster.objects and path not in earlier:
            raise UnsafePlan(f"{path} exists, and no import of {result.project.name} has made it; choose another --namespace")
    _refuse_network(result.network, cluster)
    new_groups = [group for group in groups if group.path not in earlier or DIGEST not in earlier[group.path].env]
    for group in new_groups:
        for found in find_databases(group, result.project):
            if found.database.product == SQLITE_WAL:
                raise UnsafePlan(found.loss)
    for path, store in result.stores.items():
        if path in earlier:
            raise UnsafePlan(f"{path} runs as a container, and has its current data; add --keep {store.container.name}")
        if path in cluster.objects and not cluster.objects[path].env.get("image"):
            raise UnsafePlan(f"{path} exists, and runs the nodes' packages; remove it if it has no data, or else {STEPS}")
    holders = {name: group for group in groups for name in group.folders.values()}
    containers = {make_allowed_name(container.name) for group in groups for container in group.containers}
    remedy = "undo that change, or copy the data by hand and purge that service"
    for path, service in earlier.items():
        refuse_unreplicated(service)
        for name in service.env.get(FOLDERS, "").split():
            if name in holders and (holders[name].path != path or not can_change_way(way_of(service.config), holders[name].way)):
                raise UnsafePlan(
                    f"the current data of {name} is in {path}, by {way_of(service.config)}, and would be left behind; {remedy}"
                )
        returning = next(_find_returns_to_originals(service, groups), None)
        if returning is not None:
            container, target = returning
            raise UnsafePlan(f"{container} has its current {target} in {path}, and would get the older original; {remedy}")
        # An import with local networks has kept more stores as containers, and nobody has asked for their move.
        names = {*_list_containers(service)} if way_of(service.config) or not find_network(service) else set()
        moving = sorted(names & {store.container.name for store in result.stores.values()})
        if moving:
            raise UnsafePlan(f"the current data of {moving[0]} is in {path}, and would be left behind; add --keep {moving[0]}")
        for binding in bindings.bindings_of(service)[0]:
            if binding.name in containers:
                raise UnsafePlan(f"{path} has its current data in {binding.store}, which would be a container again; {remedy}")
    for group in groups:
        if not group.folders or group.way or group.path not in earlier:
            continue
        scope = earlier[group.path].scope
        if len(scope) == 1 and scope[0] != result.choices.home:
            raise UnsafePlan(f"{group.path} has its folders on {scope[0]}; add --home {scope[0]}")
