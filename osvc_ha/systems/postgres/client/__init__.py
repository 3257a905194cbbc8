"""Looks at processes, directory and server (observe), and does single steps (apply). No decisions."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.postgres_programs import programs_for
from osvc_ha.machine.processes import age_of
from osvc_ha.machine.secret_files import trouble
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.postgres.config import Config, parse
from osvc_ha.systems.postgres.plan import asks_machine
from osvc_ha.systems.postgres.state import Actual, Answer, Machine
from osvc_ha.systems.postgres.state.processes import Found, sort_out

from . import creating, process
from .asking import ask, lacking
from .directory import look, progress, stay
from .machine import HUNG, machine, other_directory, processes, served_instead, unit_of

__all__ = ["apply", "observe"]


def parse_here(keywords: Mapping[str, str]) -> Config:
    """Run ``parse``, with this node's directory for `programs = auto`."""
    config = parse(keywords)
    return replace(config, programs=programs_for(config.programs, Path(config.directory)))


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return how it is here. Processes first: a stop has to find them even when the disk is dead."""
    found = look(config, host)
    if found.hangs:
        HUNG.add(host)
    noted = found.pid_file.pid if found.pid_file is not None else 0
    everybody = processes(config, host)
    sorted_out = sort_out(everybody, config.directory, noted)
    actual = Actual(cluster.local, found, postmaster=sorted_out.postmaster, orphans=sorted_out.orphans)
    actual = replace(actual, secret=trouble("password_file", config.password_file, host))
    if sorted_out.postmaster:
        here = any(process.here for process in everybody if process.pid == sorted_out.postmaster)
        return _running(
            replace(actual, elsewhere="" if here else served_instead(config, sorted_out.postmaster, host)), config, sorted_out, host
        )
    if asks_machine(actual):
        return replace(actual, machine=machine(config, found, sorted_out, host), answer=Answer())
    return actual


def _running(actual: Actual, config: Config, found: Found, host: Host) -> Actual:
    answer = ask(config, host)
    return replace(
        actual,
        answer=answer,
        machine=Machine(data_directory=other_directory(config, answer.data_directory, host)),
        progress=progress(config, found.children, host),
        age=age_of(found.postmaster, host),
        left_behind=stay(config, dict(answer.files), host),
        no_locale=lacking(answer, host),
        unit=unit_of(found.postmaster, host),
    )


def _impossible(config: Config, step: Step, host: Host) -> None:
    raise ApplyError(step.why)


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {**process.DO, **creating.DO, "missing": _impossible}


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step. ApplyError with PostgreSQL's own words."""
    DO[step.do](config, step, host)
