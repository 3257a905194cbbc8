"""Traefik's own labels in the config of a service, sorted by what they are about. Pure.

Traefik reads the labels of the containers that run on its node. osvc_ha reads the same ones in the configs, which every node knows.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import Dict, List, NamedTuple, Tuple

from osvc_ha.cluster.containers import RESOURCE_PREFIX, arguments
from osvc_ha.cluster.label_sources import label_args
from osvc_ha.cluster.references import referred
from osvc_ha.cluster.types import Object
from osvc_ha.planner.errors import Unfit
from osvc_ha.planner.values import truth

PREFIX = "traefik."
ENABLE = "traefik.enable"
ENV = "env"
ROUTERS, SERVICES, MIDDLEWARES = "routers", "services", "middlewares"
# Splitting like a shell is slow, and a text without backslashes and single quotes does not need it.
_WORD = re.compile(r'(?:[^ \t\r\n"]|"[^"]*")+')
# Go's strconv.ParseBool takes these, too.
_SHORT = {"t": "true", "f": "false"}

Options = Mapping[str, str]
Named = Mapping[str, Options]


class Labels(NamedTuple):
    """One container's labels for one protocol. Names of routers, services and middlewares stay as written, all else is in lower case.

    enable: as written, "" when it is not there. other: are there labels for TCP or UDP?
    """

    enable: str = ""
    routers: Named = {}
    services: Named = {}
    middlewares: Named = {}
    other: bool = False
    protocol: str = "http"

    @property
    def exposed(self) -> bool:
        """Does Traefik serve HTTP for this container? Without ``enable`` that depends on its settings, so routers count as a yes."""
        if self.enable and not enabled(self.enable):
            return False
        return bool(self.routers) or bool(self.enable and (self.services or self.middlewares or not self.other))


def enabled(text: str) -> bool:
    """A label that is true or false, as Traefik reads it. Unfit for anything else."""
    return truth(_SHORT.get(text.strip().lower(), text))


def labels_of(owner: Object, node: str) -> Iterator[Tuple[str, Labels]]:
    """(resource, labels) of each container with labels of Traefik, as the agent starts it on that node, and ("env", labels) of a service
    that is no container, for HTTP and for TCP. ValueError for an open quote."""
    env = {key: filled_on(node, value, owner) for key, value in owner.env.items() if key[: len(PREFIX)].lower() == PREFIX}
    if env:
        yield ENV, sort_labels(env)
        tcp = sort_labels(env, "tcp")
        if tcp.routers:
            yield ENV, tcp
    for rid in sorted(owner.config):
        keys = owner.config[rid]
        args = keys.get(f"run_args@{node}", keys.get("run_args", "")) if rid.startswith(RESOURCE_PREFIX) else ""
        if "{" in args:
            args = filled_on(node, args, owner)
        if PREFIX in args.lower():
            yield rid, _labels_in(args)


def filled_on(node: str, text: str, owner: Object) -> str:
    """A text with the references filled in that osvc_ha can evaluate, as they are on that node."""
    env = owner.env
    if any("@" in key for key in env):
        env = {**env, **{key.partition("@")[0]: value for key, value in env.items() if key.endswith(f"@{node}")}}
    namespace, _, name = owner.path.split("/")
    words = {"name": name, "svcname": name, "namespace": namespace, "nodename": node, "short_nodename": node.partition(".")[0]}
    return referred(text, env, words)


@lru_cache(maxsize=20_000)
def _labels_in(args: str) -> Labels:
    """Cached, because most services do not change."""
    return sort_labels(dict(label_args(_words(args))))


def _words(args: str) -> List[str]:
    if "\\" not in args and "'" not in args and not args.count('"') % 2:
        found = [word.replace('"', "") for word in _WORD.findall(args)]
        if len(found) != 1:
            return found
    return arguments(args)


def sort_labels(labels: Mapping[str, str], protocol: str = "http") -> Labels:
    """``traefik.http.routers.shop.rule`` -> routers["shop"]["rule"]."""
    found: Dict[str, Dict[str, Dict[str, str]]] = {ROUTERS: {}, SERVICES: {}, MIDDLEWARES: {}}
    enable, other = "", False
    for key, value in labels.items():
        lowered = key.lower()
        if lowered == ENABLE:
            enable = value.strip()
        elif lowered.startswith(f"traefik.{protocol}."):
            _, _, kind, name, *option = key.split(".", 4) if key.count(".") > 2 else ("", "", "", "")
            if kind.lower() in found:
                found[kind.lower()].setdefault(name, {})["".join(option).lower()] = value
        elif lowered.startswith(("traefik.tcp.", "traefik.udp.")):
            other = True
    return Labels(enable, found[ROUTERS], found[SERVICES], found[MIDDLEWARES], other, protocol)


def refuse_references(text: str) -> None:
    """Unfit for a reference that only the agent can evaluate: osvc_ha would write another rule than the one of the running container."""
    # Not the {3} and {name:[a-z]+} of regular expressions.
    left = re.search(r"\{(?:env\.[^{}`]*|rid|rindex|rgroup|id|fqdn|domain|etc|var|kind|path|dns\w*|\#?\w*nodes|\w+#[^{}`]*)\}", text)
    if left:
        raise Unfit(f"has {left.group()}, which osvc_ha cannot evaluate; write the value, or a value of [env]")
