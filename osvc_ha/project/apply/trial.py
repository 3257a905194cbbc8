"""The trial of an import. It does what the real run needs while the project goes on, and leaves nothing behind."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

from osvc_ha.admin.operations.filling import describe_leaving_links
from osvc_ha.admin.operations.obstacles import find_obstacles
from osvc_ha.cluster.imported import DIGEST
from osvc_ha.cluster.types import Sections
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import answerable
from osvc_ha.machine.port_holders import who_listens
from osvc_ha.planner.errors import HaError
from osvc_ha.project.translate.proxy import API_PORT

from . import carrying, networking
from .adopting import StoreAdoption, plan_adoption
from .cron_jobs import Callee, find_cron_calls
from .deploying import Deployment
from .proxy_trial import find_refusing_engines

LISTENER_PORT = re.compile(r"osvc\.l4\.port\d+\.(?:target_)?port\Z")


def rehearse(deployment: Deployment, adoptions: list[StoreAdoption]) -> tuple[list[str], list[str]]:
    """Return what a move would do, and its obstacles. adoptions: gets each store whose old server has answered."""
    deployment.orders.say("checking the ports, programs, room and ssh of each node")
    lines = list[str]()
    obstacles = [*_find_anonymous_data(deployment), *_find_taken_ports(deployment)]
    obstacles += carrying.find_lacking_room(deployment.result, deployment.orders)
    if deployment.result.proxy:
        obstacles += find_refusing_engines(deployment.result.proxy.container.image, deployment.orders)
    obstacles += networking.find_obstacles(deployment.result.network, deployment)
    obstacles += networking.find_parted_networks(deployment)
    lines += _list_cron_jobs(deployment)
    obstacles += find_obstacles(deployment.fillings, deployment.orders)
    for path in (path for path in deployment.stores if path in deployment.orders.read().objects and deployment.has_server(path)):
        try:
            adoptions.append(plan_adoption(deployment, path))
            lines += (f"{path}: {line}" for line in adoptions[-1].rehearse())
        except HaError as error:
            obstacles.append(f"{path}: {error}")
    for filling in deployment.fillings:
        for source in filter(None, filling.sources.values()):
            lines += (f"{filling.path} would get a copy of {source}", *describe_leaving_links(source))
    if (proxy := deployment.result.proxy) and deployment.running_proxy():
        lines.append(f"{proxy.path} would take over the ports {', '.join(map(str, sorted(proxy.ports.values())))}")
    if stopped := [*deployment.running(False), *deployment.running_proxy(), *deployment.running(True)]:
        lines.append(f"these containers would be stopped: {', '.join(old.name for old in stopped)}")
    return lines, obstacles


def needs_more(deployment: Deployment) -> bool:
    """Has an update a service, a port or a Traefik that the nodes have not been tried for?"""
    result = deployment.result
    earlier = deployment.earlier
    if not result.configs.keys() <= earlier.keys():
        return True
    known = {port for service in earlier.values() for port in _list_ports(service.config)}
    has_new_port = any(_list_ports(service.config) - known for service in result.services)
    network = result.network
    has_new_network = earlier[network.path].env.get(DIGEST) != network.config["env"][DIGEST]
    return has_new_port or has_new_network or result.proxy is not None


def _list_cron_jobs(deployment: Deployment) -> Iterator[str]:
    """Yield a warning for each job that would fail without a word, or would run on old data."""
    project = deployment.result.project
    callee = Callee(project.name, project.directory, [old.name for old in deployment.list_replaced()])
    remedy = f"write `osvc-ha exec {deployment.result.choices.namespace} CONTAINER COMMAND` there"
    return (f"! cron runs {place}, which calls a container of Compose; {remedy}" for place in find_cron_calls(callee))


def _find_anonymous_data(deployment: Deployment) -> Iterator[str]:
    """An image may ask for a volume that the Compose file does not name. Compose keeps such a volume, and the agents do not."""
    for container in (container for service in deployment.result.services for container in service.group.containers):
        named = {entry["target"] for entry in container.fields.get("volumes", ()) if entry.get("source") or entry["type"] == "tmpfs"}
        for old in (old for old in deployment.old.get(container.name, ()) if old.is_running):
            for mount in (mount for mount in old.mounts if re.fullmatch("[0-9a-f]{64}", mount.volume or "")):
                if mount.target not in named and mount.source and deployment.orders.host.names(Path(mount.source)):
                    remedy = f"mount the external volume {mount.volume} there, or a new one if that data is not needed"
                    yield f"{container.name} has data in {mount.target}, which would not move; {remedy}"


def _find_taken_ports(deployment: Deployment) -> Iterator[str]:
    """A port may be held by what the import replaces: a container of Compose, or a service of an earlier import."""
    orders = deployment.orders
    proxy = deployment.result.proxy
    home = deployment.result.choices.home
    cluster = orders.read()
    wanted = dict[int, str]()
    for service in deployment.result.services:
        wanted.update(dict.fromkeys(_list_ports(service.config), service.group.path))
    for earlier in deployment.earlier.values():
        wanted = {port: path for port, path in wanted.items() if port not in _list_ports(earlier.config)}
    of_proxy = dict.fromkeys((*proxy.ports.values(), API_PORT), proxy.path) if proxy else {}

    def find_taken(node: str) -> list[str]:
        runs = proxy and proxy.path in cluster.objects and node in cluster.objects[proxy.path].placed()
        ports: dict[int, str] = {**wanted, **({} if runs else of_proxy)}
        asked = sorted(ports.keys() - (_list_released(deployment) if node == home else set()))
        holders = orders.reach(node).ask(find_holders, asked) if asked else {}
        return [f"{node}: {ports[port]} needs a port, and {said}" for port, said in holders.items() if said]

    return (obstacle for several in of_each(find_taken, cluster.alive()).values() for obstacle in several)


@answerable
def find_holders(host: Host, ports: list[int]) -> dict[int, str]:
    """Say who listens on each of these ports of this node; "" for a free one."""
    return {port: who_listens(port, host) for port in ports}


def _list_ports(config: Sections) -> set[int]:
    return {int(value) for key, value in config.get("env", {}).items() if LISTENER_PORT.match(key)}


def _list_released(deployment: Deployment) -> set[int]:
    """Return the ports of this node that are free once the replaced containers have stopped."""
    proxy = deployment.result.proxy
    found = set[int]()
    for old in (*deployment.running(False), *deployment.running_proxy(), *deployment.running_earlier()):
        found.update(port.outer for port in old.open_ports)
    if proxy and any(old.network_mode == "host" for old in deployment.running_proxy()):
        found.update(proxy.ports.values())
    return found
