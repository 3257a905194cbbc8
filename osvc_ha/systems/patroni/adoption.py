"""Begins a service with the data of a PostgreSQL that has run in a container. Our two roles are the only change to that data."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from pathlib import Path
from typing import Dict, Tuple

import yaml

from osvc_ha.cluster.types import Cluster, short_name
from osvc_ha.host import Host
from osvc_ha.machine.accounts import own_folder
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ApplyError, ConfigError, UnsafePlan
from osvc_ha.plugins.adoption import COPY, LOGIN, Adoption, OldServer, Survey, keep_copy, place_copy

from .client import container, importing
from .client.images import examine_image
from .client.rotation import QUIET
from .client.store import keys_of
from .config import DATA, HOME, IMAGE, Config
from .operations import with_etcd
from .state import old_server
from .state.image import Image, find_mismatch
from .state.keys import FIRST, HAS, Position

SECONDS = 300.0
HEAD = "# The command's settings and the login rules of the container that this store has replaced. Keep the file equal on all nodes.\n"
# So the password is in no argument.
LOG_IN = 'IFS= read -r PGPASSWORD; export PGPASSWORD PGCLIENTENCODING=UTF8 PGUSER="$0"; exec psql -XqAtw -vON_ERROR_STOP=1 -d postgres'
# One statement a line.
ROLES = """\
SET password_encryption = 'scram-sha-256'
SET default_transaction_read_only = off
CREATE ROLE "{role}" SUPERUSER LOGIN PASSWORD E{password}
CREATE ROLE "{replicator}" REPLICATION LOGIN PASSWORD E{password}
"""
# A copy of a server that was killed is recovered here. Nothing of it may be archived, or wait for a standby.
ALONE = ("exit_on_error=on", "archive_mode=off", "synchronous_standby_names=", *QUIET)


def choose_values(path: str) -> Dict[str, str]:
    """Return our role, and the file of the settings."""
    return {"role": LOGIN, "settings": f"/etc/osvc_ha/{short_name(path)}.yml"}


def survey(config: Config, old: OldServer, host: Host) -> Survey:
    """Ask the old server as its superuser."""
    image = examine_image(config, config.image, host)
    found = json.loads(_ask(old, old_server.QUESTION, host))
    obstacles = list(old_server.list_obstacles(found, (config.role, config.replicator)))
    if (major := int(found["running"]["server_version_num"]) // 10000) != image.major:
        obstacles.append(f"it is PostgreSQL {major}, and the image {image} has {image.major}; give the service the server's image")
    if obstacles:
        raise ConfigError("; ".join(obstacles))
    settings = old_server.write_settings(found, old.networks)
    filed = {str(name): str(value) for name, value in found["filed"].items() if name not in old_server.REPLACED}
    data, size = str(found["running"]["data_directory"]), int(found["size"])
    notes = [f"PostgreSQL {major} of {image} would serve it, with the command's settings and the login rules in {config.settings}"]
    return Survey(data, size, {config.settings: HEAD + yaml.safe_dump(settings, sort_keys=False)}, filed, notes)


def _ask(old: OldServer, statements: str, host: Host) -> str:
    done = host.run([*old.inside, "sh", "-c", LOG_IN, old.user], SECONDS, f"{old.password}\n{statements}")
    if done.code:
        need = f"the import logs in to the database postgres as the superuser {old.user}, by POSTGRES_USER and POSTGRES_PASSWORD"
        raise ApplyError(f"{' '.join(done.words.split())}; {need}")
    return done.out


def has_data(config: Config, cluster: Cluster, host: Host) -> bool:
    """Does this node have a database, or does etcd know one?"""
    actual, _ = with_etcd(config, cluster, host)
    return actual.disk.filled or actual.stored.is_begun


def discard(config: Config, cluster: Cluster, host: Host) -> None:
    """No other node has data, because an import starts the other members only when it can no longer be taken back."""
    actual, wanted = with_etcd(config, cluster, host)
    if running := sorted({*actual.answers, *([wanted.local] if actual.pid else ())}):
        raise UnsafePlan(f"it runs on {' '.join(running)}; stop it")
    host.remove_tree(config.file(DATA))
    host.remove(config.file(IMAGE))
    keys_of(wanted, actual.given).clear()


def make_place(config: Config, host: Host) -> Tuple[Path, str]:
    """The containers of ``finish`` work in the member's home."""
    own_folder(config.file(HOME), config.user)
    return place_copy(config, host)


def flush(old: OldServer, host: Host) -> None:
    """The engine kills a server whose stop takes too long."""
    _ask(old, "CHECKPOINT;", host)


def finish(config: Config, cluster: Cluster, found: Survey, host: Host) -> None:
    """The copy gets its name when it has our roles and is on disk."""
    copy, image = config.file(COPY), examine_image(config, config.image, host)
    for name in ("postmaster.pid", "postgresql.base.conf", "patroni.dynamic.json"):
        host.remove(copy / name)
    importing.write_settings(config, copy, found.settings, "the old container", host)
    _add_roles(config, image, found, host)
    keep_copy(config, config.file(DATA), host)
    actual, wanted = with_etcd(config, cluster, host)
    keys = keys_of(wanted, actual.given)
    keys.put(HAS + wanted.local, Position(actual.disk.position.system).text)
    keys.put(FIRST, wanted.local)


def _add_roles(config: Config, image: Image, found: Survey, host: Host) -> None:
    """The command's settings count too: the replay of an extension's WAL needs its library."""
    copy, commanded = config.file(COPY), yaml.safe_load(found.files[config.settings])["postgresql"]["parameters"]
    container.supply_scripts(config, "", host)
    options = (f"--{setting}" for setting in (*(f"{name}={value}" for name, value in commanded.items()), *ALONE))
    inside = container.enter_image(config, image, host, f"--volume={copy}:{copy}")
    password = importing.quote_text(read_password(config.password_file, host))
    statements = (ROLES + importing.AS_TEXT).format(role=config.role, replicator=config.replicator, password=password)
    done = host.run([*inside, "postgres", "--single", "-D", str(copy), *options, "postgres"], importing.COPY_SECONDS, statements)
    if done.code:
        causes = re.findall(r"(?:FATAL|PANIC|ERROR|DETAIL): +(.+)", done.words)
        raise ApplyError(f"the image does not open the copy: {' / '.join(causes) or done.words}")


def judge_image(config: Config, image: str, cluster: Cluster, host: Host) -> str:
    """A store without data takes any image of PostgreSQL."""
    actual, _ = with_etcd(config, cluster, host)
    changed = replace(config, image=image)
    new = examine_image(changed, image, host)
    return find_mismatch(new, actual.stored.image, 0, changed) if actual.stored.is_begun else ""


ADOPTION = Adoption(choose_values, survey, make_place, flush, finish, judge_image, has_data=has_data, discard=discard)
