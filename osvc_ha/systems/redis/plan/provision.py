"""PROVISION writes the first configurations of a node; UNPROVISION removes all that is left. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from pathlib import PurePosixPath

from osvc_ha.cluster.types import Object, filled
from osvc_ha.planner.types import Plan, Step
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.state import Actual, Desired, Health

from . import stop
from .settings import server_settings
from .steps import BARRED, resolve

# source:target[:options], as in volume_mounts and -v; or --mount's key=value pairs.
TARGET = re.compile(r"(?:(?<=[^\s:=,]:)|(?:target|dst|destination)=)(/[^:,\s]*)")


def plan(actual: Actual, desired: Desired) -> Plan:
    """Plan first configurations, or a new address in them, where nothing runs. Refused while a secret is missing or open to others."""
    steps = _first_configurations(actual, desired)
    words = (hindrance(actual) or desired.unmounted) if steps else ""
    return (resolve(desired, words),) if words else steps


def hindrance(actual: Actual) -> str:
    """Return why no server may be started here, as a sentence, or "". For servers that run already it is only a note (status.notes)."""
    disk = actual.disk
    lacking = [
        made
        for health, made in ((actual.here.health, disk.server_config), (actual.watcher.health, disk.sentinel_config))
        if health is Health.ABSENT
    ]
    return (disk.obstacle if lacking else "") or ("" if all(lacking) else disk.exposed_secret)


def _first_configurations(actual: Actual, desired: Desired) -> Plan:
    node = actual.local
    disk = actual.disk
    here = (("host", desired.addresses[node]),)
    steps: list[Step] = []
    if not disk.sentinel_config and actual.watcher.health is Health.ABSENT:
        steps.append(Step("write-sentinel-config", node, f"{node} has no sentinel.conf yet", here))
    if not disk.server_config and actual.here.health is Health.ABSENT:
        settings = (*here, *server_settings(desired, node), ("replica-priority", str(BARRED)))
        steps.append(Step("write-server-config", node, f"{node} has no redis.conf yet", settings))
    others = " ".join(at for other, at in desired.addresses.items() if other != node)
    for what, former in disk.former:
        if (actual.here if what == "server" else actual.watcher).health is Health.ABSENT:
            why = f"the address of {node} has changed from {former} to {desired.addresses[node]}: its {what} gets the new one"
            steps.append(Step("readdress", node, why, (*here, ("what", what), ("former", former), ("others", others))))
    if disk.dump and actual.here.health is Health.ABSENT:
        why = f"redis-server loads only its append-only file, so that is made from {disk.dump} first"
        steps.append(Step("load-dump", node, why, (("dump", disk.dump),)))
    if disk.torn and actual.here.health is Health.ABSENT:
        why = f"{disk.torn} ends in zeros, as after a power cut; they are cut off, so that redis-server loads the writes before them"
        steps.append(Step("trim-aof", node, why, (("file", disk.torn),)))
    return tuple(steps)


def unprovision(actual: Actual, desired: Desired) -> Plan:
    """Plan STOP, then remove the directory. While a container still runs it is kept: the agent asks again when the container is gone."""
    stopped = stop.plan(actual, desired)
    disk = actual.disk
    running = any(process.health is not Health.ABSENT for process in (actual.here, actual.watcher))
    if running and not desired.config.launch:
        return stopped
    if not (disk.server_config or disk.sentinel_config or disk.has_data) or any(step.do == "resolve" for step in stopped):
        return stopped
    return (*stopped, Step("remove-directory", actual.local, f"OpenSVC unprovisions Redis on {actual.local}"))


def unmounted(config: Config, service: Object) -> str:
    """Return a TLS file that a container of the service needs and does not mount, as a sentence; "" when there is none.

    Checked in the service's configuration, before the container starts: its server would end at once and say why only in its own log.
    """
    if config.launch or not config.tls:
        return ""
    for rid, targets in _containers(config, service):
        for keyword, file in (("tls_ca", config.tls_ca), ("tls_cert", config.tls_cert), ("tls_key", config.tls_key)):
            path = PurePosixPath(file)
            if not {str(path), *map(str, path.parents)} & targets:
                return (
                    f"{keyword}={file}: {rid} does not mount this file, so its server cannot start; "
                    f"add {path.parent}:{path.parent}:ro to its volume_mounts (container_mounts in the template)"
                )
    return ""


def _containers(config: Config, service: Object) -> Iterator[tuple[str, frozenset[str]]]:
    """Yield the containers that run a server in the service's directory, and what they mount."""
    for rid, section in sorted(service.config.items()):
        if rid.startswith("container#") and config.directory in _text(section, "command", service):
            mounts = " ".join(_text(section, key, service) for key in ("volume_mounts", "run_args"))
            if "{" not in mounts and "--volumes-from" not in mounts:
                yield rid, frozenset(found.rstrip("/") or "/" for found in TARGET.findall(mounts))


def _text(section: Mapping[str, str], key: str, service: Object) -> str:
    return " ".join(filled(value, service) for name, value in section.items() if name.partition("@")[0] == key)
