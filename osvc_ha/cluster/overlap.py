"""Whether two versions of a container may run at once, and how the second one is started. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping

from osvc_ha.cluster.containers import RESOURCE_PREFIX, arguments, is_on, mounts_in, options_in
from osvc_ha.cluster.host_names import is_from_docker
from osvc_ha.cluster.imported import STOP_FIRST, UPDATE
from osvc_ha.cluster.types import Object, filled
from osvc_ha.planner.errors import Unfit
from osvc_ha.planner.values import truth

# The keywords of both agents that become an option of `docker run`, with a value and without one.
WITH_VALUE = {"hostname": "hostname", "user": "user", "userns": "userns"}
SWITCHES = ("interactive", "tty")
# Those that are translated otherwise, or that only the agent needs.
OTHERS = "comment type image name command run_args volume_mounts secrets_environment rm shared restart optional start_timeout stop_timeout"
KNOWN = {*WITH_VALUE, *SWITCHES, *OTHERS.split(), "blocking_pre_start", "blocking_pre_provision"}
# The options that name what only one container can have. Each has a value.
OWN = ("--ip", "--mac-address", "--publish", "-p", "--name")


def _read_options(service: Object, rid: str) -> dict[str, list[str]]:
    return options_in(arguments(filled(service.config[rid].get("run_args", ""), service)))


def _list_outer_facts(service: Object, rid: str) -> tuple[object, ...]:
    """Return what the proxies know of a container. Traefik drops a router that two containers define differently."""
    options = _read_options(service, rid)
    labels = sorted(label for name in ("--label", "-l") for label in options.get(name, ()) if label.startswith(("traefik.", "osvc.")))
    return labels, *map(options.get, ("--net", *OWN))


def _list_writable(service: Object, rid: str) -> Iterator[str]:
    options = _read_options(service, rid)
    volumes = (*options.get("-v", ()), *options.get("--volume", ()), *filled(service.config[rid].get("volume_mounts", ""), service).split())
    yield from (volume for volume in volumes if "ro" not in volume.split(":")[-1].split(","))
    yield from options.get("--volumes-from", ())
    for mount in (mount for mount in mounts_in(options) if mount.get("type") != "tmpfs" and not mount.keys() & {"readonly", "ro"}):
        if mount.get("target") != "/etc/hosts":
            yield mount.get("target", "a mount")


def find_hindrance(old: Object, new: Object) -> str:
    """Return why the old container has to stop before the new one starts; "" if it need not."""
    rid, *others = (rid for rid in new.config if rid.startswith(RESOURCE_PREFIX))
    keys = new.config[rid]
    if new.env.get(UPDATE):
        return f"it asks for {STOP_FIRST}"
    if others or new.topology == "flex":
        return "it has several containers" if others else "it runs on every node"
    if any(target for service in (old, new) for target in _list_writable(service, rid)):
        return "it has a writable folder"
    if keys.get("type") != "docker" or not is_on(new, keys, "detach", True):
        return "it is no server in Docker"
    unknown = sorted(key for key in keys.keys() - KNOWN if keys[key])
    if unknown:
        return f"it has the keyword {unknown[0]}"
    if "*" in keys.get("secrets_environment", ""):
        return "it has the keyword secrets_environment"
    if not _read_options(new, rid).get("--net", [""])[0].startswith("osvc-ha."):
        return "it has no network of osvc_ha"
    if _list_outer_facts(old, rid) != _list_outer_facts(new, rid):
        return "its ports or its labels for the proxies change"
    return ""


def spell_twin(keys: Mapping[str, str], replaced: Mapping[str, str]) -> tuple[list[str], list[str]]:
    """Return the options of `docker run` for a second container, and its image with its command.

    keys: the evaluated section. replaced: the source of a mount -> the second container's own.
    """
    options: list[str] = []
    words = iter(arguments(keys.get("run_args", "")))
    for word in words:
        name, equals, value = word.partition("=")
        if name in (*OWN, "--label", "-l", "--mount"):
            value = value if equals else next(words, "")
            for source, own in replaced.items() if name == "--mount" else ():
                value = value.replace(source, own)
            if name not in OWN and not value.startswith("osvc."):
                options.append(f"--{name.lstrip('-')}={value}".replace("--l=", "--label="))
        else:
            options.append(word)
    options += (f"--volume={volume}" for volume in keys.get("volume_mounts", "").split())
    if is_from_docker(keys.get("hostname", "")):
        # Programs take the host name for their identity, for example in a lock, and both containers run at once.
        keys = {**keys, "hostname": ""}
    options += (f"--{option}={keys[key]}" for key, option in WITH_VALUE.items() if keys.get(key))
    options += (f"--{key}" for key in SWITCHES if is_true(keys.get(key, "")))
    return options, [keys["image"], *shlex.split(keys.get("command", ""))]


def is_true(value: str) -> bool:
    """Is this the value of a switch that is on?"""
    try:
        return truth(value)
    except Unfit:
        return False
