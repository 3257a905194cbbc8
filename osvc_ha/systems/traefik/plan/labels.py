"""Traefik's own labels in the config of a service, sorted by what they are about. Pure.

Traefik reads the labels of the containers that run on its node. osvc_ha reads the same ones in the configs, which every node knows.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from functools import lru_cache
from typing import NamedTuple

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.containers import LONGEST_ARGS, RESOURCE_PREFIX, arguments
from osvc_ha.cluster.label_sources import label_args
from osvc_ha.cluster.references import referred
from osvc_ha.cluster.types import Object
from osvc_ha.planner.errors import ConfigError, Unfit
from osvc_ha.planner.values import truth
from osvc_ha.systems.traefik.state import LONGEST

PREFIX = "traefik."
ENABLE = "traefik.enable"
ENV = "env"
ROUTERS = "routers"
SERVICES = "services"
MIDDLEWARES = "middlewares"
# Characters for one service, after its references are filled in.
MOST_IN_ALL = 4 * LONGEST_ARGS
# Splitting like a shell is slow, and a text without backslashes and single quotes does not need it.
_WORD = re.compile(r'(?:[^ \t\r\n"]|"[^"]*")+')
# Go's strconv.ParseBool takes these, too.
_SHORT = {"t": "true", "f": "false"}

Options = Mapping[str, str]
Named = Mapping[str, Options]


class Labels(NamedTuple):
    """One container's labels for one protocol. Names of routers, services and middlewares stay as written, all else is in lower case.

    enable: as written, "" when it is not there. other: are there labels for TCP or UDP? not_http: their routers.
    """

    enable: str = ""
    routers: Named = {}
    services: Named = {}
    middlewares: Named = {}
    other: bool = False
    protocol: str = "http"
    not_http: tuple[str, ...] = ()

    @property
    def exposed(self) -> bool:
        """Does Traefik serve HTTP for this container? Without ``enable`` that depends on its settings, so routers count as a yes."""
        if self.enable and not enabled(self.enable):
            return False
        return bool(self.routers) or bool(self.enable and (self.services or self.middlewares or not self.other))


def enabled(text: str) -> bool:
    """Read a label that is true or false, as Traefik reads it. Unfit for anything else."""
    return truth(_SHORT.get(text.strip().lower(), text))


def labels_of(owner: Object, node: str) -> Iterator[tuple[str, Labels]]:
    """Yield (resource, labels) of each container with labels of Traefik, as the agent starts it on that node, and ("env", labels) of a
    service that is no container, for HTTP and for TCP.

    ConfigError for an open quote, and for labels beyond a limit.
    """
    fill = _filler(node, owner)
    env = {key: fill(value) for key, value in owner.env.items() if key[: len(PREFIX)].lower() == PREFIX}
    if env:
        yield ENV, sort_labels(env)
        tcp = sort_labels(env, "tcp")
        if tcp.routers:
            yield ENV, tcp
    for rid in sorted(owner.config):
        keys = owner.config[rid]
        args = keys.get(f"run_args@{node}", keys.get("run_args", "")) if rid.startswith(RESOURCE_PREFIX) else ""
        args = fill(args) if "{" in args or PREFIX in args.lower() else ""
        if PREFIX in args.lower():
            yield rid, _labels_in(args)


def _filler(node: str, owner: Object) -> Callable[[str], str]:
    """Fills in the references that osvc_ha can evaluate, as they are on that node. ConfigError once the labels are too long in all."""
    env = owner.env
    room = MOST_IN_ALL
    if any("@" in key for key in env):
        env = {**env, **{key.partition("@")[0]: value for key, value in env.items() if key.endswith(f"@{node}")}}
    namespace, _, name = owner.path.split("/")
    words = {"name": name, "svcname": name, "namespace": namespace, "nodename": node, "short_nodename": node.partition(".")[0]}

    def fill(text: str) -> str:
        nonlocal room
        found = referred(text, env, words) if "{" in text else text
        # Each label counts for its key, too, so that empty ones have a limit.
        room -= min(len(found), LONGEST_ARGS) + len(PREFIX)
        if room < 0:
            raise ConfigError(f"its labels and run_args have more than {MOST_IN_ALL} characters in all; shorten them")
        return found

    return fill


def _labels_in(args: str) -> Labels:
    if len(args) > LONGEST_ARGS:
        raise ConfigError(f"run_args has {len(args)} characters; {LONGEST_ARGS} are the most")
    try:
        return _read(args)
    except ValueError as error:
        raise ConfigError(f"run_args cannot be split into words ({error}); check the quotes") from error


@lru_cache(maxsize=20_000)
def _read(args: str) -> Labels:
    """Cached, because most services do not change."""
    return sort_labels(dict(label_args(_words(args))))


def _words(args: str) -> list[str]:
    if "\\" not in args and "'" not in args and not args.count('"') % 2:
        found = [word.replace('"', "") for word in _WORD.findall(args)]
        if len(found) != 1:
            return found
    return arguments(args)


def sort_labels(labels: Mapping[str, str], protocol: str = "http") -> Labels:
    """Convert ``traefik.http.routers.shop.rule`` -> routers["shop"]["rule"]."""
    found: dict[str, dict[str, dict[str, str]]] = {ROUTERS: {}, SERVICES: {}, MIDDLEWARES: {}}
    enable = ""
    other = False
    for key, value in labels.items():
        lowered = key.lower()
        if len(value) > LONGEST and lowered.startswith(PREFIX):
            raise ConfigError(f"{shown(key)}={shown(value)} has {len(value)} characters; {LONGEST} are the most")
        if lowered == ENABLE:
            enable = value.strip()
        elif lowered.startswith(f"traefik.{protocol}."):
            _, _, kind, name, *option = key.split(".", 4) if key.count(".") > 2 else ("", "", "", "")
            if kind.lower() in found:
                found[kind.lower()].setdefault(name, {})["".join(option).lower()] = value
        elif lowered.startswith(("traefik.tcp.", "traefik.udp.")):
            other = True
    not_http = (".".join(key.split(".")[:4]) for key in labels if key.lower().startswith(("traefik.tcp.routers.", "traefik.udp.routers.")))
    return Labels(enable, found[ROUTERS], found[SERVICES], found[MIDDLEWARES], other, protocol, tuple(dict.fromkeys(not_http)))


def refuse_references(text: str) -> None:
    """Raise Unfit for a reference that only the agent can evaluate: osvc_ha would write another rule than the one of the
    running container.
    """
    # Not the {3} and {name:[a-z]+} of regular expressions.
    left = re.search(r"\{(?:env\.[^{}`]*|rid|rindex|rgroup|id|fqdn|domain|etc|var|kind|path|dns\w*|\#?\w*nodes|\w+#[^{}`]*)\}", text)
    if left:
        raise Unfit(f"has {left.group()}, which osvc_ha cannot evaluate; write the value, or a value of [env]")
