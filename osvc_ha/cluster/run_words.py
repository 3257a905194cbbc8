"""The words of `docker run` that the agents make of an imported container's resource. Pure."""

from __future__ import annotations

import shlex
from typing import NamedTuple

from osvc_ha.cluster.containers import RESOURCE_PREFIX, arguments, is_on, name_container
from osvc_ha.cluster.types import Object, filled

# Keyword -> its option.
WITH_VALUE = {"hostname": "hostname", "user": "user", "userns": "userns", "utsns": "uts", "entrypoint": "entrypoint"}
WITH_VALUES = {"devices": "device", "volume_mounts": "volume"}
SWITCHES = ("interactive", "privileged", "tty")


class RunWords(NamedTuple):
    """Holds all but the container's name and its secret variables."""

    options: list[str]
    image: str
    command: list[str]


def spell_run(service: Object, rid: str, node: str) -> RunWords:
    """Return the words for one node. ValueError where a quote is not closed."""
    section = service.config[rid]
    keys = {key: filled(value, service, node) for key, value in section.items()}
    options = arguments(keys.get("run_args", ""))
    options += (f"--{option}={keys[key]}" for key, option in WITH_VALUE.items() if keys.get(key))
    options += (f"--{option}={value}" for key, option in WITH_VALUES.items() for value in shlex.split(keys.get(key, "")))
    options += (f"--{key}" for key in SWITCHES if is_on(service, section, key))
    network = keys.get("netns", "")
    if network.startswith(RESOURCE_PREFIX):
        network = f"container:{name_container(service, network)}"
    if network:
        options.append(f"--net={network}")
    return RunWords(options, keys.get("image", ""), shlex.split(keys.get("command", "")))
