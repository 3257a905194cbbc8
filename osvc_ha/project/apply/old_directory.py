"""Keeps Compose from starting an imported project on its old data. The lock is in the engine, so `-f FILE` meets it, and no file changes.

A placeholder, which no container can join, takes the name of each of the project's networks. Compose 2 quotes its wrong label, so that
label is our advice. Compose 5 does not, but it names the second of two other networks with the right label. So two more placeholders have
the advice as their name. `start` checks no network, so each old container is put into one with such a name, which does not exist.
What the networks were is noted in the engine before each change, so both directions can be repeated after an interruption.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine.engine.blocking import Attached, Blocking, Described
from osvc_ha.planner.errors import ConfigError
from osvc_ha.project.plan.record import Record

from . import reading

PROJECT = "com.docker.compose.project"
SERVICE = "com.docker.compose.service"
NETWORK = "com.docker.compose.network"
# On each placeholder: the project's name in Compose. On a note, which is a placeholder too: what it keeps, as JSON.
LOCK = "osvc_ha.lock"
OF_NETWORK = "osvc_ha.lock.network"
OF_CONTAINER = "osvc_ha.lock.container"
ADVICE = "The data here is old: the cluster runs this project. Use osvc-ha: run, exec, start or leave {project}"
ADVICE_AS_NAME = "OLD-DATA--this-project-runs-in-the-cluster--see--osvc-ha-status-"
SECONDS = 60.0


class _Declared(NamedTuple):
    """Describes the Compose files. networks: each own one's name -> its key. services: each -> the names of its networks."""

    networks: dict[str, str]
    services: dict[str, set[str]]


def lock_directory(record: Record, project: str, host: Host) -> None:
    """Let `docker compose up`, `run` and `start` fail on this node. What runs is left alone, with its networks: see ``list_unlocked``."""
    engine = Blocking(host, SECONDS)
    networks = engine.list_networks()
    containers = engine.list_attached()
    old = [one for one in containers if _is_old(one, record)]
    for container in old:
        _detach_container(container, networks, record, engine)
        if not any(name.startswith(ADVICE_AS_NAME) for name in container.endpoints):
            engine.attach_container(container.id, ADVICE_AS_NAME + project, {})
    in_use = {name for one in containers if one not in old for name in one.endpoints}
    own = {name: _read_labels(networks[name]).get(NETWORK, "") for name in _list_own(networks, record) if not _is_ours(networks[name])}
    for name, key in {**own, **_read_declared(record, host).networks}.items():
        is_foreign = name in networks and name not in _list_own(networks, record)
        if name in in_use or is_foreign:
            continue
        if name in own:
            if _name_note(record, name) not in networks:
                engine.create_placeholder(_name_note(record, name), {LOCK: record.name, OF_NETWORK: json.dumps(networks[name])})
            engine.remove_network(name)
            del networks[name]
        signs = {f"{ADVICE_AS_NAME}{project}--{name}-{number}": key for number in (1, 2)}
        for placeholder, label in {name: ADVICE.format(project=project), **signs}.items():
            if placeholder not in networks:
                engine.create_placeholder(placeholder, {LOCK: record.name, PROJECT: record.name, NETWORK: label})


def _detach_container(container: Attached, networks: dict[str, Described], record: Record, engine: Blocking) -> None:
    """Take a container out of the project's networks. It knows them by their ids, and its start would complain of those."""
    note = _name_note(record, container.id[:12])
    if note not in networks:
        engine.create_placeholder(note, {LOCK: record.name, OF_CONTAINER: json.dumps([container.id, container.endpoints])})
    for name in container.endpoints.keys() & _list_own(networks, record):
        engine.detach_container(container.id, name)


def unlock_directory(record: Record, host: Host) -> None:
    """Give the project its networks back, so that its old containers start as they did."""
    engine = Blocking(host, SECONDS)
    networks = engine.list_networks()
    placeholders = {name for name in _list_own(networks, record) if _is_ours(networks[name])}
    # A refused `up` of Compose 5 leaves new containers.
    for one in engine.list_attached():
        if _is_old(one, record) and one.endpoints.keys() & placeholders:
            _detach_container(one, networks, record, engine)
    networks = engine.list_networks()
    ours = {name: labels for name, network in networks.items() if (labels := _read_labels(network)).get(LOCK) == record.name}
    for name in placeholders:
        engine.remove_network(name)
        del networks[name]
    for name, described in _list_notes(ours, OF_NETWORK):
        if described["Name"] not in networks:
            engine.recreate_network(described)
        engine.remove_network(name)
    containers = {one.id: one for one in engine.list_attached()}
    for name, (identity, endpoints) in _list_notes(ours, OF_CONTAINER):
        if container := containers.get(identity):
            for network in endpoints.keys() - container.endpoints.keys():
                engine.attach_container(identity, network, endpoints[network])
            for network in (network for network in container.endpoints if network.startswith(ADVICE_AS_NAME)):
                engine.detach_container(identity, network)
        engine.remove_network(name)


def is_locked(record: Record, host: Host) -> bool:
    """Has this node a lock of the project, or a part of one?"""
    return any(_read_labels(network).get(LOCK) == record.name for network in Blocking(host, SECONDS).list_networks().values())


def list_unlocked(record: Record, host: Host) -> list[str]:
    """Return the imported containers that `docker compose run` can still make: none of their networks could be taken.

    They have the node's network or external ones, or share theirs with a container that still runs.
    """
    networks = Blocking(host, SECONDS).list_networks()
    locked = {name for name, network in networks.items() if _is_ours(network)}
    services = _read_declared(record, host).services
    return sorted(name for name in record.containers if name in services and not services[name] & locked)


def _is_old(container: Attached, record: Record) -> bool:
    """Those that the import has left out count too, because they may have the same data."""
    return container.labels.get(PROJECT) == record.name and SERVICE in container.labels and not container.is_running


def _is_ours(network: Described) -> bool:
    return LOCK in _read_labels(network)


def _read_labels(network: Described) -> dict[str, str]:
    return network.get("Labels") or {}


def _list_own(networks: dict[str, Described], record: Record) -> set[str]:
    return {name for name, network in networks.items() if _read_labels(network).get(PROJECT) == record.name}


def _name_note(record: Record, subject: str) -> str:
    return f"osvc-ha.lock.{record.name}.{subject}"


def _list_notes(labels: dict[str, dict[str, str]], kind: str) -> Iterator[tuple[str, Any]]:
    yield from ((name, json.loads(own[kind])) for name, own in labels.items() if kind in own)


def _read_declared(record: Record, host: Host) -> _Declared:
    """A cron job may run a service of any profile. Compose refuses all profiles if one of them lacks its env_file."""
    for profiles in (("*",), record.profiles):
        with suppress(ConfigError):
            text = reading.run_compose(list(map(Path, record.compose_files)), profiles, ("config", "--format=json"), SECONDS, host)
            return _parse_declared(json.loads(text))
    # The files are gone or broken, and may come back.
    return _Declared({f"{record.name}_default": "default"}, {})


def _parse_declared(document: dict[str, Any]) -> _Declared:
    own = {key: fields["name"] for key, fields in document.get("networks", {}).items() if not fields.get("external")}
    services = {}
    for name, fields in document["services"].items():
        # Compose also starts the container whose network this one has.
        holder = document["services"].get(fields.get("network_mode", "").partition("service:")[2], fields)
        services[name] = {own[key] for key in holder.get("networks", ()) if key in own}
    return _Declared({name: key for key, name in own.items()}, services)
