"""Makes a service from our templates, with everything that it needs. creation.py plans that."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from osvc_ha.admin.doctor import examine
from osvc_ha.admin.doctor.gather import gather
from osvc_ha.admin.doctor.planned import template_of
from osvc_ha.admin.doctor.used import read_used_keywords
from osvc_ha.admin.install.places import find_places
from osvc_ha.admin.operations import images
from osvc_ha.admin.operations.creation import CONTAINER, ENGINES, KINDS, Creation, assign_ports, list_creations
from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.orders import Orders, refuse_unready
from osvc_ha.agents.siblings import list_resources
from osvc_ha.cluster.agent_words import Words, list_provision_words, spell_words
from osvc_ha.cluster.images import ID
from osvc_ha.cluster.stores import BY_SYSTEM
from osvc_ha.cluster.stores import KINDS as STORES
from osvc_ha.cluster.types import Cluster, Sections
from osvc_ha.host import Host
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import Peer, answerable
from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.planner.registry import load_system
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.findings import Verdict
from osvc_ha.plugins.terminal import options, targets
from osvc_ha.plugins.terminal.service import evaluate_snapshot, read_service_keywords

ENGINE_SECONDS = 20.0


class Order(NamedTuple):
    """Describes a service to make. values: for its [env]. is_for_import: a store is not started, and a node may be down.

    An import waits for the starts itself, when it has made all services.
    """

    kind: str
    path: str
    values: dict[str, str]
    is_for_import: bool = False


class Readiness(NamedTuple):
    """Holds what a node has against new services. ports: those that are in use there."""

    problems: list[str]
    ports: set[int]


def create_service(order: Order, yes: bool, via: str, orders: Orders) -> list[str]:
    """Check the nodes, make a service with what it needs, and return the agent's commands. Without yes nothing is made."""
    kind = order.kind
    path = order.path
    host = orders.host
    cluster = orders.read()
    folder = f"{find_places().share}/service_templates/{cluster.agent}"
    templates = _read_templates(host)
    values = dict(order.values)
    if values.get("image") and kind in STORES and not STORES[kind].group.agrees_on_image:
        values["image"] = _fix_image(STORES[kind].system, values, yes, order.is_for_import, orders)
    wanted = list_creations(kind, path, values, cluster, templates)
    planned = _plan_cluster(wanted, cluster, templates)
    taken_ports = _examine_all(planned, order._replace(values=values), via, orders)
    wanted = list(assign_ports(wanted, cluster, templates, taken_ports))
    commands = {creation.path: _commands(creation, cluster, folder) for creation in wanted}
    if order.is_for_import and kind in STORES:
        commands[path] = [command for command in commands[path] if command != list_provision_words(path)]
    for creation in wanted if yes else ():
        _supply_image(creation, cluster, orders)
        for command in commands[creation.path]:
            orders.give(command)
        if not order.is_for_import:
            orders.await_up(creation.path)
    return [spell_words(command) for several in commands.values() for command in several]


def _fix_image(system: str, values: Mapping[str, str], yes: bool, is_adopted: bool, orders: Orders) -> str:
    """Return the id of an image that has the server. It means the same on every node. A dry run pulls none.

    is_adopted: the adoption finds the server's program later, wherever the image has it.
    """
    image = values["image"]
    engine = values.get("engine", ENGINES[0])
    if yes:
        images.pull_missing_image(engine, image, orders)
    if (found := images.read_image_id(engine, image, orders)) and not is_adopted:
        server = load_system(system).requires.programs[0]
        images.try_program(engine, image, server.keyword, values.get(server.keyword, server.usual), orders.host)
    return image if ID.match(image) else found or image


def _supply_image(creation: Creation, cluster: Cluster, orders: Orders) -> None:
    """The members of a store run one image, and a tag may mean another one on each node."""
    image = creation.values.get("image")
    engine = creation.values.get("engine", ENGINES[0])
    if image and not creation.exists and creation.kind.system in BY_SYSTEM:
        images.pull_missing_image(engine, image, orders)
        images.copy_image(engine, image, {*cluster.alive()} - {cluster.local}, orders, is_for_store=True)


def _read_templates(host: Host) -> dict[str, Sections]:
    return {made.template: template_of(made.template, host) for made in KINDS.values()}


def _plan_cluster(wanted: Sequence[Creation], cluster: Cluster, templates: Mapping[str, Sections]) -> Cluster:
    """Return the cluster with only the services that would be new."""
    new = [creation.planned(templates[creation.kind.template], cluster.nodes) for creation in wanted if not creation.exists]
    return replace(cluster, objects={made.path: made for made in new})


@answerable
def examine_for_peer(host: Host, node: str, order: Order) -> Readiness:
    """Say whether this node is ready for the services that another node would create."""
    cluster = options.Source(None, "", host).read_joined()
    targets.refuse_other_node(node, cluster.local)
    templates = _read_templates(host)
    wanted = list_creations(order.kind, order.path, order.values, cluster, templates)
    return _examine_here(_plan_cluster(wanted, cluster, templates), host)


def _examine_here(planned: Cluster, host: Host) -> Readiness:
    """Raises ConfigError for a wrong value, or for nodes that cannot be members."""
    evaluated = evaluate_snapshot(planned)
    refusals = list[str]()
    for path, service in planned.objects.items():
        for rid, name in list_resources(service.config).items():
            system = load_system(name)
            config = system.parse(read_service_keywords(system, path, rid, evaluated, None))
            if planned.local in service.scope:
                desired = system.desired(config, planned, Verb.START)
                # Only this system needs files that a person has put on each node.
                steps = system.plan(system.observe(config, planned, host), desired) if name == "traefikd" else ()
                refusals += (step.why for step in steps if step.do == "resolve")
        if planned.local in service.scope and CONTAINER in service.config:
            refusals += _check_engine(service.config[CONTAINER]["type"], host)
    used = read_used_keywords(planned, evaluated, {})
    findings = examine(gather(host, {}, used), programs_only=True)
    problems = [f"{finding.found} ({finding.fix})" for _, finding in findings if finding.verdict is Verdict.FAIL]
    return Readiness([*problems, *refusals], {port for _, port in host.listening()})


def _check_engine(engine: str, host: Host) -> list[str]:
    """Return why this node cannot run a container, if it cannot."""
    try:
        open_engine(engine, host, ENGINE_SECONDS).ping()
    except EngineError as error:
        return [f"`{engine} version` fails: {error.words} (start {engine})"]
    except ApplyError as error:
        return [f"{error} (install and start {engine})"]
    return []


def _examine_all(planned: Cluster, order: Order, via: str, orders: Orders) -> set[int]:
    """Return the ports in use. UnsafePlan when a node is not ready."""
    host = orders.host
    nodes = planned.alive() if planned.objects else ()
    if nodes:
        refuse_unready(planned, order.is_for_import)
        orders.say(f"checking {', '.join(nodes)}")

    def examine_node(node: str) -> Readiness:
        if node == planned.local:
            return _examine_here(planned, host)
        return Peer(node, False, host, orders.seconds, via).ask(examine_for_peer, node, order)

    found = of_each(examine_node, nodes)
    if problems := [f"{node}: {problem}" for node, answer in found.items() for problem in answer.problems]:
        raise UnsafePlan(f"nothing was created: {'; '.join(problems)}")
    return {port for answer in found.values() for port in answer.ports}


def _commands(creation: Creation, cluster: Cluster, folder: str) -> list[Words]:
    provision = list_provision_words(creation.path)
    if not creation.exists:
        return [creation.list_words(folder), provision]
    instances = cluster.object(creation.path).instances.values()
    return [] if any(instance.up or instance.state != "idle" for instance in instances) else [provision]
