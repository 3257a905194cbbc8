"""Clusters as short data, and a small model of what each step does to the file and to Traefik."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.planner.types import Plan, Verb
from osvc_ha.systems.traefik import SYSTEM
from osvc_ha.systems.traefik.state import Actual, digest_of

ADDRESSES = {"n1": "10.0.0.1", "n2": "10.0.0.2", "n3": "10.0.0.3"}


class World:
    """A cluster of three nodes, and the Traefik of n3."""

    def __init__(self, objects: Mapping[str, Mapping[str, Any]], **keywords: str) -> None:
        self.config = SYSTEM.parse({"domain": "ha.example.com", "api": "127.0.0.1:1", **keywords})
        self.cluster = cluster_of(objects)
        self.actual = Actual(answers=True, version=(3, 7, 6))

    def turn(self, objects: Mapping[str, Mapping[str, Any]]) -> World:
        """The same Traefik, and other labels or placements."""
        self.cluster = cluster_of(objects)
        return self

    def plan(self, verb: Verb) -> Plan:
        """What would be done."""
        return SYSTEM.plan(self.actual, SYSTEM.desired(self.config, self.cluster, verb))

    def notes(self, verb: Verb = Verb.FOLLOW) -> list[str]:
        """What an operator would read."""
        return list(SYSTEM.reporting.notes(self.actual, SYSTEM.desired(self.config, self.cluster, verb)))

    def converge(self, verb: Verb = Verb.START) -> str:
        """Do it, and return the file."""
        for step in self.plan(verb):
            if step.do == "write":
                self.actual = replace(self.actual, text=step.payload, loaded=digest_of(step.payload))
            elif step.do == "remove":
                self.actual = replace(self.actual, text=None, loaded="")
        return self.actual.text or ""


def cluster_of(objects: Mapping[str, Mapping[str, Any]]) -> Cluster:
    """path -> {labels: {label: value} or args: run_args, env: {...}, scope: [...], up: [...]}; without ``up`` it runs on n1 and n2."""
    nodes = {name: Node(name, True, labels={"osvc_ha_address": address}) for name, address in ADDRESSES.items()}
    found = {}
    for path, one in objects.items():
        scope = tuple(one.get("scope", ADDRESSES))
        args = one.get("args") or " ".join(f'-l "{label}={value}"' for label, value in one.get("labels", {}).items())
        instances = {node: Instance(node, "up" if node in one.get("up", ("n1", "n2")) else "down") for node in scope}
        config = {"container#1": {"type": "docker", "run_args": args}, "env": one.get("env", {})}
        found[path] = Object(path, scope, instances, config=config)
    return Cluster("id", "lab", "n3", nodes, found)


@pytest.fixture(scope="session")
def make_world() -> type[World]:
    """The class of a model."""
    return World
