"""Finds what can be tried. Our own systems have it in systems/ here; an added one may have a ``conformance.py`` in its folder."""

from __future__ import annotations

import importlib
import pkgutil

from osvc_ha.lab.conformance import systems
from osvc_ha.lab.conformance.subject import Subject
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.registry import find_systems


def find_subjects() -> dict[str, Subject]:
    """Return all of them, by name: the system's, followed by a dash and the variant where there are several."""
    return {name: subject for _, module in sorted(_find_modules().items()) for name, subject in _load_subjects(module).items()}


def find_subject(name: str) -> Subject:
    """Return the one of that name; no other system is imported. ConfigError lists those that there are."""
    module = _find_modules().get(name.partition("-")[0])
    found = _load_subjects(module) if module else {}
    if name not in found:
        raise ConfigError(f"{name}: osvc-ha conformance does not know it; it knows {', '.join(find_subjects())}")
    return found[name]


def _find_modules() -> dict[str, str]:
    """Return system -> the module with its subjects."""
    added = {system: f"osvc_ha.systems.{system}.conformance" for system in find_systems("conformance")}
    return {**added, **{module.name: f"{systems.__name__}.{module.name}" for module in pkgutil.iter_modules(systems.__path__)}}


def _load_subjects(module: str) -> dict[str, Subject]:
    subjects: dict[str, Subject] = importlib.import_module(module).SUBJECTS
    return subjects
