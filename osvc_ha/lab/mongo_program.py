"""Finds mongod on this machine, or says what is missing for MongoDB."""

from __future__ import annotations

import importlib

from osvc_ha.machine import extras

from .programs import find_program, why_missing


def find_mongod() -> str:
    """Return the program's path; "" if there is none."""
    return find_program("mongod")


def why_no_mongod() -> str:
    """Return why no replica set can run here; "" if one can."""
    try:
        importlib.import_module("pymongo")
    except ModuleNotFoundError as error:
        return extras.missing(error)
    return why_missing("mongod")
