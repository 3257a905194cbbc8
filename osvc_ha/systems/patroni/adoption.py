"""Begins a service with the data of a PostgreSQL that has run in a container. Our two roles are the only change to that data."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from pathlib import Path

import yaml

from osvc_ha.cluster.types import Cluster, short_name
from osvc_ha.host import Host
from osvc_ha.machine.accounts import own_folder
from osvc_ha.machine.output import note
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ApplyError, ConfigError, UnsafePlan
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.adoption import COPY, LOGIN, Adoption, OldServer, Survey, keep_copy, place_copy, rename_group

from .client import container, importing, unlogged
from .client.images import examine_image
from .client.members import prepare_client
from .client.rotation import QUIET
from .client.store import keys_of, open_keys
from .config import DATA, HOME, IMAGE, Config
from .operations import with_etcd
from .plan import desired
from .state import old_server
from .state.image import Image, find_mismatch
from .state.keys import FIRST, HAS, Position

SECONDS = 300.0
# In the member's home: the rows of unlogged tables, until its first start.
ADOPTED_ROWS = "unlogged.adopting"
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


def choose_values(path: str) -> dict[str, str]:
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
    data = str(found["running"]["data_directory"])
    size = int(found["size"])
    notes = [f"PostgreSQL {major} of {image} would serve it, with the command's settings and the login rules in {config.settings}"]
    return Survey(data, size, {config.settings: HEAD + yaml.safe_dump(settings, sort_keys=False)}, filed, notes)


def _ask(old: OldServer, statements: str, host: Host) -> str:
    user, password, origin = _find_superuser(old, host)
    done = host.run([*old.inside, "sh", "-c", LOG_IN, user], SECONDS, f"{password}\n{statements}")
    if done.code:
        need = f"the import logs in to the database postgres as the superuser {user}, by {origin}"
        raise ApplyError(f"{' '.join(done.words.split())}; {need}")
    return done.out


def _find_superuser(old: OldServer, host: Host) -> tuple[str, str, str]:
    """Return the superuser, its password, and the variables that say so. The image may set some that Compose does not show."""
    variables = dict(word.partition("=")[::2] for word in old.words)

    def read_first(*names: str) -> str:
        for name in names:
            if file := variables.get(f"{name}_FILE"):
                return host.run([*old.inside, "cat", "--", file], SECONDS).out.rstrip("\n")
            if variables.get(name):
                return variables[name]
        return ""

    if "BITNAMI_APP_NAME" not in variables:
        return read_first("POSTGRES_USER") or old.user, old.password, "POSTGRES_USER and POSTGRES_PASSWORD"
    has_other_role = read_first(*old_server.BITNAMI_USERS) not in ("", "postgres")
    names = old_server.BITNAMI_SUPERUSER_PASSWORDS if has_other_role else old_server.BITNAMI_PASSWORDS
    password = read_first(*names)
    note(password)
    return "postgres", password, names[0]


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
    host.remove_tree(config.file(HOME) / ADOPTED_ROWS)
    host.remove(config.file(IMAGE))
    keys_of(wanted, actual.given).clear()


def make_place(config: Config, host: Host) -> tuple[Path, str]:
    """The containers of ``finish`` work in the member's home."""
    own_folder(config.file(HOME), config.user)
    return place_copy(config, host)


def flush(old: OldServer, host: Host) -> None:
    """The engine kills a server whose stop takes too long."""
    _ask(old, "CHECKPOINT;", host)


def finish(config: Config, cluster: Cluster, found: Survey, host: Host) -> None:
    """The copy gets its name when it has our roles and is on disk."""
    copy = config.file(COPY)
    image = examine_image(config, config.image, host)
    for name in ("postmaster.pid", "postgresql.base.conf", "patroni.dynamic.json"):
        host.remove(copy / name)
    importing.write_settings(config, copy, found.settings, "the old container", host)
    _prepare_copy(config, image, found, host)
    keep_copy(config, config.file(DATA), host)
    actual, wanted = with_etcd(config, cluster, host)
    keys = keys_of(wanted, actual.given)
    keys.put(HAS + wanted.local, Position(actual.disk.position.system).text)
    keys.put(FIRST, wanted.local)


def _prepare_copy(config: Config, image: Image, found: Survey, host: Host) -> None:
    """Add our roles, and keep the unlogged rows for ``resume``."""
    container.supply_scripts(config, "", host)
    password = importing.quote_text(read_password(config.password_file, host))
    roles = (ROLES + importing.AS_TEXT).format(role=config.role, replicator=config.replicator, password=password)
    databases = unlogged.decode_answers(_run_in_copy(config, image, found, "postgres", f"{roles}{unlogged.DATABASES}\n", host))
    rows = config.file(HOME) / ADOPTED_ROWS
    host.remove_tree(rows)
    if databases:
        unlogged.make_folder(rows, config.user, host)
    for database in databases:
        _run_in_copy(config, image, found, database, f"{unlogged.spell_writing(rows)}\n", host)


def _run_in_copy(config: Config, image: Image, found: Survey, database: str, statements: str, host: Host) -> list[str]:
    """Return the values of the column `found`. The command's settings count too: the replay of an extension's WAL needs its library."""
    copy = config.file(COPY)
    commanded = yaml.safe_load(found.files[config.settings])["postgresql"]["parameters"]
    options = (f"--{setting}" for setting in (*(f"{name}={value}" for name, value in commanded.items()), *ALONE))
    inside = container.enter_image(config, image, host, f"--volume={copy}:{copy}")
    done = host.run([*inside, "postgres", "--single", "-D", str(copy), *options, "--", database], importing.COPY_SECONDS, statements)
    if done.code:
        causes = re.findall(r"(?:FATAL|PANIC|ERROR|DETAIL): +(.+)", done.words)
        raise ApplyError(f"the image does not open the copy: {' / '.join(causes) or done.words}")
    return re.findall(r'found = "(\w+)"', done.out)


def resume(config: Config, cluster: Cluster, host: Host) -> None:
    """Put the unlogged rows back. Patroni starts each server as a standby, which empties their tables."""
    rows = config.file(HOME) / ADOPTED_ROWS
    if not rows.exists():
        return
    _, wanted = with_etcd(config, cluster, host)
    with prepare_client(wanted, "psql", config.role, host) as client:
        failures = unlogged.load_rows(rows, *client, host)
    if failures:
        remedy = "empty that table in the old container, or run ALTER TABLE … SET LOGGED there"
        raise ApplyError(f"the rows of the unlogged {', '.join(failures)!r} cannot be loaded; {remedy}")
    host.remove_tree(rows)


def judge_image(config: Config, image: str, cluster: Cluster, host: Host) -> str:
    """A store without data takes any image of PostgreSQL."""
    actual, _ = with_etcd(config, cluster, host)
    changed = replace(config, image=image)
    new = examine_image(changed, image, host)
    return find_mismatch(new, actual.stored.image, 0, changed) if actual.stored.is_begun else ""


def name_anew(config: Config, generation: str) -> dict[str, str]:
    """etcd knows one database for each scope."""
    return {"patroni_scope": rename_group(config.scope, generation)}


def forget(config: Config, cluster: Cluster, host: Host) -> None:
    """A later store of the same name would take the keys for its data."""
    open_keys(desired(config, cluster, Verb.START), host).clear()


ADOPTION = Adoption(
    choose_values,
    survey,
    make_place,
    flush,
    finish,
    judge_image,
    has_data=has_data,
    discard=discard,
    outlasts_replicas=True,
    resume=resume,
    name_anew=name_anew,
    forget=forget,
)
