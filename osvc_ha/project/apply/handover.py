"""Hands the ports of a project's Traefik over. The other nodes come first, so that a mistake shows while the old container still serves."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from osvc_ha.admin.operations.asking import Answer, ask_all, list_questions
from osvc_ha.cluster.types import Object
from osvc_ha.planner.errors import ApplyError
from osvc_ha.project.translate.groups import list_enclosing
from osvc_ha.project.translate.proxy import DOMAIN, Proxy

from .deploying import Deployment

# The subject of the certificate that Traefik makes up when it has none for a name.
MADE_UP = b"TRAEFIK DEFAULT CERT"
LOAD_SECONDS = 15.0


def resolve_original(source: str, proxy: Proxy, deployment: Deployment) -> str:
    """Return a source's path without links; "" if this node has none. ApplyError if a link leads it out of its mount."""
    mounted = {mount.source for mount in proxy.container.mounts}
    mount = next((outer for outer in reversed(list_enclosing(source)) if outer in mounted), source)
    if not (original := deployment.find_mounted(source)):
        return ""
    real = os.path.realpath(original)
    if mount != source and not Path(real).is_relative_to(os.path.realpath(deployment.find_mounted(mount))):
        raise ApplyError(f"{original}: a symbolic link leads it out of {mount}; put the files there, or add --keep {proxy.container.name}")
    return real


def ask_old_proxy(proxy: Proxy, deployment: Deployment) -> list[Answer]:
    """Return the answers for the project's routes that this node serves now."""
    cluster = deployment.orders.read()
    configs = deployment.result.configs
    planned = replace(cluster, objects={path: Object(path, cluster.alive(), {}, config=config) for path, config in configs.items()})
    questions = list_questions(planned, configs, {proxy.path: proxy.ports}, deployment.orders.host)
    # The containers' own ports stay closed until the revision counts, so nobody may wait for those.
    own = (question for question in questions if question.node == cluster.local and question.port in proxy.ports.values())
    return [answer for answer in ask_all(own) if not answer.refusal]


def refuse_other_certificates(proxy: Proxy, before: Sequence[Answer], node: str, address: str, deployment: Deployment) -> None:
    """Raise ApplyError unless a node has a certificate of its own for each name for which the old container has one."""
    wanted = [answer.question._replace(address=address) for answer in before if answer.certificate and MADE_UP not in answer.certificate]

    def is_own(certificate: bytes) -> bool:
        return bool(certificate) and DOMAIN.encode() not in certificate and MADE_UP not in certificate

    def find_lacking() -> list[str]:
        return [answer.question.what for answer in ask_all(wanted) if not is_own(answer.certificate)]

    if not deployment.orders.host.wait(lambda: not find_lacking(), LOAD_SECONDS, 0.5):
        log = f"`docker logs` of its container on {node} says why"
        raise ApplyError(
            f"{proxy.path} has no certificate for {', '.join(find_lacking())}; {log}. Add --keep {proxy.container.name} to go on"
        )
