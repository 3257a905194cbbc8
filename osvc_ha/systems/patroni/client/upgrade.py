"""A new major version for the last leader's data. It works on a copy, so the old data is the way back."""

from __future__ import annotations

import json
import re
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.accounts import english_environment, run_as
from osvc_ha.machine.postgres_programs import major_of
from osvc_ha.planner.errors import ApplyError, ConfigError, UnsafePlan
from osvc_ha.systems.patroni.config import DATA, HOME, IMAGE, Config
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.image import Image
from osvc_ha.systems.patroni.state.keys import BEGIN, FIRST, HAS, INITIALIZE, PINNED

from .disk import read_control, read_position
from .images import examine_image, read_own_image
from .reloading import reload_data
from .store import keys_of

SECONDS = 86400.0
# Patroni's keys that describe the old database. `config` stays, with what a person has set there.
OUTDATED = (INITIALIZE, "history", "status", "optime/", "sync", "failsafe", "failover", "leader", "members/")
SETTINGS = ("postgresql.base.conf", "postgresql.auto.conf", "patroni.dynamic.json")


def versions(config: Config, old: Config, host: Host) -> tuple[int, int]:
    """Return the major versions of the data, and of ``programs``.

    ConfigError unless that is an upgrade. old: with the programs of the data.
    """
    data = (host.read(config.file(DATA) / "PG_VERSION") or "").strip()
    before, after = (major_of(other.programs, host) for other in (old, config))
    if data != str(before):
        raise ConfigError(
            f"{config.file(DATA)} has {f'version {data}' if data else 'no data'}, and --from has {before}; nothing is to upgrade"
        )
    if after <= before:
        raise ConfigError(f"programs={config.programs} has version {after}; set it to the new version first")
    if host.names(config.file(DATA) / "pg_tblspc"):
        raise ConfigError(f"{config.file(DATA)} has tablespaces, which the replicas could not copy anew; upgrade by hand")
    return before, after


def find_images(config: Config, host: Host) -> tuple[Image, Image]:
    """Return the image that has served the data, and that of the keyword. ConfigError unless the step needs an upgrade."""
    old = read_own_image(config, host)
    new = examine_image(config, config.image, host)
    if not old.id or (host.read(config.file(DATA) / "PG_VERSION") or "").strip() != str(old.major):
        raise ConfigError(f"{config.file(DATA)} has no data of an earlier image; nothing is to upgrade")
    if new.major < old.major:
        raise ConfigError(f"image={config.image} has PostgreSQL {new.major}, which is older than {old.major}; name a newer image")
    if (new.major, new.libc) == (old.major, old.libc):
        raise ConfigError(f"image={config.image} needs no upgrade; start the service, or name a newer major version")
    return old, new


def led_last(actual: Actual, wanted: Desired, old: Config, host: Host) -> bool:
    """Return False when another node has upgraded.

    UnsafePlan while that is still to do: pg_upgrade would also take an earlier leader's data.
    """
    stored = actual.stored
    own = read_position(old, True, host)
    if not stored.is_begun and stored.raw.get(FIRST):
        return stored.raw[FIRST] == wanted.local
    if stored.is_begun and own.system and stored.raw[INITIALIZE] != own.system:
        return False
    last = stored.document("sync").get("leader")
    timeline = max((line[0] + 1 for line in json.loads(stored.raw.get("history") or "[]")), default=1)
    if not (stored.is_begun and own.primary and own.timeline >= timeline and last in (None, wanted.local)):
        raise UnsafePlan(f"{wanted.local} was not the last leader; run this on {last or 'that node'} first")
    return True


def upgrade(actual: Actual, wanted: Desired, old: Config, aside: Path, really: bool, host: Host) -> None:
    """Run pg_upgrade. really: else only pg_upgrade's checks."""
    config = wanted.config
    data = config.file(DATA)
    new = config.file(f"{DATA}.upgrading")
    control = read_control(old, config.file(DATA), host)

    def run(*argv: object) -> str:
        words = [*run_as(config.user), "env", "-C", str(config.file(HOME)), *map(str, argv)]
        done = host.run(words, SECONDS, env=english_environment(config.user))
        if done.code:
            raise ApplyError(f"{argv[0]}: {_cause(done.out, host) or done.words}; the old data is unchanged")
        return done.out

    # After a failure it stays, with the reports of pg_upgrade.
    host.remove_tree(new)
    same = f"--wal-segsize={int(control['Bytes per WAL segment']) >> 20}", f"--locale={config.locale}", f"--username={config.role}"
    run(f"{config.programs}/initdb", "--encoding=UTF8", "--data-checksums", "--auth-host=reject", "--auth-local=trust", *same, new)
    if control["Data page checksum version"] == "0":
        run(f"{config.programs}/pg_checksums", "--disable", new)
    # Extensions need their libraries while their tables are restored.
    preloaded = run(f"{old.programs}/postgres", "-D", data, "-C", "shared_preload_libraries").strip()
    places = "-b", old.programs, "-d", data, "-D", new, "-U", config.role, "-O", f"-c shared_preload_libraries='{preloaded}'"
    run(f"{config.programs}/pg_upgrade", *places, "-o", "-c archive_mode=off", *(() if really else ("--check",)))
    # That script would delete the directory that has the new data by then.
    host.remove(config.file(HOME) / "delete_old_cluster.sh")
    run("cp", *(data / name for name in SETTINGS if name in host.names(data)), new)
    run(f"{config.programs}/postgres", "-D", new, f"--config-file={new / SETTINGS[0]}", "-C", "port")
    if not really:
        host.remove_tree(new)
        return
    run("sync", "-f", new)
    begin_anew(actual, wanted, old, host)
    host.move(data, aside)
    host.move(new, data)


def move_to_image(actual: Actual, wanted: Desired, old: Image, new: Image, aside: Path, host: Host) -> None:
    """Load a dump into a data directory of the new image, and exchange the two."""
    config = wanted.config
    data = config.file(DATA)
    made = config.file(f"{DATA}.upgrading")
    reload_data(config, old, new, made, [data / name for name in ("postgresql.conf", *SETTINGS) if name in host.names(data)], host)
    begin_anew(actual, wanted, config, host)
    host.move(data, aside)
    host.move(made, data)
    keys_of(wanted, actual.given).put(PINNED, new.text)
    host.remove(config.file(IMAGE))


def _cause(output: str, host: Host) -> str:
    """Return the server's error from the log that pg_upgrade names, or "". Its own output only lists its steps."""
    log = re.search(r'"(/[^"]+/pg_upgrade_dump_\d+\.log)"', output)
    errors = re.findall(r"ERROR: +(.+)", host.read(Path(log[1])) or "") if log else []
    if not (log and errors):
        return ""
    # A minor release may add an option that only the same day's releases of the other major versions know.
    remedy = "; install the newest minor release of the new version" if errors[-1].startswith("unrecognized parameter") else ""
    return f"{errors[-1]} (see {log[1]}){remedy}"


def begin_anew(actual: Actual, wanted: Desired, old: Config, host: Host) -> None:
    """Let this node start first, as with an import. An upgrade does this before it exchanges the data, so that it can be repeated."""
    keys = keys_of(wanted, actual.given)
    keys.clear(BEGIN)
    keys.put(HAS + wanted.local, read_position(old, True, host).text)
    keys.put(FIRST, wanted.local)
    for key in OUTDATED:
        keys.clear(key)
