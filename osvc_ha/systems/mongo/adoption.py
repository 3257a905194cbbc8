"""Begins a replica set with the data of a mongod that has run in a container. Our user is added beside its own."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import yaml

from osvc_ha.cluster.types import Cluster, short_name
from osvc_ha.host import Host
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.planner.values import at
from osvc_ha.plugins.adoption import COPY, LOGIN, Adoption, OldServer, Survey, find_program, keep_copy, place_copy
from osvc_ha.plugins.containers import read_version

from .client.folder import ADOPTED
from .client.link import Peer, Session, Trouble, session
from .client.reading import mapping
from .client.scratch import open_data
from .config import NAME, Config
from .state import old_server

OLDEST = (4, 4)
SECONDS = 300.0
HEAD = "# The settings of the container that this store has replaced. Keep the file equal on all nodes.\n"
# A member of a set has its newest writes in the oplog alone. A start outside of the set would leave them there.
REPLAY = ("--setParameter=recoverFromOplogAsStandalone=true", "--setParameter=takeUnstableCheckpointOnShutdown=true")
# A collection in admin, so every member has it. It keeps the configuration of the old server's replica set for the way out.
OLD_SET = "osvc_ha_old_set"


def choose_values(path: str) -> dict[str, str]:
    """The members go by their addresses, because the application's driver connects to each, and a container may resolve no node."""
    return {"server_username": LOGIN, "settings": f"/etc/osvc_ha/{short_name(path)}.yml", "allow_addresses": "true"}


@contextmanager
def _open(old: OldServer) -> Iterator[Session]:
    try:
        with session(Peer(*old.at, old.user if old.password else "", old.password), SECONDS) as talk:
            yield talk
    except Trouble as trouble:
        need = "; the import logs in by its variables MONGO_INITDB_ROOT_USERNAME and MONGO_INITDB_ROOT_PASSWORD" if trouble.denied else ""
        raise ApplyError(f"{trouble.words}{need}") from trouble


def survey(config: Config, old: OldServer, host: Host) -> Survey:
    """Ask the old server as its administrator."""
    program, version = find_program(config, (config.mongod,), old, host)
    with _open(old) as talk:
        options = mapping(talk.ask("getCmdLineOpts")["parsed"])
        hello = talk.hello()
        running = tuple(talk.ask("buildInfo")["versionArray"][:2])
        name = old_server.read_set_name(options)
        obstacles = list(old_server.list_obstacles(options, hello))
        if running != version or version < OLDEST:
            need = f"give the service the server's image, of {_write_version(OLDEST)} or later"
            obstacles.append(f"it is MongoDB {_write_version(running)}, and the image has {_write_version(version)}; {need}")
        if name and not (NAME.match(name) and hello.get("setName")):
            obstacles.append(f"its replica set {name} is not initiated, or has an unusual name; run rs.initiate(), or remove --replSet")
        if not obstacles and talk.ask("usersInfo", config.username, config.auth_source)["users"]:
            obstacles.append(f"it has a user {config.username}, and osvc_ha needs that name; remove the user")
        if obstacles:
            raise ConfigError("; ".join(obstacles))
        size = int(talk.ask("listDatabases")["totalSize"])
    settings = old_server.write_settings(options)
    notes = [f"MongoDB {_write_version(version)} of its image would serve it, with the settings in {config.settings}"]
    files = {config.settings: HEAD + yaml.safe_dump(settings)}
    own = {"storage": json.dumps(settings.get("storage", {})), "set": name}
    values = {"mongod": program, **({"replica_set": name} if name else {})}
    return Survey(str(at(options, "storage.dbPath") or old_server.DATA), size, files, own, notes, values)


def _write_version(version: tuple[int, ...]) -> str:
    return ".".join(map(str, version))


def flush(old: OldServer, host: Host) -> None:
    """The engine kills a server whose stop takes too long."""
    with _open(old) as talk:
        talk.ask("fsync")


def finish(config: Config, cluster: Cluster, found: Survey, host: Host) -> None:
    """The copy gets our user, and forgets its old replica set, whose member has the container's name."""
    copy = Path(config.directory, COPY)
    storage = found.settings["storage"]
    if found.settings["set"]:
        with open_data(config, copy, storage, host, *REPLAY):
            pass
    with open_data(config, copy, storage, host) as talk:
        if found.settings["set"]:
            for old in talk.ask("find", "system.replset", "local")["cursor"]["firstBatch"]:
                talk.write("update", OLD_SET, "admin", updates=[{"q": {}, "u": old, "upsert": True}])
            talk.ask("dropDatabase", 1, "local")
        login = {"pwd": read_password(config.password_file, host), "roles": [{"role": "root", "db": "admin"}]}
        talk.ask("createUser", config.username, config.auth_source, **login, writeConcern={"j": True})
    host.replace(copy / ADOPTED, "")
    keep_copy(config, Path(config.data), host)


def list_folders(config: Config) -> list[Path]:
    """The data has the replica set's configuration too."""
    return [Path(config.data)]


def judge_image(config: Config, image: str, cluster: Cluster, host: Host) -> str:
    """The first two numbers are MongoDB's major version."""
    old, new = (read_version(one, config.mongod, host) for one in (config, replace(config, image=image)))
    change = f"It has MongoDB {_write_version(new)} in place of {_write_version(old)}"
    if new < old:
        return f"{change}, and may not read the data; restore a backup into a new service of that version"
    steps = f"run `osvc-ha restart {config.path} --yes` and `osvc-ha upgrade {config.path} --finish --yes`"
    return f"{change}; if that is the next major version, {steps}" if new > old else ""


ADOPTION = Adoption(choose_values, survey, place_copy, flush, finish, judge_image, list_folders)
