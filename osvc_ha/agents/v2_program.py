"""The program's side of a call by a driver of agent 2.1 (v2.py): one request in, and events out.

The request has the service's ``path``, the resource's ``rid`` and its ``keywords``; and maybe ``dry_run`` or ``passive``.
Events are ``log`` with a ``level``, ``was_down`` before a start, and at last ``result`` or ``error``.
"""

from __future__ import annotations

import logging
import traceback
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from osvc_ha.agents.resource import Resource
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.extras import missing
from osvc_ha.machine.output import clean
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.registry import load_system
from osvc_ha.planner.types import Status, Verb

Emit = Callable[[Mapping[str, Any]], None]


class LogEvents(logging.Handler):
    """Passes log records on to the agent's log."""

    def __init__(self, emit: Emit) -> None:
        super().__init__()
        self._emit = emit

    def emit(self, record: logging.LogRecord) -> None:
        """Send one record."""
        self._emit({"log": clean(record.getMessage()), "level": record.levelno})


def pass_log_on(emit: Emit) -> None:
    """Send all that osvc_ha logs from now on to the agent's log."""
    logging.getLogger("osvc_ha").addHandler(LogEvents(emit))


def answer_request(system: str, word: str, request: Mapping[str, Any], read: Callable[[], Cluster], host: Host, emit: Emit) -> None:
    """Do one verb. Every error becomes one sentence without secrets."""
    try:
        resource = Resource(load_system(system), request["keywords"], request["path"], read, host, request["rid"])
        emit({"result": _result(resource, word, request, emit)})
    except HaError as error:
        emit({"error": clean(str(error))})
    except ModuleNotFoundError as error:
        emit({"error": missing(error)})
    except Exception as error:
        emit({"log": clean(traceback.format_exc()), "level": logging.DEBUG})
        emit({"error": clean(f"{system} {word}: {type(error).__name__}: {error}; this is a fault of osvc_ha, --debug shows where")})


def _result(resource: Resource, word: str, request: Mapping[str, Any], emit: Emit) -> object:
    passive = replace(resource, given={**resource.given, "passive": "true"}) if request.get("passive") else None
    if word == "status":
        health = resource.health()
        return (passive.health() if passive and health.status is Status.DOWN else health).public()
    if word == "check":
        return clean(resource.refusal())
    if word == "provisioned":
        return resource.provisioned()
    if request.get("dry_run"):
        for step in resource.steps(Verb(word)):
            emit({"log": clean(f"would {step.line}")})
        return None
    if word == "start" and not passive:
        emit({"was_down": resource.health().status is Status.DOWN})
    (passive or resource).do(Verb(word), lambda step: emit({"log": clean(step.line)}))
    return None
