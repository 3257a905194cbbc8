"""Plans the services that `osvc-ha create` makes: their templates, their free ports, and the agent's commands. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple

from osvc_ha.cluster.agent_words import Words, list_creation_words
from osvc_ha.cluster.bindings import access_of, beside, bindings_of
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.needed_ports import covers
from osvc_ha.cluster.node_ports import read_allowed
from osvc_ha.cluster.our_resources import front_of, is_of, values_of
from osvc_ha.cluster.spreading import ALL_NODES, Spreader
from osvc_ha.cluster.stores import KINDS as STORES
from osvc_ha.cluster.stores import store_listeners
from osvc_ha.cluster.types import Cluster, Object, Sections, filled, short_name
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import TRUE

PATH = re.compile(r"(?=.{,60}\Z)[a-z]([a-z0-9-]*[a-z0-9])?/svc/[a-z]([a-z0-9-]*[a-z0-9])?\Z")
# The values that a template takes without listing them: labels, and the servers' settings.
OPEN = ("osvc.", *filter(None, (store.group.settings for store in STORES.values())))
ENGINES = ("docker", "podman")
# The section of an application's template whose `type` is the engine. The agents take no reference there.
CONTAINER = "container#1main"
# The stores that run an image share this one, in which each has a user.
SHARED_ETCD = "osvc-ha/svc/etcd"
_FILES = {"etcd_ca": "ca.pem", "etcd_cert": "client.pem", "etcd_root": "root.password"}
OF_SHARED_ETCD = {"etcd": SHARED_ETCD, **{key: f"/var/lib/osvc_ha/etcd/{short_name(SHARED_ETCD)}/{name}" for key, name in _FILES.items()}}


class Kind(NamedTuple):
    """Describes what a kind is made from. ports: the values of [env] that no other service may have. needs: other kinds.

    fixed: like ports, for those that clients expect, so that no other one is chosen.
    """

    template: str
    system: str
    ports: tuple[str, ...] = ()
    needs: tuple[str, ...] = ()
    fixed: tuple[str, ...] = ()


KINDS = {
    **{
        name: Kind(store.group.template, store.system, store.group.ports, ("ingress", *store.group.needs)) for name, store in STORES.items()
    },
    "ingress": Kind("l4-ingress", "haproxy", ("relay_port",)),
    "dns": Kind("dns", "dns", needs=("ingress",)),
    "etcd": Kind("etcd", "etcd", ("port", "peer_port")),
    "traefik": Kind("http-traefik", "traefikd", fixed=("port", "http_port")),
    "app": Kind("app", "application", ("port", "node_port"), ("ingress",)),
}


class Creation(NamedTuple):
    """Describes one service. values: for [env]. exists: it is only provisioned, where that is missing."""

    path: str
    kind: Kind
    values: Mapping[str, str]
    exists: bool

    def planned(self, template: Sections, nodes: Collection[str]) -> Object:
        """Return the service as it will be. nodes: the cluster's."""
        written = self.values.get("nodes", "").replace(ALL_NODES, " ".join(nodes))
        scope = tuple(dict.fromkeys(node for node in written.split() if node in nodes)) or tuple(nodes)
        engine = {CONTAINER: {**template[CONTAINER], "type": self.engine}} if self.engine else {}
        return Object(self.path, scope, {}, config={**template, **engine, "env": {**template["env"], **self.values}})

    @property
    def engine(self) -> str | None:
        """What runs an application's container; None for another kind."""
        return self.values.get("engine", ENGINES[0]) if self.kind is KINDS["app"] else None

    def list_words(self, folder: str) -> Words:
        """Return the words of the agent's command that creates the service. folder: that of the agent's templates."""
        keywords = {f"{CONTAINER}.type": self.engine} if self.engine and self.engine in ENGINES[1:] else {}
        return list_creation_words(self.path, f"{folder}/{self.kind.template}.conf", self.values, keywords)


def list_creations(name: str, path: str, values: Mapping[str, str], cluster: Cluster, templates: Mapping[str, Sections]) -> list[Creation]:
    """List a service after those that it needs. templates: by name. ConfigError for what would certainly fail."""
    kind = KINDS[name]
    if not PATH.match(path):
        raise ConfigError(f"{path}: is no name for a service; write NAMESPACE/svc/NAME with at most 60 lower-case letters, digits and -")
    for key in values:
        if key not in templates[kind.template]["env"] and not key.startswith(OPEN):
            raise ConfigError(f"--env {key}: the template has no such value; docs/templates/{kind.template}.md lists them")
        if path in cluster.objects and cluster.objects[path].env.get(key) != values[key]:
            raise ConfigError(f"--env {key}: {path} exists with another value, and stays as it is; choose another name")
    _refuse_wrong_networks(Creation(path, kind, values, False).planned(templates[kind.template], cluster.nodes))
    ingress = ingress_of(cluster)
    if name == "ingress" and ingress and path not in cluster.objects:
        if not values.keys() & {"bind", "nodes"}:
            raise ConfigError(f"{ingress} has every listener already; give a second ingress its own addresses with --env bind=ADDRESS")
        _refuse_shared_address(Creation(path, kind, values, False).planned(templates[kind.template], cluster.nodes), cluster)
        values = {
            "config_file": f"/etc/osvc_ha/{short_name(path)}.cfg",
            "runtime_dir": f"/run/osvc_ha/{short_name(path)}.haproxy",
            **values,
        }
    if name == "app" and path not in cluster.objects:
        _refuse_wrong_application(Creation(path, kind, values, False), cluster, templates[kind.template])
        values = {**_spread_application(path, cluster), **values}
    etcd = _choose_etcd(path, values, cluster) if "etcd" in kind.needs else None
    if etcd == SHARED_ETCD and path not in cluster.objects:
        values = {**OF_SHARED_ETCD, **values}
    elif "etcd" in kind.needs and path not in cluster.objects:
        values = {**_fit_to_etcd(path, values, cluster), **values}
    wanted: list[tuple[str, Kind, Mapping[str, str]]] = []
    if "ingress" in kind.needs:
        wanted.append((ingress or beside(path, "ingress"), KINDS["ingress"], {}))
    if etcd:
        wanted.append((etcd, KINDS["etcd"], {}))
    wanted.append((path, kind, values))
    for where, made, _ in wanted:
        if (where in cluster.objects and not _has_system(cluster.objects[where], made.system)) or (where == path and made is not kind):
            raise ConfigError(f"{where} is needed as a service of {made.system}, and that name is taken; choose another name or namespace")
    return [Creation(where, made, given, where in cluster.objects) for where, made, given in wanted]


def _refuse_wrong_networks(new: Object) -> None:
    """Raise ConfigError for a wrong network among those that a service admits. The agents would make it, and then fail to start it."""
    list(read_allowed(new))


def _choose_etcd(path: str, values: Mapping[str, str], cluster: Cluster) -> str | None:
    """Return the service of etcd that has to be made for a store; None for one that its user has named."""
    given = cluster.objects[path].env if path in cluster.objects else values
    own = beside(path, "etcd")
    named = given.get("etcd") or given.get("etcd_hosts")
    if named:
        return SHARED_ETCD if named == SHARED_ETCD else None
    return SHARED_ETCD if given.get("image") and not cluster.objects.keys() & {path, own} else own


def _fit_to_etcd(path: str, values: Mapping[str, str], cluster: Cluster) -> dict[str, str]:
    """Return the values that a new store needs for its etcd. The template's own are for that of its namespace, with logins."""
    if values.get("etcd_hosts"):
        return {"etcd_root": ""}
    etcd = cluster.objects.get(beside(path, values.get("etcd") or "etcd"))
    if etcd is None:
        return {}
    directory = next(values_of(etcd, "etcd", "directory"), "") or f"/var/lib/osvc_ha/etcd/{short_name(etcd.path)}"
    files = {key: f"{directory}/{name}" for key, name in _FILES.items()}
    if next(values_of(etcd, "etcd", "logins"), "").lower() not in TRUE:
        return {**files, "etcd_cert": f"{directory}/member.pem", "etcd_root": ""}
    return files if values.get("etcd") else {}


def _refuse_wrong_application(creation: Creation, cluster: Cluster, template: Sections) -> None:
    """Raise ConfigError for an application that the agents would make, and then fail to start."""
    if not creation.values.get("image"):
        raise ConfigError("--env image: is missing; name the container's image, such as --env image=example/shop:1.4")
    if creation.engine not in ENGINES:
        raise ConfigError(f"--env engine={creation.engine}: write {' or '.join(ENGINES)}; docs/systems/application.md shows a process")
    new = creation.planned(template, cluster.nodes)
    bindings, mistakes = bindings_of(new)
    if mistakes:
        raise ConfigError("; ".join(mistakes))
    stores = store_listeners(discover(cluster).listeners)
    for binding in bindings:
        access_of(binding, replace(cluster, objects={**cluster.objects, new.path: new}), stores)


def _spread_application(path: str, cluster: Cluster) -> dict[str, str]:
    """Return the value `nodes`, unless the template's own order is the best."""
    nodes = Spreader(cluster, cluster.local, cluster.agent, {}).choose_nodes(path, begins_at_home=False)
    return {} if nodes == ALL_NODES else {"nodes": nodes}


def _refuse_shared_address(new: Object, cluster: Cluster) -> None:
    """Raise ConfigError for a new ingress on an address of another one.

    Each ingress has every listener. On an address of another ingress, the new one would start and find all ports taken.
    """
    ingresses = [service for service in cluster.objects.values() if _has_system(service, "haproxy")]
    for other in ingresses:
        common_nodes = [node for node in new.scope if node in other.scope]
        for node in common_nodes:
            theirs = front_of(other, node)
            ours = front_of(new, node)
            if any(covers(one, two) or covers(two, one) for one in theirs for two in ours):
                raise ConfigError(
                    f"{other.path} has bind={','.join(sorted(theirs))} on {node}, which overlaps bind={','.join(sorted(ours))}; "
                    "give each ingress its own addresses in env.bind, or its own nodes"
                )


def ingress_of(cluster: Cluster) -> str:
    """Return the first service with HAProxy; "" without one."""
    return next((path for path, service in sorted(cluster.objects.items()) if _has_system(service, "haproxy")), "")


def _has_system(service: Object, system: str) -> bool:
    return any(is_of(system, keys) for keys in service.config.values())


def assign_ports(wanted: list[Creation], cluster: Cluster, templates: Mapping[str, Sections], open_ports: set[int]) -> Iterator[Creation]:
    """Give each new service the template's ports, or the next free ones. open_ports: those in use on any node."""
    used = open_ports | set(list_claimed_ports(cluster))
    etcd_port = None
    for creation in wanted:
        env = templates[creation.kind.template]["env"]
        values = dict(creation.values)
        if not creation.exists:
            values.update(_choose_free_ports(creation, env, used))
        if creation.kind.system == "etcd":
            etcd_port = next(values_of(cluster.objects[creation.path], "etcd", "port")) if creation.exists else values.get("port")
        if etcd_port and "etcd_port" in env and env["etcd_port"] != etcd_port:
            values.setdefault("etcd_port", etcd_port)
        yield creation._replace(values=values)


def _choose_free_ports(creation: Creation, env: Mapping[str, str], used: set[int]) -> dict[str, str]:
    """Return the ports that have to differ from the given ones or the template's, and add all of the service's to ``used``."""
    found = {}
    for key in creation.kind.fixed:
        written = creation.values.get(key, env[key])
        if written != "0" and written in map(str, used):
            raise ConfigError(
                f"{key}={written}: a node or a service uses that port; end what listens there, or set another with --env {key}=PORT"
            )
    for key in sorted(creation.kind.ports, key=lambda key: key not in creation.values):
        # The default of node_port refers to port. The search begins at its value for the template's own port.
        written = creation.values.get(key, env[key].replace("{env.port}", env.get("port", "")))
        if not re.fullmatch("[0-9]{1,5}", written) or int(written) > 65535 or (key in creation.values and int(written) in used - {0}):
            raise ConfigError(f"--env {key}={written}: is no free port; leave the option out to get one")
        port = int(written) if key in creation.values else next(port for port in range(int(written), 65536) if port not in used)
        used.add(port)
        if str(port) != creation.values.get(key, env[key]):
            found[key] = str(port)
    return found


def list_claimed_ports(cluster: Cluster) -> Iterator[int]:
    """Yield the ports of all services. A service that is stopped needs its ports again."""
    for listener in discover(cluster, cluster.containers).listeners:
        yield from (listener.port, listener.target_port, listener.check_port)
    for service in cluster.objects.values():
        values = (filled(value, service) for key, value in service.env.items() if key.endswith("port") and key != "container_port")
        yield from (int(value) for value in values if re.fullmatch("[0-9]{1,5}", value))
