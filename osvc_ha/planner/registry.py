"""The systems, found by their folders in ``systems/`` and imported one at a time; and where their settings are."""

from __future__ import annotations

import importlib.util
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import osvc_ha.systems
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.store_kind import StoreKind
from osvc_ha.planner.types import Keyword, System

# Their keywords by system, in YAML, for commands; not for resources, whose keywords OpenSVC has.
SETTINGS = Path("/etc/osvc_ha/settings.yaml")


def find_systems(part: str = "__init__") -> tuple[str, ...]:
    """Return the names of all systems whose folder has this part, sorted. None of them is imported."""
    folders = (folder for root in osvc_ha.systems.__path__ for folder in os.scandir(root))
    files = f"{part}.py", f"{part}/__init__.py"
    return tuple(sorted(folder.name for folder in folders if any(os.path.isfile(os.path.join(folder.path, file)) for file in files)))


SYSTEMS = find_systems()


def load_system(name: str) -> System[Any, Any, Any]:
    """Return the record of that system. ConfigError lists those that there are."""
    if name not in SYSTEMS:
        raise ConfigError(f"{name}: no such system; there are {', '.join(SYSTEMS)}")
    found: System[Any, Any, Any] = importlib.import_module(f"osvc_ha.systems.{name}").SYSTEM
    return found


def load_keywords(name: str) -> tuple[Keyword, ...]:
    """Return a system's keywords without importing its client, whose libraries agent 2.1's own Python may lack."""
    package = f"osvc_ha.systems.{name}"
    spec = None if package in sys.modules else importlib.util.find_spec(package)
    if spec and name in find_systems("config"):
        # An empty stand-in for the package, whose __init__ imports every part.
        sys.modules[package] = importlib.util.module_from_spec(spec)
        try:
            keywords: tuple[Keyword, ...] = getattr(importlib.import_module(f"{package}.config"), "KEYWORDS", ())
        finally:
            del sys.modules[package]
        if keywords:
            return keywords
    return load_system(name).keywords


def load_part(name: str, part: str) -> Any:
    """Import a file of a system that only commands need."""
    return importlib.import_module(f"osvc_ha.systems.{name}.{part}")


def load_store_kinds() -> Iterator[StoreKind]:
    """Yield the record of each kind of store. Its file is run by itself, because its folder's ``__init__`` imports the whole system."""
    for file in sorted(file for root in osvc_ha.systems.__path__ for file in Path(root).glob("*/store.py")):
        spec = importlib.util.spec_from_file_location(f"osvc_ha.systems.{file.parent.name}.store", file)
        assert spec and spec.loader
        module = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(module)
        yield module.STORE
