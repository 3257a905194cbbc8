"""Asks the members: Patroni by its REST API, and PostgreSQL by a login."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from contextlib import suppress
from typing import Dict, Tuple, Union

from osvc_ha.host import Host
from osvc_ha.machine.http_api import Api, Closed, Tls, of_each
from osvc_ha.machine.psql import Login
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ApplyError, HaError, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.planner.values import joined
from osvc_ha.systems.patroni.config import Config
from osvc_ha.systems.patroni.state import Answer, Desired, Given, Server, parse_answer

from .given import in_force

STRAY_SECONDS = 1.0
QUESTION = """
SELECT NOT pg_is_in_recovery(), CASE WHEN last_failed_time > coalesce(last_archived_time, '-infinity') THEN last_failed_wal END
FROM pg_stat_archiver
"""


def _api(desired: Desired, given: Given, node: str) -> Api:
    """With TLS, as the settings tell patronictl."""
    rest, ctl = given.settings.get("restapi", {}), given.settings.get("ctl", {})
    tls = Tls(ctl.get("cacert") or desired.config.tls_ca or rest.get("cafile", ""), ctl.get("certfile", ""), ctl.get("keyfile", ""))
    scheme = "https" if desired.config.tls or rest.get("certfile") else "http"
    return Api(f"{scheme}://{joined(desired.addresses[node], desired.config.rest_port)}", tls)


def ask(desired: Desired, given: Given, node: str) -> Union[Answer, ObserveError]:
    """What a node's Patroni says, or why it says nothing. One of another cluster on the same port does not count."""
    try:
        # /patroni says the same, but tries a dead PostgreSQL for a second first.
        _, told = _api(desired, given, node).call("GET", "/health")
    except ObserveError as error:
        return error
    return parse_answer(told) if told.get("patroni", {}).get("scope") == desired.config.scope else ObserveError("another program answers")


def ask_all(desired: Desired, given: Given) -> Tuple[Dict[str, Answer], Tuple[str, ...]]:
    """The answers, and the nodes where nothing listens."""
    told = of_each(lambda node: ask(desired, given, node), desired.asked).items()
    return {node: one for node, one in told if isinstance(one, Answer)}, tuple(node for node, one in told if isinstance(one, Closed))


def login(config: Config, host: Host) -> Login:
    """As the superuser, at a member's own port. HaError when its password cannot be read."""
    return Login(f"{config.programs}/psql", config.role, read_password(config.password_file, host), ca=config.tls_ca)


def ask_server(desired: Desired, host: Host) -> Server:
    """This node's PostgreSQL, by the way that clients take."""
    try:
        told = login(desired.config, host).ask(desired.addresses[desired.local], desired.config.port, QUESTION, host)
    except HaError as error:
        return Server(f"PostgreSQL takes no login with password_file: {error}")
    writable, _, unarchived = told.partition("|")
    return Server("", writable == "t", unarchived if writable == "t" else "")


def strays(desired: Desired, answers: Mapping[str, Answer], host: Host) -> Tuple[str, ...]:
    """A Patroni that is dead or hangs cannot demote its PostgreSQL, nor report it."""

    def is_primary(node: str) -> bool:
        with suppress(HaError):
            asked = login(desired.config, host)
            return asked.ask(desired.addresses[node], desired.config.port, "SELECT pg_is_in_recovery()", host, STRAY_SECONDS) == "f"
        return False

    found = of_each(is_primary, [node for node in desired.asked if node not in answers and node not in desired.dead])
    return tuple(node for node in found if found[node])


def _wake(desired: Desired, step: Step, host: Host) -> None:
    """Patroni looks at once after a change of its configuration, even after one that removes what is not there."""
    settings = in_force(desired.config, host)
    known = settings.get("restapi", {}).get("authentication", {})
    secret = base64.b64encode(f"{known.get('username')}:{known.get('password')}".encode()).decode()
    api = _api(desired, Given(settings=settings), desired.local)
    status, _ = api.call("PATCH", "/config", {"osvc_ha_wake": None}, {"Authorization": f"Basic {secret}"})
    if status != 200:
        raise ApplyError(f"{api.url}/config: answers {status}")


DO = {"wake": _wake}
