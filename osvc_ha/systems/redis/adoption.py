"""Begins a service with the data of a Redis or Valkey that has run in a container. Our user is added beside its own."""

from __future__ import annotations

import stat
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path

from redis import AuthenticationError, RedisError, ResponseError

from osvc_ha.cluster.types import Cluster, short_name
from osvc_ha.host import Host
from osvc_ha.machine import scratch
from osvc_ha.machine.output import note
from osvc_ha.machine.untrusted import walk_entries
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.plugins.adoption import COPY, LOGIN, Adoption, OldServer, Survey, find_program, keep_copy, place_copy, rename_group
from osvc_ha.plugins.containers import read_version
from osvc_ha.plugins.sentinel.blocking import Failure, Session
from osvc_ha.plugins.sentinel.connections import Peer

from .client.folders import NEEDED, sentinel_directory, server_directory
from .client.scratch import SOCKET, run_server
from .config import Config
from .state import old_server
from .state.old_server import Module, Told
from .state.replies import parse_info, parse_pairs
from .store import STORE

OLDEST = (6, 2)
SECONDS = 30.0
SAVE_SECONDS = 3600.0
MOST_FILES = 16
HEAD = "# The modules, settings and users of the container that this store has replaced. A node reads this for its first redis.conf.\n"


def choose_values(path: str) -> dict[str, str]:
    """Return our user, and the file of the settings."""
    return {"server_username": LOGIN, "settings": f"/etc/osvc_ha/{short_name(path)}.conf"}


def survey(config: Config, old: OldServer, host: Host) -> Survey:
    """Ask the old server, and then a bare one of its image."""
    program, version = find_program(config, (config.redis_server, *STORE.signs.programs), old, host)
    config = replace(config, redis_server=program)
    if version < OLDEST:
        raise ConfigError(f"it is version {version[0]}.{version[1]}; upgrade it to {OLDEST[0]}.{OLDEST[1]} or later")
    with closing(_log_in(old, host)) as session:
        told = _ask(session)
        _refuse(old_server.list_obstacles(told, config.username))
        bare = _ask_scratch(config, old_server.write_modules(told), host)
        _refuse(_compare(told, bare, session))
    directives = old_server.write_directives(told, bare)
    # No member may be the first to find a directive that it refuses.
    _ask_scratch(config, [line for line in directives if not line.startswith("user default ")], host)
    notes = [
        f"{config.redis_server} {version[0]}.{version[1]} of its image would serve it, with the settings and users in {config.settings}"
    ]
    if told.settings["appendonly"] != "yes":
        notes.append("it would keep an append-only file, which the old server does not")
    files = {config.settings: HEAD + "\n".join((*directives, ""))}
    values = {"redis_server": config.redis_server}
    if told.settings["appendfsync"] == "no":
        # Its user has chosen that. everysec is also Redis' default, and gives way to the template's.
        values["appendfsync"] = "no"
    parts = old_server.list_parts(told)
    return Survey(told.settings["dir"], int(told.facts["used_memory"]), files, {}, notes, values, parts)


def _refuse(obstacles: Iterator[str]) -> None:
    if found := list(obstacles):
        raise ConfigError("; ".join(found))


def _log_in(old: OldServer, host: Host) -> Session:
    """Return a session that may read the settings. The server has overwritten its command line, so the container's is searched."""
    files: dict[str, str] = {}
    for _ in range(MOST_FILES):
        if name := next(
            (name for name in old_server.list_files((*old.words, "\n".join(old.words), *files.values())) if name not in files), ""
        ):
            files[name] = host.run([*old.inside, "cat", name], SECONDS).out
    for user, password in dict.fromkeys(old_server.list_logins(old.words, list(files.values()))):
        try:
            session = Session(Peer(*old.at, user, password), SECONDS)
        except Failure as error:
            if not isinstance(error.cause, (AuthenticationError, ResponseError)):
                raise
            continue
        with suppress(Failure):
            session.call("CONFIG", "GET", "dir")
            note(password)
            return session
        session.close()
    raise ConfigError("no login in its command, variables or files may run CONFIG; give it the password as the variable REDISCLI_AUTH")


def _ask(session: Session) -> Told:
    modules = (dict(zip(module[::2], module[1::2])) for module in session.call("MODULE", "LIST"))
    return Told(
        parse_info(session.call("INFO")),
        parse_pairs(session.call("CONFIG", "GET", "*")),
        session.call("ACL", "LIST"),
        [Module(module["name"], module.get("path", ""), module.get("args", ())) for module in modules],
        [command[0] for command in session.call("COMMAND")],
    )


def _ask_scratch(config: Config, directives: list[str], host: Host) -> Told:
    with scratch.folder(host) as folder:
        try:
            with run_server(config, directives, folder, "", host), closing(Session(Peer(str(folder / SOCKET), 0), SECONDS)) as session:
                return _ask(session)
        except ApplyError as error:
            raise ConfigError(
                f"its image alone does not run with its modules and settings ({error}); put each module into the image"
            ) from error


def _compare(old: Told, bare: Told, session: Session) -> Iterator[str]:
    """A server lists a renamed command under its first name, and does not know that name."""
    for name in {module.name for module in old.modules} - {module.name for module in bare.modules}:
        yield f"it does not tell the file of its module {name}; upgrade it to Redis 7"
    for name in sorted(({*bare.commands} - {*old.commands}) & {*NEEDED.split("|")}):
        yield f"it has disabled the command {name}, which the replication needs; deny it to clients by ACL"
    for name, known in zip(old.commands, session.ask([("COMMAND", "INFO", name) for name in old.commands])):
        if not isinstance(known, RedisError) and not any(known):
            yield f"it has renamed the command {name}, and does not tell the new name; deny it to clients by ACL"


def flush(old: OldServer, host: Host) -> None:
    """Have a server without an append-only file save its dump. It may save none at its stop, or be killed while it does."""
    with closing(_log_in(old, host)) as session:

        def read_state() -> dict[str, str]:
            return dict(parse_info(session.call("INFO", "persistence")))

        def await_saving() -> None:
            host.wait(lambda: read_state()["rdb_bgsave_in_progress"] == "0", SAVE_SECONDS, 0.05)

        if read_state()["aof_enabled"] == "1":
            return
        await_saving()
        session.call("BGSAVE")
        await_saving()
        if (state := read_state())["rdb_last_bgsave_status"] != "ok" or state["rdb_bgsave_in_progress"] != "0":
            raise ApplyError("the old server cannot save its dump; its log says why")


def finish(config: Config, cluster: Cluster, found: Survey, host: Host) -> None:
    """The first start makes an append-only file from a dump."""
    copy = Path(config.directory, COPY)
    kinds = {name: stat.S_IFMT(facts.st_mode) for name, facts in walk_entries(copy)}
    for name in (name for name in (*found.parts, *kinds) if kinds.get(name) not in (stat.S_IFREG, stat.S_IFDIR)):
        raise ApplyError(f"{found.data}/{name} of the old container is missing, or is a link; keep its data in plain files")
    keep_copy(config, server_directory(config), host)


def list_folders(config: Config) -> list[Path]:
    """A Sentinel that remembers a master would make the adopted data a replica."""
    return [server_directory(config), sentinel_directory(config)]


def judge_image(config: Config, image: str, cluster: Cluster, host: Host) -> str:
    """An older server cannot read the files of a newer one, or be its replica."""
    old, new = (read_version(one, config.redis_server, host) for one in (config, replace(config, image=image)))
    change = f"It has version {new[0]}.{new[1]} in place of {old[0]}.{old[1]}"
    if new < old:
        return f"{change}, and may not read the data; stop the service first, and restore a backup of that version"
    return f"{change}, and there is no way back; take a backup, and run `osvc-ha restart {config.path} --yes`" if new[0] > old[0] else ""


def name_anew(config: Config, generation: str) -> dict[str, str]:
    """A Sentinel that was cut off during a restore would otherwise lead the others back to its master."""
    return {"group": rename_group(config.group, generation)}


ADOPTION = Adoption(choose_values, survey, place_copy, flush, finish, judge_image, list_folders, begins_alone=False, name_anew=name_anew)
