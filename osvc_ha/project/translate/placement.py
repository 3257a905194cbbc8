"""Decides whether a service can move, and how its folders follow it. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import PurePath
from typing import NamedTuple

from osvc_ha.admin.audit.profiles import STORE_IMAGE
from osvc_ha.admin.operations.folders import AUTO
from osvc_ha.cluster.conventions import COPIES, MIRROR, SNAPSHOTS
from osvc_ha.cluster.databases import SQLITE, SQLITE_WAL, Database
from osvc_ha.planner.errors import ConfigError

from .containers import Container, Mount, is_within
from .groups import Group
from .project import KEPT, REFUSED, Choices, Entry, Project, digest, make_allowed_name, name_some
from .ties import Tie, is_unshared, list_ties

# Where servers keep files that copies would damage.
SERVER_DATA = re.compile(r"/(var/lib|bitnami)/(mysql|mariadb|postgresql|mongodb|rabbitmq|clickhouse|influxdb)|/data/db\Z|search/data")
# More servers, for a project that has no files yet.
SERVER_IMAGE = re.compile(
    r"(?:.*/)?(timescaledb-ha|pgvecto-rs|paradedb|mssql/server|azure-sql-edge|oracle-(?:xe|free)|firebird|cockroach|yugabyte|scylla|neo4j"
    r"|arangodb|surrealdb|rethinkdb|couchbase|questdb|prometheus|victoria-metrics|meilisearch|typesense|solr|qdrant|weaviate|milvus|etcd"
    r"|zookeeper|redpanda|cp-kafka)(?:[:@]|\Z)"
)
# Programs that keep only plain files and SQLite databases in their folders.
PLAIN_IMAGE = re.compile(
    r"(?:.*/)?(nginx|httpd|caddy|wordpress|ghost|nextcloud|paperless-ngx|immich-server|mastodon|netbox|n8n|synapse|freshrss|navidrome"
    r"|vaultwarden(?:/server)?)(?:[:@]|\Z)"
)
LOG_IS_LOST = "its log is then in the container, which is made anew at each start; move the file into a folder, and mount that"


class Mounted(NamedTuple):
    """Describes a database that a container writes to. key: of the mount in the report."""

    container: str
    key: str
    database: Database

    @property
    def loss(self) -> str:
        """What a single file of SQLite would lose."""
        return f"{self.container} mounts the SQLite database {self.database.path} as a single file: {LOG_IS_LOST}"


class KnownWays(NamedTuple):
    """Holds what the cluster says. deployed: service -> how an earlier import has replicated it. may_delay: ``accepts_delay``."""

    deployed: Mapping[str, str]
    may_delay: bool


def find_databases(group: Group, project: Project) -> Iterator[Mounted]:
    """Yield the databases in a group's writable mounts."""
    for container in group.containers:
        for number, mount in enumerate(container.mounts):
            database = project.find_database(mount.source) if mount.writable and mount.is_data else None
            if database:
                yield Mounted(container.name, f"services.{container.name}.volumes.{number}.data", database)


def place_group(group: Group, project: Project, choices: Choices, ways: KnownWays, proxy: str | None, report: list[Entry]) -> None:
    """Set a group's way, or why it is pinned. proxy: a Traefik that stays."""
    deployed_way = ways.deployed.get(group.path)
    if group.everywhere:
        group.carried = dict(_list_carried(group, project))
        return
    options = dict(way.rpartition("=")[::2] for way in choices.replicate)
    named = [options[container.name] for container in group.containers if container.name in options]
    servers = list(filter(is_server, group.containers))
    databases = list(find_databases(group, project))
    suspects = [found.container for found in databases if found.database.is_server]
    suspects += (one.name for one in group.containers if SERVER_IMAGE.match(one.image) and _has_volume(one) and not one.is_client)
    asked = next(iter(named), None)
    way = asked or options.get("", "no")
    if way == AUTO and not deployed_way and not ways.may_delay:
        way = MIRROR
    elif way == AUTO:
        way, group.chosen = _choose_way(group, [*(server.name for server in servers), *suspects], databases, deployed_way)
    if servers and asked == COPIES:
        raise ConfigError(f"--replicate: copies would damage the files of the server {servers[0].name}; write {servers[0].name}=auto")
    # A server's files may be only a backup, so the user can insist. And a service that is replicated has its current data there.
    stores = [server.name for server in servers]
    if COPIES not in (asked, deployed_way):
        stores += suspects
    group.ties = _explain_ties(group, project, choices)
    routed = (one for one in group.containers if proxy and one.is_routed and not one.everywhere and one.name != proxy)
    group.ties = {**{one.name: f"is served by {proxy}, which sees only one node; run that on every node" for one in routed}, **group.ties}
    reasons = [f"{name} {why}" for name, why in group.ties.items()]
    reasons += (found.loss for found in databases if found.database.product == SQLITE_WAL and not deployed_way)
    if stores and way in ("no", COPIES) and group.folders:
        safe = f"{stores[0]}={SNAPSHOTS if ways.may_delay else MIRROR}"
        reasons.append(f"{stores[0]} is a store in one container; {_advise_way(group, choices, safe)}")
    if group.folders and way == "no":
        reasons.append(f"it writes to {', '.join(group.folders)}; {_advise_way(group, choices, f'{group.containers[0].name}=auto')}")
    group.pinned = next(iter(reasons), None)
    group.way = way if group.folders and not group.pinned else None
    group.carried = dict(_list_carried(group, project)) if group.moves else {}
    report += _list_risks(group, databases, suspects)


def _choose_way(group: Group, servers: Sequence[str], databases: Sequence[Mounted], deployed_way: str | None) -> tuple[str, str]:
    """Return a safe way, and the reason. Snapshots are safe for any program, and copies do not slow its writes."""
    if deployed_way:
        return deployed_way, "its current data is replicated that way"
    if servers:
        return SNAPSHOTS, f"{servers[0]} is a database server"
    for found in databases:
        if found.database.product not in (SQLITE, SQLITE_WAL):
            return SNAPSHOTS, f"{found.container} has files of {found.database.product}"
    for container in group.containers:
        if _has_volume(container) and not PLAIN_IMAGE.match(container.image):
            return SNAPSHOTS, f"it is not known how {container.name} writes its files"
    return COPIES, "its programs write only plain files and SQLite"


def _advise_way(group: Group, choices: Choices, way: str) -> str:
    """Say which option lets a group move.

    The option replaces its remembered values, and the other services would stop moving without theirs.
    """
    members = {container.name for container in group.containers}
    others = " ".join(f"--replicate {other}" for other in choices.replicate if other.rpartition("=")[0] not in members)
    advice = f"`--replicate {way}` lets it move"
    return f"{advice}, together with `{others}` for the other services" if others else advice


def _list_risks(group: Group, databases: list[Mounted], suspects: list[str]) -> Iterator[Entry]:
    for found in databases:
        if found.database.product in (SQLITE, SQLITE_WAL):
            yield Entry(found.key, REFUSED, found.loss)
        elif group.way == COPIES:
            yield Entry(found.key, KEPT, f"{found.database.warning}; unless {found.container} can rebuild them, it needs snapshots")
    if group.way != COPIES:
        return
    for name in set(suspects) - {found.container for found in databases}:
        yield Entry(f"services.{name}.volumes", KEPT, "copies may leave a server's files damaged after a power cut; it needs snapshots")


def _has_volume(container: Container) -> bool:
    return any(mount.writable and mount.is_data for mount in container.mounts)


def is_server(container: Container) -> bool:
    """Is it a database server, by its image or by the place of its data?"""
    if container.is_client:
        return False
    return bool(STORE_IMAGE.match(container.image) or any(SERVER_DATA.search(mount.target) for mount in container.mounts))


def _explain_ties(group: Group, project: Project, choices: Choices) -> dict[str, str]:
    """Map each container that is tied itself to its first reason, with the remedy."""
    found = {}
    for container in group.containers:
        ties = list_ties(container, project, choices)
        if not container.everywhere:
            ties += _list_loose_mounts(container, group, project, choices)
        if ties:
            why, remedy = max(ties, key=lambda tie: bool(tie.remedy))
            remedy = remedy or f"{choices.advise('movable', container.name)} lets it move, if every node has that"
            found[container.name] = f"{why}; {remedy}"
    return found


def _list_loose_mounts(container: Container, group: Group, project: Project, choices: Choices) -> Iterator[Tie]:
    """Yield the ties by what it only reads, or does not keep.

    What lies outside of the project may be a library of terabytes, so it is not copied.
    """
    for mount in container.mounts:
        if mount.writable or group.find_folder(mount.source):
            continue
        if mount.source in container.apart:
            yield Tie(f"reads {mount.source}, where other containers write", "mount only its own folders")
        elif is_unshared(mount, container) and not is_within(mount.source, project.directory) and container.name not in choices.movable:
            yield Tie(f"reads {mount.source}, which only this node is known to have")
    if is_server(container) and not _has_volume(container) and container.name not in choices.movable:
        remedy = f"give it a volume, or add {choices.advise('movable', container.name)}"
        yield Tie("is a store without a volume, and is empty after each start", remedy)


def _list_carried(group: Group, project: Project) -> Iterator[tuple[str, str]]:
    for container in group.containers:
        for source in (mount.source for mount in container.mounts if is_unshared(mount, container)):
            if is_within(source, project.directory) and not group.find_folder(source):
                yield source, f"{make_allowed_name(PurePath(source).name)}-{digest(source.removeprefix(project.directory))}"


def note_unseen_folders(groups: Sequence[Group], moved: Sequence[Container], report: list[Entry]) -> None:
    """Say what each container no longer sees of the others' data. moved: the stores and the proxy."""
    owners = [one for group in groups if not group.pinned for one in group.containers] + list(moved)
    for container in (container for group in groups for container in group.containers):
        for number, mount in enumerate(container.mounts):
            others = (one for one in owners if one is not container and mount.source in container.apart)
            names = sorted(one.name for one in others if any(_overlaps(mount, theirs) for theirs in one.mounts))
            if names:
                how = f"it will no longer see the current data of {name_some(names)}; the originals stay there, and grow old"
                report.append(Entry(f"services.{container.name}.volumes.{number}.data", REFUSED, how))


def _overlaps(mount: Mount, theirs: Mount) -> bool:
    return theirs.writable and theirs.is_data and (is_within(theirs.source, mount.source) or is_within(mount.source, theirs.source))
