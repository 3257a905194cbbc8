"""How a service gets another config."""

from __future__ import annotations

from dataclasses import replace

from osvc_ha.admin.operations.folders import way_of
from osvc_ha.cluster.containers import RESOURCE_PREFIX, name_container
from osvc_ha.cluster.networks import find_network
from osvc_ha.cluster.our_resources import is_of
from osvc_ha.cluster.overlap import find_hindrance
from osvc_ha.cluster.types import Object, Sections


def is_proxy(config: Sections) -> bool:
    """Is this a project's Traefik?"""
    return any(is_of("traefikd", keys) for keys in config.values())


def can_swap(service: Object, config: Sections) -> bool:
    """Does a running service keep its nodes, its resources and the names of its containers? Then only the containers have to stop."""

    def describe_shape(one: Object) -> tuple[object, ...]:
        names = {rid: name_container(one, rid) if rid.startswith(RESOURCE_PREFIX) else "" for rid in one.config}
        return names, way_of(one.config), one.env.get("nodes"), one.config["DEFAULT"].get("topology"), find_network(one)

    return bool(service.placed()) and not is_proxy(config) and describe_shape(service) == describe_shape(replace(service, config=config))


def describe_update(service: Object, config: Sections) -> str:
    """Return how a service gets this config."""
    if not can_swap(service, config):
        return "it is stopped and started as a whole" if service.placed() else "it gets its new version"
    if why := find_hindrance(service, replace(service, config=config)):
        return f"the old container stops first, because {why}"
    return "the new container starts beside the old one, if that takes connections"
