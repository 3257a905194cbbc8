"""Decides whether a service can move, and how its folders follow it. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import List, NamedTuple, Tuple

from osvc_ha.audit.profiles import STORE_IMAGE
from osvc_ha.cluster.conventions import COPIES, SNAPSHOTS
from osvc_ha.cluster.databases import SQLITE, SQLITE_WAL, Database
from osvc_ha.operations.folders import AUTO
from osvc_ha.planner.errors import ConfigError

from .containers import Container
from .groups import LOOPBACK, Group, is_balanced
from .project import KEPT, REFUSED, Choices, Entry, Project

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
MOST_NAMED = 3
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


def find_databases(group: Group, project: Project) -> Iterator[Mounted]:
    """Yield the databases in a group's writable mounts."""
    for container in group.containers:
        for number, mount in enumerate(container.mounts):
            if mount.writable and mount.is_data and (database := project.find_database(mount.source)):
                yield Mounted(container.name, f"services.{container.name}.volumes.{number}.data", database)


def place(group: Group, project: Project, choices: Choices, deployed_way: str, report: List[Entry]) -> None:
    """Set a group's way, or why it is pinned. deployed_way: how an earlier import has replicated it."""
    ways = dict(way.rpartition("=")[::2] for way in choices.replicate)
    named = [ways[container.name] for container in group.containers if container.name in ways]
    servers, databases = list(filter(_is_server, group.containers)), list(find_databases(group, project))
    suspects = [found.container for found in databases if found.database.is_server]
    suspects += (container.name for container in group.containers if SERVER_IMAGE.match(container.image) and _has_volume(container))
    asked = next(iter(named), "")
    way = asked or ways.get("", "no")
    if way == AUTO:
        way, group.chosen = _choose_way(group, [*(server.name for server in servers), *suspects], databases, deployed_way)
    if servers and asked == COPIES:
        raise ConfigError(f"--replicate: copies would damage the files of the server {servers[0].name}; write {servers[0].name}=snapshots")
    # A server's files may be only a backup, so the user can insist. And a service that is replicated has its current data there.
    stores = [*(server.name for server in servers), *(() if COPIES in (asked, deployed_way) else suspects)]
    reasons = [f"{container.name} {why}" for container in group.containers for why in _ties_to_node(container)]
    reasons += (
        f"{server.name} is a store without a volume, and is empty after each start" for server in servers[:1] if not _has_volume(server)
    )
    reasons += (found.loss for found in databases if found.database.product == SQLITE_WAL and not deployed_way)
    group.needs_way = not reasons and bool(group.folders) and not asked and (way == "no" or (way == COPIES and bool(stores)))
    if stores and way in ("no", COPIES):
        reasons.append(f"{stores[0]} is a store in one container; {_advise_way(group, choices, f'{stores[0]}=snapshots')}")
    if group.folders and way == "no":
        reasons.append(f"it writes to {', '.join(group.folders)}; {_advise_way(group, choices, f'{group.containers[0].name}=auto')}")
    group.pinned = next(iter(reasons), "")
    group.way = way if group.folders and not group.pinned else ""
    report += _list_risks(group, databases, suspects)


def _choose_way(group: Group, servers: Sequence[str], databases: Sequence[Mounted], deployed_way: str) -> Tuple[str, str]:
    """Return a safe way, and the reason. Snapshots are safe for any program, and copies do not slow its writes."""
    if deployed_way:
        return deployed_way, "its current data is replicated that way"
    if servers:
        return SNAPSHOTS, f"{servers[0]} is a database server"
    for found in (found for found in databases if found.database.product not in (SQLITE, SQLITE_WAL)):
        return SNAPSHOTS, f"{found.container} has files of {found.database.product}"
    writers = list(filter(_has_volume, group.containers))
    for unknown in (container for container in writers if not PLAIN_IMAGE.match(container.image)):
        return SNAPSHOTS, f"it is not known how {unknown.name} writes its files"
    return COPIES, "its programs write only plain files and SQLite"


def advise_auto(groups: Sequence[Group], choices: Choices) -> str:
    """Return the command that lets the services move which stay only for their folders; "" if there are none."""
    if not (paths := [group.path for group in groups if group.needs_way]):
        return ""
    options = " ".join(f"--replicate {way}" for way in (AUTO, *(way for way in choices.replicate if "=" in way)))
    named = ", ".join(paths) if len(paths) <= MOST_NAMED else f"{len(paths)} services"
    return f"to let {named} move, run `osvc-ha import compose {options}`"


def _advise_way(group: Group, choices: Choices, way: str) -> str:
    """The option replaces its remembered values, and the other services would stop moving without theirs."""
    members = {container.name for container in group.containers}
    others = " ".join(f"--replicate {other}" for other in choices.replicate if other.rpartition("=")[0] not in members)
    return f"`--replicate {way}` lets it move" + f", together with `{others}` for the other services" * bool(others)


def _list_risks(group: Group, databases: List[Mounted], suspects: List[str]) -> Iterator[Entry]:
    for found in databases:
        if found.database.product in (SQLITE, SQLITE_WAL):
            yield Entry(found.key, REFUSED, found.loss)
        elif group.way == COPIES:
            yield Entry(found.key, KEPT, f"{found.database.warning}; unless {found.container} can rebuild them, it needs snapshots")
    for name in set(suspects) - {found.container for found in databases} if group.way == COPIES else ():
        yield Entry(f"services.{name}.volumes", KEPT, "copies may leave a server's files damaged after a power cut; it needs snapshots")


def _has_volume(container: Container) -> bool:
    return any(mount.writable and mount.is_data for mount in container.mounts)


def _is_server(container: Container) -> bool:
    has_name = STORE_IMAGE.match(container.image) and not container.is_client
    return bool(has_name or any(SERVER_DATA.search(mount.target) for mount in container.mounts))


def _ties_to_node(container: Container) -> Iterator[str]:
    fields = container.fields
    if container.product == "traefik":
        yield "sees only one node"
    yield from (f"mounts {mount.source}" for mount in container.mounts if mount.is_of_machine)
    if fields.get("devices") or fields.get("gpus") or fields.get("deploy", {}).get("resources", {}).get("reservations", {}).get("devices"):
        yield "uses a device"
    if fields.get("network_mode") == "host":
        yield "uses the node's network"
    if any(
        str(mode).startswith("container:") for mode in (*map(fields.get, ("network_mode", "pid", "ipc")), *fields.get("volumes_from", ()))
    ):
        yield "needs a container outside of the project"
    for port in fields.get("ports", ()):
        if port.get("host_ip") not in LOOPBACK and port.get("published") and not is_balanced(port):
            yield f"publishes {port['published']}/{port['protocol']}, and a listener takes only one TCP port on all addresses"
