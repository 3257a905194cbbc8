"""Asks each node's engine whether it takes the containers that may run there. Otherwise only a failover would show that it does not."""

from __future__ import annotations

import os
import secrets
from collections.abc import Iterator, Mapping
from contextlib import suppress

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.containers import RESOURCE_PREFIX, is_on, list_mounted_images, name_container, options_in
from osvc_ha.cluster.run_words import spell_run
from osvc_ha.cluster.spreading import ALL_NODES
from osvc_ha.cluster.types import Object, Sections, filled
from osvc_ha.host import Host
from osvc_ha.machine.engine.client import Engine
from osvc_ha.machine.engine.errors import EngineError, Unreachable
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import HaError
from osvc_ha.project.logs import clean_line
from osvc_ha.project.translate.engine_options import VOLUME, Sample, make_sample

PREFIX = "osvc-ha-trial-"
AT_ONCE = 4


def find_unfit(configs: Mapping[str, Sections], orders: Orders) -> list[str]:
    """Return one sentence for each obstacle on a living node. configs: by the service's path. The nodes need the images already."""
    services = [Object(path, (), {}, config=config) for path, config in configs.items()]
    found = of_each(lambda node: list(_examine_node(node, services, orders)), orders.read().alive())
    return [sentence for sentences in found.values() for sentence in sentences]


def _examine_node(node: str, services: list[Object], orders: Orders) -> Iterator[str]:
    users: dict[Sample, list[str]] = {}
    for service in services:
        for rid in _list_containers(service, node):
            users.setdefault(make_sample(spell_run(service, rid, node)), []).append(name_container(service, rid))
    if not users:
        return
    try:
        refusals = orders.reach(node).ask(try_samples, list(users))
    except HaError as error:
        yield f"the engine of {node} could not be tried: {str(error).removeprefix(f'{node}: ')}"
        return
    for names, refusal in zip(users.values(), refusals):
        if refusal is not None:
            yield f"{', '.join(names)} cannot run on {node}: {refusal}"


def _list_containers(service: Object, node: str) -> list[str]:
    scope = filled(service.config.get("DEFAULT", {}).get("nodes", ALL_NODES), service).split()
    if node not in scope and ALL_NODES not in scope:
        return []
    return [rid for rid, keys in service.config.items() if rid.startswith(RESOURCE_PREFIX) and not is_on(service, keys, "disable")]


@answerable
def try_samples(host: Host, samples: list[Sample]) -> list[str | None]:
    """Return why this node cannot run each of these containers; None where it can. None of them is started."""
    engine = open_engine(DOCKER, host)
    architecture = engine.read_architecture()
    refusals = of_each(lambda sample: _find_lack(sample, architecture, engine) or _find_refusal(sample, engine), samples, AT_ONCE)
    return [refusals[sample] for sample in samples]


def _find_lack(sample: Sample, architecture: str, engine: Engine) -> str | None:
    """Return what the engine would notice only at the start."""
    options = options_in(sample.options)
    images = {name: engine.find_image(name) for name in (sample.image, *list_mounted_images(options))}
    for name, found in images.items():
        if found is None:
            return f"it lacks the image {name}; pull or build that, and repeat this command"
    own = images[sample.image]
    # With `platform` a project asks for an emulator.
    if own and not own.runs_on(architecture) and "--platform" not in options:
        return f"{sample.image} is for {own.architecture}, and that node is {architecture}; pull or build it for {architecture}"
    for device in (value.partition(":")[0] for value in options.get("--device", ())):
        if device.startswith("/") and not os.path.exists(device):
            return f"it has no device {device}; attach that, or remove it from `devices`"
    return None


def _find_refusal(sample: Sample, engine: Engine) -> str | None:
    name = PREFIX + secrets.token_hex(6)
    options = [option.replace(VOLUME, name) for option in sample.options]
    try:
        engine.create_container(name, ["--pull=never", *options, sample.image, *sample.command])
    except Unreachable:
        raise
    except EngineError as error:
        lines = (line for line in error.words.splitlines() if line and not line.startswith("WARNING"))
        words = clean_line(next(lines, "")).removeprefix("Error response from daemon: ").replace(name, "NAME")
        return f"its Docker says: {words.rstrip('.')}; upgrade that Docker, or change the key in the Compose file"
    finally:
        with suppress(EngineError):
            engine.remove_container(name, force=True)
        if options != list(sample.options):
            with suppress(EngineError):
                engine.remove_volume(name)
    return None
