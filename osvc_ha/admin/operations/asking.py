"""Asks listeners and HTTP routes as a client does. No login is sent, and no certificate is verified."""

from __future__ import annotations

import re
import socket
import ssl
from collections.abc import Collection, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import NamedTuple

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.connect import reach
from osvc_ha.planner.registry import find_systems, load_part
from osvc_ha.plugins.questions import PlannedPorts, Question

from .questions import list_listener_questions

PART = "questions"
AT_ONCE = 64
CONNECT_SECONDS = 2.0
ANSWER_SECONDS = 5.0
# A proxy without a server closes the connection within this time.
CLOSE_SECONDS = 0.3
STATUS = re.compile(rb"HTTP/1\.[01] (\d{3})")
# Traefik's own answers for a name that it has no way to.
NO_ROUTE = b"\r\n\r\n404 page not found\n"
MISDIRECTED = (418, 421)


class Answer(NamedTuple):
    """Holds the result of a question. refusal: why the client was not served. unreached: a firewall may have dropped the question.

    certificate: the one that the server has shown.
    """

    question: Question
    refusal: str = ""
    unreached: bool = False
    certificate: bytes = b""


def ask_services(cluster: Cluster, paths: Collection[str], host: Host) -> list[Answer]:
    """Ask each listener and route of these services through every node."""
    return ask_all(list_questions(cluster, paths, {}, host))


def list_questions(cluster: Cluster, paths: Collection[str], planned: PlannedPorts, host: Host) -> Iterator[Question]:
    """Yield the questions for the listeners and routes of these services."""
    yield from list_listener_questions(cluster, paths)
    for name in find_systems(PART):
        yield from load_part(name, PART).list_questions(cluster, paths, planned, host)


def ask_all(questions: Iterable[Question]) -> list[Answer]:
    """Ask these questions side by side."""
    with ThreadPoolExecutor(AT_ONCE) as pool:
        return list(pool.map(ask, questions))


def ask(question: Question) -> Answer:
    """Ask one question, once."""
    with ExitStack() as opened:
        try:
            line = opened.enter_context(reach(question.address, question.port, CONNECT_SECONDS))
        except OSError as error:
            return Answer(question, _spell_error(error), not isinstance(error, ConnectionError))
        certificate = b""
        try:
            line.settimeout(distance.allow(ANSWER_SECONDS, 6, question.address))
            if question.tls is not None:
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                context.check_hostname = False
                context.verify_mode = ssl.CERT_NONE
                secure = opened.enter_context(context.wrap_socket(line, server_hostname=question.tls or None))
                line = secure
                certificate = secure.getpeercert(True) or b""
            return Answer(question, _find_refusal(line, question), certificate=certificate)
        except OSError as error:
            # An alert comes from a server that wants a certificate from its clients.
            if "ALERT" in str(getattr(error, "reason", "")):
                return Answer(question, certificate=certificate)
            return Answer(question, _spell_error(error), certificate=certificate)


def _spell_error(error: OSError) -> str:
    return "no answer in time" if isinstance(error, socket.timeout) else (error.strerror or str(error)).lower()


def _find_refusal(line: socket.socket, question: Question) -> str:
    """Send a question, and return why the answer is a refusal; "" if it is none."""
    if question.url:
        name, page = question.url
        line.sendall(f"GET {page} HTTP/1.1\r\nHost: {name}\r\nUser-Agent: osvc-ha\r\nConnection: close\r\n\r\n".encode())
    elif question.greeting:
        line.sendall(question.greeting)
    else:
        line.settimeout(distance.allow(CLOSE_SECONDS, 3, question.address))
    try:
        answer = line.recv(4096)
    except TimeoutError:
        if question.url or question.greeting:
            raise
        return ""
    if not answer:
        return "the connection is closed without an answer"
    found = STATUS.match(answer)
    if not question.url or not found:
        return ""
    status = int(found[1])
    if status == 404 and answer.endswith(NO_ROUTE):
        return "Traefik has no route"
    return f"status {status}" if status >= 500 or status in MISDIRECTED else ""
