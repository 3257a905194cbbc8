"""Looks at Traefik's process and files, starts and ends it. Decisions are in plan.py."""

from __future__ import annotations

import os
import re
import secrets
import signal
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from osvc_ha.cluster.conventions import TRAEFIK_DYNAMIC
from osvc_ha.cluster.traefik_versions import OLD_API, speaks_old_api
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.certificates import refuse_unfit
from osvc_ha.machine.daemon import Start, after, end_process
from osvc_ha.machine.logs import Logs
from osvc_ha.machine.port_holders import has_port
from osvc_ha.machine.secret_files import read_secret
from osvc_ha.machine.traefik_api import ask_api, read_login
from osvc_ha.planner.errors import ApplyError, HaError, ObserveError, Unfit
from osvc_ha.planner.types import Step, Verb
from osvc_ha.planner.values import endpoint
from osvc_ha.systems.traefikd.config import Config
from osvc_ha.systems.traefikd.plan import desired
from osvc_ha.systems.traefikd.state import (
    API,
    CERTIFICATE,
    ENVIRONMENT,
    LOG,
    MARK,
    RESOLVER,
    SETTINGS,
    WRITTEN,
    AcmeStorage,
    Actual,
    Given,
    certificate_text,
    render_api_router,
)

from . import acme, shared
from .refusals import read_refusals

# Reads and checks the certificate and the DNS provider's credentials. No message holds a word of them.

VARIABLE = re.compile(r"""(?:export\s+)?([A-Za-z_]\w*)\s*=\s*(["']?)(.*?)\2(?:\s+#.*)?\Z""", re.ASCII)


def certificate(config: Config, host: Host) -> Given:
    """Return the operator's certificate, if the other nodes would take it."""
    files = config.tls_files
    if not files or not config.domain:
        return Given()
    try:
        key = read_secret("tls_key", Path(files.key), host, "put the certificate's key there")
        chain = host.read(Path(files.cert))
        if chain is None:
            raise Unfit("does not exist; copy the certificate to every node")
        refuse_unfit(chain, key, f"hop.{config.domain}")
    except Unfit as error:
        return Given(trouble=f"tls_cert={files.cert} {error}")
    except HaError as error:
        return Given(trouble=str(error))
    return Given(certificate_text(chain, key))


def environment(config: Config, host: Host) -> Given:
    """Return the operator's variables, in the form of Docker's --env-file, which would keep quotes."""
    if not config.environment_file:
        return Given()
    try:
        found = variables_in(read_secret("environment_file", Path(config.environment_file), host, "write NAME=VALUE lines into it"))
    except Unfit as error:
        return Given(trouble=f"environment_file={config.environment_file} {error}")
    except HaError as error:
        return Given(trouble=str(error))
    return Given(MARK + "".join(f"{name}={value}\n" for name, value in found.items()))


def variables_in(text: str) -> dict[str, str]:
    """Parse NAME=VALUE lines, with or without quotes, `export` and comments. Unfit names the number of any other line."""
    found = {}
    for number, line in enumerate(map(str.strip, text.splitlines()), 1):
        if line and not line.startswith("#"):
            variable = VARIABLE.match(line)
            if not variable or not variable.group(3).isprintable():
                raise Unfit(f"has no NAME=VALUE in line {number}")
            found[variable.group(1)] = variable.group(3)
    return found


def unissued(stores: Sequence[AcmeStorage], config: Config, host: Host) -> float | None:
    """Return the seconds since the last order; None when ACME's store has the domain's certificate, or the running Traefik orders none."""
    if not config.acme_provider or all(f"*.{config.domain}" in store.names for store in stores if store.resolver.name == RESOLVER):
        return None
    with suppress(OSError):
        return abs(host.now() - config.file(CERTIFICATE).stat().st_mtime)
    return 0.0


# Traefik gives open requests 10 s.
END_SECONDS = 12.0
PING_SECONDS = 2.0
BAD_REQUEST = 400


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return the process, our files, and those of the operator."""
    pid = _find(config, host)
    files = {name: text for name in WRITTEN if (text := host.read(config.file(name), lossy=True)) is not None}
    login = read_login(config.file(TRAEFIK_DYNAMIC), host) or f"osvc_ha:{secrets.token_hex(20)}"
    given = {ENVIRONMENT: environment(config, host), CERTIFICATE: certificate(config, host), API: Given(render_api_router(login))}
    engine = not config.engine or os.path.exists(config.engine)
    settings = files.get(SETTINGS, "") if pid else desired(config, cluster, Verb.START).settings
    stores = tuple(acme.read_store(resolver, config, host) for resolver in acme.find_resolvers(settings, config, cluster))
    version = _ask_own_version(config, pid, host)
    refused = version if version and is_refused(version, config, host) else None
    is_served = shared.is_served([store.resolver for store in stores], config, host)
    # Another node may have got the certificate since.
    failed = read_refusals(config, host).items()
    refusals = {names: one.why for names, one in failed if not any(shared.has_current(at.resolver, names.split(), host) for at in stores)}
    waited = unissued(stores, config, host)
    return Actual(pid, version is not None, files, given, engine, waited, host.now(), stores, refused, is_served, refusals)


def _find(config: Config, host: Host) -> int:
    """Traefik's pid on this node, also in a container; 0 when it does not run. A `docker run` for it has more arguments."""
    found = processes.search(lambda process: len(process.argv) <= 3 and process.has(str(config.file(SETTINGS)), "--configFile"), host)
    return found[0].pid if found else 0


def _ask_own_version(config: Config, pid: int, host: Host) -> str | None:
    """Another Traefik may have the port."""
    if not pid or not has_port(pid, endpoint(config.api)[1]):
        return None
    return ask_version(config, host)


def _answers(config: Config, pid: int, host: Host) -> bool:
    return _ask_own_version(config, pid, host) is not None


def ask_version(config: Config, host: Host) -> str | None:
    """Return the version of the Traefik at the API's address; None if none answers."""
    answer = ask_api(config.api, "/api/version", config.file(TRAEFIK_DYNAMIC), host)
    return str(answer.get("Version", "")) if isinstance(answer, dict) else None


def is_refused(version: str, config: Config, host: Host) -> bool:
    """Does the engine refuse the API that this version of Traefik speaks? Only for an old version is the engine asked."""
    if not config.engine or not speaks_old_api(version):
        return False
    with suppress(ObserveError):
        status, _ = host.request(config.engine, "GET", f"/v{OLD_API}/_ping", PING_SECONDS)
        return status == BAD_REQUEST
    return False


def _write(config: Config, step: Step, host: Host) -> None:
    host.replace(config.file(step.on), step.payload, 0o600, through=config.file(""))


def _remove(config: Config, step: Step, host: Host) -> None:
    host.remove(config.file(step.on))
    if step.on == SETTINGS:
        host.remove(config.file(LOG))
    host.remove_directory(config.file(TRAEFIK_DYNAMIC))


def _start(config: Config, step: Step, host: Host) -> None:
    start = Start(config.traefik, host, Logs(host, config.file(LOG), port=config.port))
    if step.do == "launch":
        variables = {**host.environ, **variables_in(host.read(config.file(ENVIRONMENT)) or "")}
        start.launch((config.traefik, f"--configFile={config.file(SETTINGS)}"), config.file(LOG), variables)
    elif config.launch:
        start.adopt(_find(config, host))
    if not start.wait(lambda: _answers(config, start.pid or _find(config, host), host), after(config.ready_timeout, host)):
        why = start.logs.last_words() if config.launch else "the container's log says why"
        raise ApplyError(f"Traefik has not answered at {config.api} within {config.ready_timeout:g} s: {why}")


def _end(config: Config, step: Step, host: Host) -> None:
    pid = _find(config, host)
    end_process("Traefik", pid, host, (signal.SIGTERM, END_SECONDS))


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step. ApplyError with Traefik's last words."""
    DO[step.do](config, step, host)


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {
    "write": _write,
    "switch": acme.switch_ca,
    "serve": lambda config, step, host: shared.serve_stocks(step.context, config, host),
    "remove": _remove,
    "launch": _start,
    "await": _start,
    "end": _end,
}
