"""Modules that had another place in an earlier release. Their former names stay for good, so programs that import them keep working."""

from __future__ import annotations

import importlib.util

import pytest

from osvc_ha.former_names import MOVED

FORMER = {
    "authority": ("osvc_ha.sentinel.authority", "authority"),
    "fast_path": ("osvc_ha.systems.haproxy.client.fast_path", "FastPaths"),
    "frontdoor": ("osvc_ha.sentinel.haproxy_push", "group_id"),
    "operations.records": ("osvc_ha.plugins.operations", "operations_of"),
    "http_unix": ("osvc_ha.machine.http_client", "ask"),
    "redis_dial": ("osvc_ha.sentinel.endpoints", "resolve"),
    "redis_groups": ("osvc_ha.sentinel.groups", "read_answers"),
    "redis_link": ("osvc_ha.sentinel.connections", "Links"),
    "redis_resp": ("osvc_ha.sentinel.protocol", "parse"),
    "systems.redis.conformance": ("osvc_ha.conformance.systems.redis", "SUBJECTS"),
    "drill.uml.node": ("osvc_ha.lab.uml.node", "Node"),
    "drill.live.faults": ("osvc_ha.drill.faults", "Order"),
    "drill.processes": ("osvc_ha.lab.processes", "Run"),
    "watch": ("osvc_ha.follower.loop", "Followed"),
}


@pytest.mark.parametrize("name", FORMER)
def test_a_former_name_still_leads_to_the_module(name: str) -> None:
    """The very same objects, so that an exception raised under one name is caught under the other."""
    module, member = FORMER[name]
    assert getattr(importlib.import_module(f"osvc_ha.{name}"), member) is getattr(importlib.import_module(module), member)


def test_the_table_has_no_dead_row() -> None:
    """Each former name can be found, and a name that never existed stays an error."""
    assert [name for name in MOVED if not importlib.util.find_spec(f"osvc_ha.{name}")] == []
    with pytest.raises(ModuleNotFoundError, match="osvc_ha.drill.nothing"):
        importlib.import_module("osvc_ha.drill.nothing")
