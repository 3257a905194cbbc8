"""Recognises the two designs that the importer no longer writes: a network for each service, and stores from the nodes' packages. Pure.

Their services keep running. But an import would look for their data in Compose's volumes, which are stale by now.
"""

from __future__ import annotations

from collections.abc import Collection

from osvc_ha.cluster.bindings import bindings_of
from osvc_ha.cluster.networks import JOINS, find_network, has_table
from osvc_ha.cluster.types import Object, Sections
from osvc_ha.planner.errors import UnsafePlan

from .project import SPAN, Choices

STEPS = 'follow docs/upgrade.md, "Earlier imports"'


def refuse_earlier_import(name: str, choices: Choices, services: Collection[Object]) -> None:
    """Raise UnsafePlan for a project of an earlier design, by its folder or by its deployed services. `--networks span` ends the first."""
    local = [service for service in services if not find_network(service) and not has_table(service)]
    stores = [binding.store for service in local for binding in bindings_of(service)[0] if binding.login]
    if stores:
        raise UnsafePlan(f"{name} has its current data in {stores[0]}, which runs the nodes' packages; {STEPS}")
    is_local = bool(services) and not any(map(has_table, services))
    if choices.networks != SPAN and (choices.networks or choices.services or is_local):
        raise UnsafePlan(f"{name} was imported with a network for each service, and Compose's volumes may have stale data; {STEPS}")


def refuse_earlier_version(service: Object, before: Sections) -> None:
    """Raise UnsafePlan for a rollback to local networks. That version may have containers that are services of their own by now."""
    if find_network(service) and JOINS not in before["env"]:
        remedy = "undo the change in the Compose files, and run `osvc-ha update`"
        raise UnsafePlan(f"{service.path} had a network of its own in the version before, and would reach no other service; {remedy}")
