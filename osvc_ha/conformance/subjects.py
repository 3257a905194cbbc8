"""Find what can be tried: each system has it in the file ``conformance.py`` of its own folder."""

from __future__ import annotations

from typing import Dict

from osvc_ha.conformance.subject import Subject
from osvc_ha.planner.errors import ConfigError
from osvc_ha.registry import find_systems, load_part

PART = "conformance"


def find_subjects() -> Dict[str, Subject]:
    """Return all of them, by name: the system's, followed by a dash and the variant where there are several."""
    return {name: subject for system in find_systems(PART) for name, subject in _subjects_of(system).items()}


def find_subject(name: str) -> Subject:
    """Return the one of that name; no other system is imported. ConfigError lists those that there are."""
    system = name.partition("-")[0]
    found = _subjects_of(system) if system in find_systems(PART) else {}
    if name not in found:
        raise ConfigError(f"{name}: osvc-ha conformance does not know it; it knows {', '.join(find_subjects())}")
    return found[name]


def _subjects_of(system: str) -> Dict[str, Subject]:
    subjects: Dict[str, Subject] = load_part(system, PART).SUBJECTS
    return subjects
