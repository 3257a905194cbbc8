"""What a service's config says about its weaknesses. Pure. A profile has names and paths, and no value of a variable."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from osvc_ha.admin.operations.folders import data_of
from osvc_ha.cluster.bindings import beside
from osvc_ha.cluster.containers import RESOURCE_PREFIX, arguments, is_on, mounts_in, options_in
from osvc_ha.cluster.conventions import MIRROR, SNAPSHOTS
from osvc_ha.cluster.label_sources import label_args
from osvc_ha.cluster.our_resources import values_of
from osvc_ha.cluster.stores import BY_SYSTEM, KINDS
from osvc_ha.cluster.tool_commands import runs_only_tools
from osvc_ha.cluster.types import Object, filled

Names = tuple[str, ...]
Traits = Iterator[tuple[str, str]]

# The systems whose members elect a leader -> seconds without one after a power cut, with node_silence and without.
GROUPS = {**{kind.system: kind.group.election for kind in KINDS.values()}, "etcd": (2, 2)}
SYSTEM = re.compile(r"\Aha(\w+) | resource (\w+) ")
STORE_IMAGE = re.compile(
    r"(?:.*/)?(redis|valkey|keydb|mongo(?:db)?|postgres(?:ql)?|postgis|pgvector|timescaledb|mariadb|mysql|percona|rabbitmq|minio|clickhouse"
    r"|elasticsearch|opensearch|influxdb|couchdb|cassandra|kafka)(?:-community|-stack)?(?:-server)?(?:[:@]|\Z)"
)
# Where a service without the value backup_dir saves its files.
BACKUP_DIR = "/var/backups/osvc_ha"
# Nothing there outlives a boot.
VOLATILE = ("/run/", "/var/run/", "/tmp/", "/dev/", "/proc/", "/sys/")  # noqa: S108
# A start makes these files.
OURS = "/run/osvc_ha/"
# The only host of a URL or of a variable. A list of hosts is no single point of failure.
CALLED = re.compile(r"(?:://(?:[^/@\s]{0,200}@)?|(?:HOST|SERVER|ADDR)\w{0,20}=)([\w.-]+)(?::\d+)?(?![\w.:,-])")
TRAEFIK_LABEL = re.compile(r"traefik\.http\.(routers|middlewares)\.([^.]+)\.(.+)", re.IGNORECASE)
HOST_RULE = re.compile(r"Host\(`([^`]+)`\)")
# Keywords of our resources that name a file which a person has to put on each node.
FILES = ("tls_ca", "tls_cert", "tls_key", "tls_cert_key", "token_file", "tsig_key_file", "pgbackrest_config", "settings")


class Profile(NamedTuple):
    """Lists the traits of one service. Where nothing else is said, an entry is the resource that has the trait."""

    systems: Names = ()
    """The systems of osvc_ha in it."""
    parents: Names = ()
    etcd: Names = ()
    """The service of its etcd."""
    folders: Names = ()
    """The folders and named volumes that its containers may write to."""
    mounts: Names = ()
    """The mount points of its volumes."""
    needs: Names = ()
    """What each node has to have: ``file PATH``, ``ENGINE network NAME`` and ``ENGINE image NAME``."""
    objects: Names = ()
    """The sec and cfg objects that its variables come from."""
    calls: Names = ()
    """The hosts that it connects to."""
    names: Names = ()
    """The host names that it is reached by."""
    defines: Names = ()
    """Traefik's middlewares in its labels."""
    uses: Names = ()
    """Traefik's middlewares that it takes from elsewhere."""
    guards: Names = ()
    """The labels that read a client's address in a way that no other node can repeat."""
    stores: Names = ()
    floating: Names = ()
    engine_restarts: Names = ()
    no_network: Names = ()
    kept: Names = ()
    unwatched: Names = ()
    socket: Names = ()
    unreadable: Names = ()
    asynchronous: Names = ()
    local_backups: Names = ()
    no_backups: Names = ()
    no_relay: Names = ()
    copies: Names = ()
    snapshots: Names = ()
    mirror: Names = ()
    flags: Names = ()
    no_repository: Names = ()
    no_silence: Names = ()
    """Its ``node_silence`` is off, so a lost leader costs the servers' own time-out."""
    keys: Names = ()
    """The keys that its variables come from, as ``OBJECT KEY``. A key may be a pattern."""


def read_profile(service: Object) -> Profile:
    """Read a service's config."""
    found: dict[str, dict[str, None]] = {}
    for trait, name in _find_traits(service):
        found.setdefault(trait, {})[name] = None
    profile = Profile(**{trait: tuple(names) for trait, names in found.items()})
    return profile._replace(uses=tuple(name for name in profile.uses if name not in profile.defines))


def _find_traits(service: Object) -> Traits:
    sections = {rid: keys for rid, keys in service.config.items() if "#" in rid and not is_on(service, keys, "disable")}
    named = ((rid, SYSTEM.search(f"{keys.get('type', '')} {keys.get('start', '')}")) for rid, keys in sections.items())
    systems = {rid: match[1] or match[2] for rid, match in named if match}
    for name in filled(service.config.get("DEFAULT", {}).get("parents", ""), service).split():
        yield "parents", beside(service.path, name)
    yield from _find_label_traits({key: filled(value, service) for key, value in service.env.items() if key.startswith("traefik.")})
    for rid, written in sections.items():
        if rid in systems:
            yield from _find_system_traits(service, rid, systems[rid])
        elif not {*GROUPS, "traefikd"} & {*systems.values()}:
            keys = {key: filled(value, service) if "{" in value else value for key, value in written.items()}
            yield from _find_resource_traits(service, rid, keys)
            if rid.startswith(RESOURCE_PREFIX):
                yield from _find_container_traits(service, rid, keys, "application" in systems.values())


def _find_system_traits(service: Object, rid: str, system: str) -> Traits:
    def keyword(name: str) -> str:
        return next(values_of(service, system, name), "")

    yield "systems", system
    yield from (("needs", f"file {file}") for file in map(keyword, FILES) if file.startswith("/") and "{" not in file)
    if system == "volumes" and keyword("mount"):
        yield "mounts", keyword("mount")
    if system == "folder":
        directory = keyword("directory")
        mount = f"{directory.rstrip('/')}/data" if directory else data_of(service.path)
        yield "mounts", mount
        yield keyword("method") if keyword("method") in (SNAPSHOTS, MIRROR) else "copies", rid
    if system == "patroni" and not keyword("etcd_hosts"):
        yield "etcd", beside(service.path, keyword("etcd") or "etcd")
    if system == "patroni" and not is_on(service, {"on": keyword("synchronous")}, "on", True):
        yield "asynchronous", rid
    if system in GROUPS and is_silence_off(system, keyword("node_silence")):
        yield "no_silence", rid
    if system == "haproxy" and keyword("relay_port") in ("", "0"):
        yield "no_relay", rid
    if system in BY_SYSTEM:
        has_repository = system == "patroni" and bool(keyword("pgbackrest_config"))
        if system == "patroni" and not has_repository and not is_on(service, {"on": keyword("launch")}, "on", True):
            yield "no_repository", rid
        elif service.env.get("backup_schedule", "@0") == "@0":
            yield "no_backups", rid
        elif not (has_repository or service.env.get("backup_command")):
            yield "local_backups", filled(service.env.get("backup_dir") or BACKUP_DIR, service)


def is_silence_off(system: str, written: str) -> bool:
    """Tell whether a value of ``node_silence`` turns it off."""
    if written:
        return not written.strip("0")
    return system in BY_SYSTEM and BY_SYSTEM[system].group.waits_by_default


def _find_resource_traits(service: Object, rid: str, keys: Mapping[str, str]) -> Traits:
    if keys.get("type") == "flag":
        yield "flags", rid
    if keys.get("mnt"):
        yield "mounts", keys["mnt"]
    for kind, keyword in (("sec", "secrets_environment"), ("cfg", "configs_environment")):
        for word in keys.get(keyword, "").split():
            name, _, key = word.rpartition("=")[2].partition("/")
            owner = beside(service.path, f"{kind}/{name}")
            yield "objects", owner
            yield "keys", f"{owner} {key or '*'}"
    text = " ".join(keys.get(keyword, "") for keyword in ("environment", "command", "start", "run_args"))
    yield from (("calls", host) for host in CALLED.findall(text))


def _runs_no_server(keys: Mapping[str, str], options: Mapping[str, list[str]]) -> bool:
    command = keys.get("command", "")
    try:
        words = [*options.get("--entrypoint", ()), *shlex.split(keys.get("entrypoint", "")), *shlex.split(command)]
    except ValueError:
        words = []
    return runs_only_tools(words) or any(kind.signs.runs_only_client(command) for kind in KINDS.values())


def _find_container_traits(service: Object, rid: str, keys: Mapping[str, str], watched: bool) -> Traits:
    try:
        words = arguments(keys.get("run_args", ""))
    except ValueError:
        yield "unreadable", rid
        return
    options = options_in(words)
    engine = "podman" if keys.get("type") == "podman" else "docker"
    image = keys.get("image", "")
    network = keys.get("netns") or next(iter(options.get("--net", ())), "")
    flags = {
        "stores": STORE_IMAGE.match(image) and not _runs_no_server(keys, options),
        "floating": image and "@" not in image and image.rpartition("/")[2].partition(":")[2] in ("", "latest"),
        "engine_restarts": {*options.get("--restart", ())} & {"always", "unless-stopped"} and service.topology != "flex",
        "no_network": not network and options.keys() & {"--network", "-p", "--publish"},
        "kept": image and not is_on(service, keys, "rm"),
        "unwatched": "--health-cmd" in options and not watched,
    }
    yield from ((trait, rid) for trait, has in flags.items() if has)
    if image:
        yield "needs", f"{engine} image {image}"
    if network not in ("", "host", "none", "bridge") and not network.startswith(("container", "ns:", "osvc-ha.")):
        yield "needs", f"{engine} network {network}"
    files = (*options.get("--env-file", ()), *options.get("--device", ()), *keys.get("devices", "").split())
    yield from (("needs", f"file {file.partition(':')[0]}") for file in files if not file.startswith(OURS))
    for source, writable in _list_local_mounts(keys, options):
        if source.endswith(("docker.sock", "podman.sock")):
            yield "socket", rid
        elif writable and not f"{source}/".startswith(VOLATILE):
            yield "folders", source
        elif not writable and source.startswith("/") and not source.startswith(OURS):
            yield "needs", f"file {source}"
    yield from _find_label_traits(dict(label_args(words)))


def _list_local_mounts(keys: Mapping[str, str], options: Mapping[str, list[str]]) -> Iterator[tuple[str, bool]]:
    """Yield the source of each mount that stays on its node, and whether it is writable.

    In volume_mounts, a name is a vol object, which OpenSVC moves with the service.
    """
    own = (mount for mount in keys.get("volume_mounts", "").split() if mount.startswith("/"))
    for mount in (*own, *options.get("-v", ()), *options.get("--volume", ())):
        source, *rest = mount.split(":")
        yield source, "ro" not in ",".join(rest[1:]).split(",")
    for fields in mounts_in(options):
        source = fields.get("device", fields.get("source", fields.get("src", "")))
        if source and fields.get("type") not in ("nfs", "nfs4", "cifs", "tmpfs"):
            yield source, fields.get("readonly", fields.get("ro", "false")) == "false"


def _find_label_traits(labels: Mapping[str, str]) -> Traits:
    for key, value in labels.items():
        match = TRAEFIK_LABEL.fullmatch(key)
        if not match:
            continue
        option = match[3].lower()
        if match[1].lower() == "middlewares":
            yield "defines", match[2]
        if option in ("middlewares", "chain.middlewares"):
            yield from (("uses", name.strip().removesuffix("@docker")) for name in value.split(",") if name.strip())
        if option == "rule":
            yield from (("names", name) for name in HOST_RULE.findall(value))
        if option == "forwardauth.address":
            yield from (("calls", host) for host in CALLED.findall(value))
        if "ipstrategy" in option or (option == "rule" and "ClientIP(" in value):
            yield "guards", key
