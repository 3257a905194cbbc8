"""Asks the members: Patroni by its REST API, and PostgreSQL by a login."""

from __future__ import annotations

import base64
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.accounts import plain_environment
from osvc_ha.machine.http_api import Api, Closed
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.psql import CONTAINER_SECONDS, Login
from osvc_ha.machine.secret_files import read_password
from osvc_ha.machine.tls import readable
from osvc_ha.planner.errors import ApplyError, HaError, ObserveError
from osvc_ha.planner.types import Neighbours, Step, Verb
from osvc_ha.planner.values import Tls, joined
from osvc_ha.systems.patroni.config import LOG, TLS_CA, Config
from osvc_ha.systems.patroni.plan import desired
from osvc_ha.systems.patroni.state import Actual, Answer, Desired, Given, Server, parameters, parse_answer
from osvc_ha.systems.patroni.state.keys import LEADER
from osvc_ha.systems.patroni.state.parameters import InForce

from .container import enter_programs, enter_running
from .given import in_force
from .images import find_data_image
from .store import open_keys

STRAY_SECONDS = 1.0
# PostgreSQL counts no failure for an archive_command that hangs, or that is not found. Its files wait all the same.
QUESTION = """
SELECT NOT pg_is_in_recovery(), CASE WHEN last_failed_time > coalesce(last_archived_time, '-infinity') THEN last_failed_wal END,
  (SELECT split_part(min(name), '.ready', 1) FROM pg_ls_archive_statusdir()
    WHERE name LIKE '%.ready' AND modification < now() - interval '1 minute' AND current_setting('archive_mode') <> 'off'),
  last_archived_wal, EXISTS (SELECT FROM pg_roles WHERE rolname = '{replicator}' AND rolcanlogin AND (rolreplication OR rolsuper))
FROM pg_stat_archiver
"""


def _api(desired: Desired, given: Given, node: str) -> Api:
    """With TLS, as the settings tell patronictl."""
    rest = given.settings.get("restapi", {})
    ctl = given.settings.get("ctl", {})
    tls = Tls(ctl.get("cacert") or desired.config.tls_ca or rest.get("cafile", ""), ctl.get("certfile", ""), ctl.get("keyfile", ""))
    scheme = "https" if desired.config.tls or rest.get("certfile") else "http"
    return Api(f"{scheme}://{joined(desired.addresses[node], desired.config.rest_port)}", tls)


def ask(desired: Desired, given: Given, node: str) -> Answer | ObserveError:
    """Return what a node's Patroni says, or why it says nothing. One of another cluster on the same port does not count."""
    try:
        # /patroni says the same, but tries a dead PostgreSQL for a second first.
        _, reported = _api(desired, given, node).call("GET", "/health")
    except ObserveError as error:
        return error
    return (
        parse_answer(reported)
        if reported.get("patroni", {}).get("scope") == desired.config.scope
        else ObserveError("another program answers")
    )


def ask_all(desired: Desired, given: Given) -> tuple[dict[str, Answer], tuple[str, ...]]:
    """Return the answers, and the nodes where nothing listens."""
    reported = of_each(lambda node: ask(desired, given, node), desired.nodes_to_ask).items()
    return {node: answer for node, answer in reported if isinstance(answer, Answer)}, tuple(
        node for node, answer in reported if isinstance(answer, Closed)
    )


def login(config: Config, host: Host) -> Login:
    """Return the login as the superuser, at a member's own port. HaError when its password cannot be read."""
    password = read_password(config.password_file, host)
    if not config.image:
        return Login(config.program("psql"), config.role, password, ca=config.tls_ca)
    psql = f"{find_data_image(config, host).programs}/psql"
    ca = str(config.file(TLS_CA)) if config.tls else ""
    if inside := enter_running(config, host):
        return Login(psql, config.role, password, ca=ca, inside=inside)
    return Login(psql, config.role, password, ca=ca, inside=enter_programs(config, host), delay=CONTAINER_SECONDS)


@contextmanager
def prepare_client(desired: Desired, program: str, role: str, host: Host) -> Iterator[tuple[tuple[str, ...], dict[str, str]]]:
    """Yield the command and the variables with which one of PostgreSQL's programs logs in to this node's member."""
    config = desired.config
    own = login(desired.config, host)
    where = {"PGHOST": desired.addresses[desired.local], "PGPORT": str(config.port), "PGDATABASE": own.database}
    variables = {**plain_environment(""), **where, "PGAPPNAME": "osvc_ha", "PGUSER": role, "PGPASSWORD": own.password}
    with readable(own.ca) as ca:
        variables.update({"PGSSLMODE": "verify-full", "PGSSLROOTCERT": ca} if ca else {})
        yield (*own.inside, str(Path(own.psql).with_name(program))), variables


def ask_server(desired: Desired, node: str, host: Host) -> Server:
    """Return a node's PostgreSQL, by the way that clients take. One that cannot tell its settings serves all the same."""
    both = f"{QUESTION.format(replicator=desired.config.replicator)};\n\\set ON_ERROR_STOP off\n{parameters.QUESTION}"
    try:
        reported, _, row = login(desired.config, host).ask(desired.addresses[node], desired.config.port, both, host).partition("\n")
    except HaError as error:
        return Server(f"PostgreSQL takes no login with password_file: {error}")
    writable, unarchived, overdue, archived, replicates = reported.split("|")
    server = Server("", True, unarchived, overdue, archived, replicates=replicates == "t") if writable == "t" else Server("")
    return server._replace(in_force=parameters.in_force_of(row))


def others(desired: Desired, answers: Mapping[str, Answer], host: Host) -> dict[str, InForce]:
    """Return what the other members run with."""
    running = [node for node, answer in answers.items() if node != desired.local and answer.state == "running"]
    return of_each(lambda node: ask_server(desired, node, host).in_force, running)


def find_stray_servers(desired: Desired, answers: Mapping[str, Answer], host: Host) -> tuple[str, ...]:
    """Find PostgreSQL servers without their Patroni. A Patroni that is dead or hangs cannot demote its PostgreSQL, nor report it."""

    def is_primary(node: str) -> bool:
        with suppress(HaError):
            asked = login(desired.config, host)
            return asked.ask(desired.addresses[node], desired.config.port, "SELECT pg_is_in_recovery()", host, STRAY_SECONDS) == "f"
        return False

    found = of_each(is_primary, [node for node in desired.nodes_to_ask if node not in answers and node not in desired.dead])
    return tuple(node for node in found if found[node])


def restart(desired: Desired, node: str, host: Host) -> None:
    """Patroni restarts a member's PostgreSQL, which keeps its role."""
    config = desired.config
    with suppress(HaError):
        # The shutdown then has little left to write.
        login(config, host).ask(desired.addresses[node], config.port, "CHECKPOINT", host, config.stop_timeout)
    _post(desired, node, "/restart", {}, f"PostgreSQL on {node} has not restarted", host)


def _switchover(desired: Desired, step: Step, host: Host) -> None:
    body = {"leader": desired.local, "candidate": step.on}
    _post(desired, desired.local, "/switchover", body, f"Patroni on {desired.local} has not handed over", host)


def _post(desired: Desired, node: str, route: str, body: object, failure: str, host: Host) -> None:
    config = desired.config
    (api, headers) = _logged_in(desired, node, host)
    with api._replace(seconds=config.stop_timeout + config.ready_timeout).stream("POST", route, body, headers) as (status, answer):
        if status != 200:
            words = answer.read(200).decode(errors="replace").strip()
            raise ApplyError(f"{failure} ({status} {words}); {config.file(LOG)} there says why")


def _logged_in(desired: Desired, node: str, host: Host) -> tuple[Api, dict[str, str]]:
    settings = in_force(desired.config, host)
    known = settings.get("restapi", {}).get("authentication", {})
    secret = base64.b64encode(f"{known.get('username')}:{known.get('password')}".encode()).decode()
    return _api(desired, Given(settings=settings), node), {"Authorization": f"Basic {secret}"}


def _wake(desired: Desired, step: Step, host: Host) -> None:
    """Patroni looks at once after a change of its configuration, even after one that removes what is not there."""
    patch_config(desired, {"osvc_ha_wake": None}, host)


def patch_config(desired: Desired, values: dict[str, object], host: Host) -> None:
    """Change the configuration in etcd through this node's Patroni. None removes a key."""
    api, headers = _logged_in(desired, desired.local, host)
    status, _ = api.call("PATCH", "/config", values, headers)
    if status != 200:
        raise ApplyError(f"{api.url}/config: answers {status}")


# For the follower: who leads, and whether the replicas still hear from that node.

WATCH_SECONDS = 60.0
# A replica stops streaming after wal_receiver_timeout, which is node_silence. No clocks are compared.
NOT_STREAMING = "SELECT pg_is_in_recovery() AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming' AND conninfo <> '')"
LED = "leader "


def head(config: Config, cluster: Cluster, actual: Actual) -> str:
    """Return the leader's node."""
    return actual.stored.leader if actual.stored.leader in cluster.nodes else ""


def place(config: Config, cluster: Cluster, node: str) -> tuple[str, int]:
    """Return its PostgreSQL."""
    return address_of(cluster.node(node), cluster.resolved), config.port


def unheard(config: Config, cluster: Cluster, node: str, host: Host) -> tuple[int, int]:
    """Return how many replicas get nothing from a leader, and how many members there are."""
    wanted = desired(config, cluster, Verb.FOLLOW)

    def hears_nothing(other: str) -> bool:
        with suppress(HaError):
            return login(config, host).ask(wanted.addresses[other], config.port, NOT_STREAMING, host) == "t"
        return False

    return sum(of_each(hears_nothing, set(wanted.nodes_to_ask) - {node}).values()), len(wanted.scope)


def elections(config: Config, cluster: Cluster, host: Host, heard: str) -> str:
    """Wait until the leader key changes."""
    return LED + open_keys(desired(config, cluster, Verb.FOLLOW), host).after(LEADER, heard.removeprefix(LED), WATCH_SECONDS)


NEIGHBOURS: Neighbours[Config, Actual] = Neighbours(head, place, unheard, elections)


DO = {"wake": _wake, "switchover": _switchover}
