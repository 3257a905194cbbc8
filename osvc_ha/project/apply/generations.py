"""The values that give a store other directories, beside those in use. A restore switches to them, and a failed one switches back."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from osvc_ha.cluster.imported import GENERATION
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.stores import KINDS
from osvc_ha.cluster.types import Object
from osvc_ha.planner.registry import load_system
from osvc_ha.plugins.adoption import load_adoption
from osvc_ha.project.plan.revision import strip_generation


def read_planned_config(service: Object, kind: str, values: Mapping[str, str] = {}) -> Any:
    """Return the keywords that a store would have with these values."""
    planned = replace(service, config={**service.config, "env": {**service.env, **values}})
    return read_config(load_system(KINDS[kind].system), planned)


def choose_generation(service: Object, kind: str, generation: str) -> dict[str, str]:
    """Return the values of a store's [env] in a generation."""
    own = load_adoption(KINDS[kind].system).name_anew(read_planned_config(service, kind), generation)
    return {**own, "directory": strip_generation(service.env["directory"]) + generation, GENERATION: generation}
