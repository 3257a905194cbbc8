"""Hands the ports of a project's Traefik over. The other nodes come first, so that a mistake shows while the old container still serves."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from osvc_ha.admin.operations.asking import Answer, ask_all, list_questions
from osvc_ha.admin.operations.file_copies import run_rsync
from osvc_ha.cluster.conventions import TRAEFIK_DYNAMIC, TRAEFIK_TLS
from osvc_ha.cluster.types import Object
from osvc_ha.machine import node_files
from osvc_ha.machine.issuing import self_signed
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError
from osvc_ha.project.translate.groups import list_enclosing
from osvc_ha.project.translate.project import File
from osvc_ha.project.translate.proxy import CERTIFICATE, DOMAIN, FILES, KEY, Proxy

from .deploying import Deployment

# The subject of the certificate that Traefik makes up when it has none for a name.
MADE_UP = b"TRAEFIK DEFAULT CERT"
LOAD_SECONDS = 15.0


def supply_files(proxy: Proxy, deployment: Deployment) -> None:
    """Give each node the files of the container, and the certificate by which the nodes know each other."""
    orders = deployment.orders
    directory = Path(proxy.directory)
    orders.say(f"{proxy.path}: copying its files to each node")
    pair = [orders.host.read(directory / name) or "" for name in (CERTIFICATE, KEY)]
    certificate, key = pair if all(pair) else self_signed("osvc_ha", [f"*.{DOMAIN}"])
    originals = {name: _resolve_original(copy.source, proxy, deployment) for name, copy in proxy.copies.items()}
    with tempfile.TemporaryDirectory() as staged:
        for name, file in {**proxy.texts, CERTIFICATE: File(certificate, 0o644), KEY: File(key, 0o600)}.items():
            orders.host.replace(Path(staged, name), file.text, file.mode)

        def supply(node: str) -> None:
            peer = orders.reach(node)
            peer.ask(node_files.make_folders, [str(directory / FILES), str(directory / TRAEFIK_DYNAMIC)])
            for name, original in originals.items():
                if original:
                    # A container goes on seeing the old file where one is replaced and not written in place.
                    run_rsync(
                        original, str(directory), name, node, orders, "--inplace", "--update" if proxy.copies[name].own else "--delete"
                    )
                elif name.startswith(FILES):
                    peer.ask(node_files.make_folders, [str(directory / name)])
            run_rsync(os.path.realpath(staged), str(directory), "", node, orders, "--inplace", "--checksum")
            # A running Traefik reads its certificates again after any change in this folder.
            peer.ask(node_files.touch_file, directory / TRAEFIK_TLS)
            peer.ask(node_files.flush_file_system, str(directory))

        of_each(supply, orders.read().alive())


def _resolve_original(source: str, proxy: Proxy, deployment: Deployment) -> str:
    """Return a source's path without links; "" if this node has none. ApplyError if a link leads it out of its mount."""
    mounted = {mount.source for mount in proxy.container.mounts}
    mount = next((outer for outer in reversed(list_enclosing(source)) if outer in mounted), source)
    if not (original := deployment.find_original(source)):
        return ""
    real = os.path.realpath(original)
    if mount != source and not Path(real).is_relative_to(os.path.realpath(deployment.find_original(mount))):
        raise ApplyError(f"{original}: a symbolic link leads it out of {mount}; put the files there, or add --keep {proxy.container.name}")
    return real


def ask_old_proxy(proxy: Proxy, deployment: Deployment) -> list[Answer]:
    """Return the answers for the project's routes that this node serves now."""
    cluster = deployment.orders.read()
    configs = deployment.result.configs
    planned = replace(cluster, objects={path: Object(path, cluster.alive(), {}, config=config) for path, config in configs.items()})
    questions = list_questions(planned, configs, {proxy.path: proxy.ports}, deployment.orders.host)
    return [answer for answer in ask_all(question for question in questions if question.node == cluster.local) if not answer.refusal]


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
