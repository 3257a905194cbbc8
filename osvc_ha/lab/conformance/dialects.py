"""The commands and the answers of each agent, for a temporary service with one resource."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from osvc_ha.agents import v3
from osvc_ha.cluster.reading import choose_name

Words = tuple[str, ...]
# On agent 3 a purge is several actions in a row, each with a process and a status of its own.
PURGE_SECONDS = 180
NO_OTHER_WORDS = "info and check are verbs of the exec contract; the agent calls status, start and stop"


@dataclass(frozen=True)
class Dialect:
    """Calls a resource as one agent does.

    rid: the resource. words: verb of a case -> arguments of `om <path>`. section: system, program, keywords -> the options of rid.
    change, drop: arguments that set and unset options. read: output of `om` -> (status, messages). cannot: cases that this agent has no
    command for, and why.
    """

    rid: str
    words: Mapping[str, Words]
    status: Words
    purge: Words
    section: Callable[[str, str, Mapping[str, str]], Mapping[str, str]]
    change: Callable[[Mapping[str, str]], Words]
    drop: Callable[[Iterable[str]], Words]
    read: Callable[[str], tuple[str, str]]
    cannot: Mapping[str, str]
    tail: str = ""


def render_service(dialect: Dialect, node: str, options: Mapping[str, str]) -> str:
    """Return the service's configuration file."""
    section = "".join(f"{name} = {value}\n" for name, value in options.items())
    return f"[DEFAULT]\nnodes = {node}\norchestrate = no\n\n[{dialect.rid}]\n{section}{dialect.tail}"


def _make_section_2(system: str, program: str, keywords: Mapping[str, str]) -> Mapping[str, str]:
    return {"type": f"ha{system}", **keywords}


def _make_section_3(system: str, program: str, keywords: Mapping[str, str]) -> Mapping[str, str]:
    words = " ".join(shlex.quote(f"{v3.PREFIX}{name.upper()}={value}") for name, value in keywords.items())
    return {**v3.section(system, program), "environment": words}


def _read_status_2(text: str, rid: str) -> tuple[str, str]:
    found: Any = json.loads(text[text.index("{") :])["resources"].get(rid, {})
    return str(found.get("status", "")), " / ".join(map(str, found.get("log") or ()))


def _read_status_3(text: str, rid: str) -> tuple[str, str]:
    document: Any = json.loads(text)
    instance = document["items"][0] if isinstance(document, dict) and "items" in document else document[0]
    instance = instance.get("data", instance)
    status = instance["status"]
    found = status[choose_name(status, "resources")].get(rid, {})
    said = (f"{entry.get('level')}: {entry.get('message')}" for entry in found.get("log") or ())
    return str(found.get("status", "")), " / ".join(said)


def _make_dialect_2(group: str) -> Dialect:
    rid = f"{group}#1"
    return Dialect(
        rid=rid,
        words={
            "start": ("start", "--local"),
            "stop": ("stop", "--local"),
            "provision": ("provision", "--local", "--leader", "--disable-rollback"),
            "unprovision": ("unprovision", "--local", "--leader"),
            "startstandby": ("startstandby", "--local"),
            "standby on": ("set", "--kw", f"{rid}.standby=true"),
        },
        status=("print", "status", "--refresh", "--format", "json"),
        purge=("purge", "--local"),
        section=_make_section_2,
        change=lambda options: ("set", *(word for name, value in options.items() for word in ("--kw", f"{rid}.{name}={value}"))),
        drop=lambda names: ("unset", *(word for name in names for word in ("--kw", f"{rid}.{name}"))),
        read=lambda text: _read_status_2(text, rid),
        cannot={"exit_codes": NO_OTHER_WORDS},
        # Otherwise the agent looks for ssh and rsync between the nodes.
        tail="\n[sync#i0]\ndisable = true\n",
    )


def _make_dialect_3(group: str) -> Dialect:
    """Return agent 3's dialect. Every system is an app there."""
    rid = "app#1"
    update = ("config", "update")
    return Dialect(
        rid=rid,
        words={
            "start": ("instance", "start"),
            "stop": ("instance", "stop"),
            "startstandby": ("instance", "startstandby"),
            "standby on": (*update, "--set", f"{rid}.standby=true"),
        },
        status=("instance", "status", "--refresh", "--output", "json"),
        purge=("purge", "--wait", "--time", f"{PURGE_SECONDS}s"),
        section=_make_section_3,
        change=lambda options: (*update, *(word for name, value in options.items() for word in ("--set", f"{rid}.{name}={value}"))),
        drop=lambda names: (*update, *(word for name in names for word in ("--unset", f"{rid}.{name}"))),
        read=lambda text: _read_status_3(text, rid),
        cannot={
            "exit_codes": NO_OTHER_WORDS,
            **dict.fromkeys(
                ("provision", "provision_while_it_runs", "unprovision"),
                "app.forking provisions nothing; the service templates do it by triggers, which run the exec contract",
            ),
        },
    )


# Agent -> the driver group -> the dialect.
DIALECTS: Mapping[str, Callable[[str], Dialect]] = {"2.1": _make_dialect_2, "3": _make_dialect_3}
