"""Reads and replaces the file, and asks Traefik's API what is in force. Decisions are in plan/."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.processes import read_boot_id
from osvc_ha.machine.traefik_api import ask_api
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.planner.round_trips import noted_in
from osvc_ha.planner.types import Step
from osvc_ha.planner.values import is_address
from osvc_ha.systems.traefik.config import Config, Version, version_of
from osvc_ha.systems.traefik.plan import candidate
from osvc_ha.systems.traefik.plan.ways import addresses_of
from osvc_ha.systems.traefik.state import SIGN, THROUGH, Actual, digest_of, is_ours, view_of

# Traefik loads a changed file within 2 s by default (providersThrottleDuration).
LOAD_SECONDS = 5.0
# How long a START waits for a Traefik that has just been started.
ANSWER_SECONDS = 30.0
LOCK_SECONDS = 30.0
# Traefik may run under another account, and the file holds no secret.
MODE = 0o644


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return the file, and what Traefik says about it. ObserveError when the file cannot be read."""
    if config.target.parent.is_file():
        return Actual(in_directory=False)
    text = host.read(config.target)
    version = _version(config, host)
    seen = Actual(text, _is_settled(config.target, host), version is not None, version, sources=dict(_sources(config, cluster)))
    seen = replace(seen, round_trip=distance.planned(noted_in(text)), left_over=_is_left_over(config, seen, host))
    if version is None:
        return seen
    view = view_of(_ask(config, "/api/entrypoints", host), _ask(config, "/api/rawdata", host))
    if text is None:
        return replace(seen, view=view)
    disabled = (router for kind in ("http", "tcp") for router in _listed(config, host, f"{kind}/routers?search=osvc-&status=disabled"))
    refused = {_name(router): " ".join(router.get("error") or ()) for router in disabled}
    loaded = _loaded(config, host)
    silent = tuple(node for node, up in _checked(config, host, "osvc-at-") if not up)
    relayed = tuple(node for node, up in _checked(config, host, THROUGH) if up) if silent else ()
    # A Traefik that has just started answers before it has read its files. What the file remembers is better then.
    return replace(seen, loaded=loaded, refused=refused, silent=silent, relayed=relayed, view=view if loaded else None)


def apply(config: Config, step: Step, host: Host) -> None:
    """Write or remove the file. ApplyError when somebody else has written it since the plan was made."""
    with host.lock(config.lock_file, LOCK_SECONDS):
        text = host.read(config.target)
        if not is_ours(text):
            raise ApplyError(f"{config.target}: another program wrote it a moment ago, so it stays as it is")
        if step.do == "remove":
            host.remove(config.target)
            host.remove(config.boot_file)
        elif text is not None or step.context.there:
            # Without a file, a STOP has removed it since the follower's check.
            host.replace(config.target, step.payload or _awaited(config, step, host), MODE, through=config.lock_file.parent)
            if step.context.there and config.path:
                host.replace(config.boot_file, read_boot_id(host), MODE)
    if step.do == "write" and step.context.there and _version(config, host):
        wanted = digest_of(host.read(config.target) or "")
        host.wait(lambda: _loaded(config, host) == wanted, LOAD_SECONDS, every=0.05)


def _is_left_over(config: Config, seen: Actual, host: Host) -> bool:
    """Is the file of a service from before this boot?"""
    if seen.text is None or not config.path:
        return False
    return host.read(config.boot_file, lossy=True) != read_boot_id(host)


def _awaited(config: Config, step: Step, host: Host) -> str:
    """Return the text for the version of a Traefik that is just starting."""
    host.wait(lambda: _version(config, host) is not None, ANSWER_SECONDS, every=0.1)
    text = candidate(Actual(version=_version(config, host)), step.context)
    if text is None:
        raise ApplyError(
            f"Traefik's API does not answer at {config.api} within {ANSWER_SECONDS:g} s, and its version decides what {config.target} may "
            "say; start Traefik first, turn on its API (api.insecure, on an address of this machine), or set the keyword version"
        )
    return text


def _sources(config: Config, cluster: Cluster) -> Iterator[tuple[str, str]]:
    """Yield each node with the address from which the kernel connects to it. No packet is sent for that."""
    for node, address in addresses_of(cluster)[0].items():
        if is_address(address):
            with suppress(OSError), socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as unsent:
                unsent.connect((address, config.port))
                yield node, unsent.getsockname()[0]


def _is_settled(path: Path, host: Host) -> bool:
    with suppress(OSError):
        return abs(host.now() - path.stat().st_mtime) > LOAD_SECONDS
    return True


def _version(config: Config, host: Host) -> Version | None:
    """Return None when Traefik's API does not answer, or answers something else."""
    found = _ask(config, "/api/version", host) if config.api else None
    with suppress(ConfigError):
        return version_of(str(found.get("Version"))) if isinstance(found, dict) else None
    return None


def _loaded(config: Config, host: Host) -> str:
    """Return the digest of the file that is in force, "" for none."""
    return next((digest_of(_name(middleware)) for middleware in _listed(config, host, f"http/middlewares?search={SIGN}")), "")


def _checked(config: Config, host: Host, prefix: str) -> Iterator[tuple[str, bool]]:
    """Yield the nodes of the services whose names begin so, and whether each has passed its check."""
    for service in _listed(config, host, f"http/services?search={prefix}&per_page=1000"):
        status: dict[str, str] = service.get("serverStatus") or {}
        if status:
            yield _name(service)[len(prefix) :], "UP" in status.values()


def _name(entry: dict[str, Any]) -> str:
    return str(entry.get("name", "")).partition("@")[0]


def _listed(config: Config, host: Host, what: str) -> list[dict[str, Any]]:
    found = _ask(config, f"/api/{what}", host)
    return [item for item in found if isinstance(item, dict)] if isinstance(found, list) else []


def _ask(config: Config, route: str, host: Host) -> Any:
    return ask_api(config.api, route, Path(config.dynamic_dir), host)
