"""The containers of a member with an image: one for Patroni and PostgreSQL, and a short-lived one for each of PostgreSQL's tools."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from pathlib import Path

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.sources.images import translate_reference
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.accounts import PATH, give, own_folder
from osvc_ha.machine.psql import VARIABLES
from osvc_ha.plugins import containers
from osvc_ha.plugins.second_names import hold_member_image
from osvc_ha.systems.patroni.config import DATA, HOME, LOG, SCRIPTS, YML, Config
from osvc_ha.systems.patroni.state.image import Image
from osvc_ha.systems.patroni.state.rendering import pgbackrest_variables

from . import loader
from .images import find_data_image

# In SCRIPTS: the pid of Patroni, as the node counts.
PID = "pid"
REPOSITORY = re.compile(r"^\s*repo\d*-path\s*=\s*(/\S+)", re.MULTILINE)
REMOTE = re.compile(r"^\s*repo\d*-type\s*=\s*(?:s3|gcs|azure|sftp)", re.MULTILINE)


def name_container(config: Config) -> str:
    """Return the name of Patroni's container. A scope is unique only within its etcd."""
    return f"osvc_ha.{config.scope}.{containers.name_directory(config.directory)}"


def supply_scripts(config: Config, patroni: str, host: Host) -> list[str]:
    """Write the files that a container needs, and return the options that mount the node's programs. patroni: "" for the tools alone."""
    own_folder(config.file(HOME), config.user)
    loan = loader.plan_loan(config, patroni, host) if patroni else loader.Loan({}, [])
    # PostgreSQL refuses a uid without a name.
    accounts = {
        "passwd": f"root:x:0:0::/root:/bin/sh\npostgres:x:{config.user}:{config.user}::{config.file(HOME)}:/bin/sh\n",
        "group": f"root:x:0:\npostgres:x:{config.user}:\n",
    }
    own_folder(config.file(SCRIPTS), "", 0o755)
    for name, text in {**accounts, **loan.scripts}.items():
        if host.read(config.file(SCRIPTS) / name) != text:
            host.replace(config.file(SCRIPTS) / name, text, 0o755)
    return [f"--volume={path}:{loader.NODE}{path}:ro" for path in loan.paths]


def _list_options(config: Config, image: Image, host: Host) -> list[str]:
    scripts = config.file(SCRIPTS)
    home = config.file(HOME)
    mounts = [f"{config.directory}:{config.directory}:ro", f"{home}:{home}"] if home.is_dir() else []
    mounts += [f"{scripts / name}:/etc/{name}:ro" for name in ("passwd", "group") if (scripts / name).is_file()]
    variables = {"PATH": f"{scripts}:{image.programs}:{PATH}", "HOME": home, "PGDATA": config.file(DATA)}
    if config.pgbackrest_config and (text := host.read(Path(config.pgbackrest_config), lossy=True)) is not None:
        mounts.append(f"{config.pgbackrest_config}:{config.pgbackrest_config}:ro")
        mounts += [f"{folder}:{folder}" for folder in _list_repositories(text) if os.path.isdir(folder)]
        variables.update(pgbackrest_variables(config))
    options = [*containers.confine_account(config), "--network=host", f"--workdir={home if mounts else '/'}"]
    return [*options, *(f"--volume={mount}" for mount in mounts), *(f"--env={name}={value}" for name, value in variables.items())]


def _list_repositories(text: str) -> list[str]:
    """Return the folders in pgBackRest's configuration. The path of a bucket, such as /, is no folder of this node."""
    remote = {line.strip().partition("-")[0] for line in REMOTE.findall(text)}
    found = [match[1] for match in REPOSITORY.finditer(text) if match[0].strip().partition("-")[0] not in remote]
    return found if found or remote else ["/var/lib/pgbackrest"]


def enter_image(config: Config, image: Image, host: Host, *options: str) -> tuple[str, ...]:
    """Return what goes in front of a command that runs in a new container. It gets the caller's variables of libpq."""
    variables = (f"--env={name}" for name in (*VARIABLES, "LANGUAGE=C", "PGCONNECT_TIMEOUT=10"))
    own = translate_reference(config.engine, image.id, host)
    return open_engine(config.engine, host).spell_run(own, ["-i", *_list_options(config, image, host), *variables, *options])


def enter_programs(config: Config, host: Host) -> tuple[str, ...]:
    """Return what goes in front of ``config.program``, so that it is the program that reads this node's data."""
    return enter_image(config, find_data_image(config, host), host)


def enter_running(config: Config, host: Host) -> tuple[str, ...]:
    """Return what goes in front of a client in the running container; nothing if none runs. The engine would take twenty times as long."""
    noted = processes.pid_in(config.file(SCRIPTS) / PID, host)
    if not processes.confirm(noted, lambda process: process.argv[-1] == str(config.file(YML)), host):
        return ()
    # Without the container's pids there is no /proc/self, by which a relocatable psql finds its libraries.
    namespaces = (f"--target={noted}", "--mount", "--pid")
    account = (f"--setuid={config.user}", f"--setgid={config.user}")
    return "setpriv", "--no-new-privs", "nsenter", *namespaces, *account, "--"


def run_patroni(config: Config, image: Image, patroni: str, variables: Mapping[str, str], host: Host) -> int:
    """Start Patroni's container, and return its pid; 0 if it has ended at once."""
    loan = supply_scripts(config, patroni, host)
    log = config.file(LOG)
    log.touch(0o640)
    give(str(log), config.user)
    own = {"PGHOST": config.socket_dir, "PGPORT": config.port, **variables}
    options = [*_list_options(config, image, host), *loan, f"--volume={log}:{log}", *(f"--env={key}={value}" for key, value in own.items())]
    words = [*options, *config.run_args, f"--entrypoint={config.file(SCRIPTS)}/start", hold_member_image(config.engine, image.id, host)]
    pid = containers.run_container(config.engine, name_container(config), words, host)
    host.replace(config.file(SCRIPTS) / PID, str(pid), 0o644)
    return pid
