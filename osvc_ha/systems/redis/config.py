"""The keywords of a redis resource, and what they parse to. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace

from osvc_ha.cluster import own_images
from osvc_ha.cluster.our_resources import DOWN_AFTER, LONGEST_DOWN_AFTER, REDIS_PORT
from osvc_ha.planner import keyword
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.reader import read
from osvc_ha.planner.values import Tls

# The alphabet of Sentinel's own master names (sentinel.c, isValidMasterName in spirit): it must
# survive a line of redis.conf, a HAProxy backend name and a stick-table key unquoted.
GROUP = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}\Z")
USUAL_PING_PERIOD = 1000
# Of `redis.<directive>`: what Redis takes only at its start.
AT_START = ("loadmodule", "databases", "io-threads", "io-threads-do-reads", "tcp-backlog")


@dataclass(frozen=True)
class Config:
    """The keywords. Password files are named here, never read here. ``min_replicas`` and ``quorum`` are None for ``auto``."""

    path: str = keyword.service("The service whose instances form the group, as namespace/kind/name.")
    group: str = keyword.text(
        "The Sentinel master name. Unique among all clusters whose Sentinels can hear each other.",
        GROUP,
        "letters, digits, dot, dash and underscore, 64 at most",
        "the service's name",
        derived=True,
    )
    port: int = keyword.number("The port of redis-server, the same on every node.", REDIS_PORT, 1, 65535)
    sentinel_port: int = keyword.number("The port of the Sentinel, the same on every node.", 26379, 1, 65535)
    username: str = keyword.user("The ACL user osvc_ha, the replicas and the Sentinels log in to redis-server as. Empty: the default user.")
    password_file: str = keyword.file("A file (mode 0600) with that user's password. Empty: no password.")
    sentinel_username: str = keyword.user("The ACL user to log in to the Sentinels as. Empty: the default user.")
    sentinel_password_file: str = keyword.file("A file (mode 0600) with the Sentinels' password. Empty: no password.")
    tls: bool = keyword.flag("Speak TLS to redis-server and Sentinel, and write it into first configurations.")
    tls_ca: str = keyword.file("The CA that signed the servers' certificates. Required with tls.", required_with="tls")
    tls_cert: str = keyword.file("The certificate redis-server, Sentinel and osvc_ha present. Required with tls.", required_with="tls")
    tls_key: str = keyword.file("Its key. Required with tls.", required_with="tls")
    directory: str = keyword.file(
        "Where first configurations, data, logs and pid files go: one folder for server, one for Sentinel; both writable. "
        "A purge moves the data to `purged`, and removes the rest.",
        "/var/lib/osvc_ha/redis/<group>",
        derived=True,
    )
    launch: bool = keyword.flag(
        "true: start and stop the processes. false: OpenSVC or a container runs them, and start waits for them.", True
    )
    user: str = keyword.account(
        "The account that both run as, and that owns their folders; with launch=true only. Empty: the agent's, root."
    )
    redis_server: str = keyword.program("The redis-server (or valkey-server) program.", "redis-server")
    redis_sentinel: str = keyword.program("The redis-sentinel program.", "redis-sentinel")
    image: str = own_images.declare_image(
        "The id of an image with `redis_server`. Both servers then run in containers, and `user` and `redis_sentinel` are not used.",
        "sha256:…",
    )
    engine: str = own_images.declare_engine()
    uid: int = own_images.declare_uid()
    run_args: tuple[str, ...] = own_images.declare_run_args()
    settings: str = keyword.file("A file with directives, modules and users for the first redis.conf of each node.")
    min_replicas: int | None = keyword.number_or_auto(
        "How many replicas must be in sync for a write to be taken; auto: 1 from 3 nodes on.", 0, 100, name="min_replicas_to_write"
    )
    min_replicas_max_lag: int = keyword.number("Seconds after which a silent replica no longer counts as in sync.", 3, 1, 3600, unit="s")
    appendfsync: str = keyword.text(
        "When redis-server syncs its append-only file: always, everysec or no. Empty: as redis.conf says, which is everysec at first.",
        re.compile(r"(always|everysec|no)\Z"),
        "always, everysec or no",
    )
    down_after: int = keyword.number(
        "Milliseconds of silence after which a Sentinel takes a server for down. Below 1500, a master that was just "
        "promoted may be taken for down too, since Sentinel reconnects only once a second.",
        DOWN_AFTER,
        100,
        LONGEST_DOWN_AFTER,
        unit="ms",
    )
    node_silence: float = keyword.seconds(
        "Seconds for which the master's node may be silent. After that, and if a majority has not heard from it either, the others are "
        "asked to replace it at once. 0: never.",
        2,
        0,
        3600,
    )
    failover_timeout: int = keyword.number(
        "Milliseconds; Sentinel retries a failed failover after twice this.", 10000, 1000, 3_600_000, unit="ms"
    )
    quorum: int | None = keyword.number_or_auto("How many Sentinels must agree that the master is down; auto: a majority.", 1, 100)
    grace: float = keyword.seconds("Seconds a replica or Sentinel has to be gone before it is forgotten.", 300, 1, 31_536_000)
    ready_timeout: float = keyword.seconds("Seconds start waits until a failover would work.", 60, 1, 86_400)
    handover_timeout: float = keyword.seconds(
        "Seconds the master's writes may be paused by a planned handover. Below the clients' own time-out.", 5, 1, 60
    )
    allow_stop_without_handover: bool = keyword.flag("true: stop a master even if no replica can take over.")
    coordinated: bool = keyword.flag("true: hand over by Valkey 9's SENTINEL FAILOVER ... COORDINATED instead of our own pause and drain.")
    haproxy_sockets: tuple[str, ...] = keyword.files(
        "Runtime sockets of the HAProxies on this node, separated by spaces; told of a handover at once.", name="haproxy_socket"
    )

    @property
    def in_container(self) -> bool:
        """Do the servers have pids of their own, and files that are not to be trusted?"""
        return bool(self.image) or not self.launch

    @property
    def ping_period(self) -> int:
        """Milliseconds between two pings of a Sentinel: two within down_after. Below 400, the INFO that a replica is chosen by would
        be too old after five of them (sentinelSelectSlave)."""
        return min(USUAL_PING_PERIOD, max(400, self.down_after // 2))

    @property
    def drain_timeout(self) -> float:
        """Seconds that the replicas have to catch up under the pause. A Sentinel hears nothing from a paused master either: it
        publishes there, and its pings wait behind that. So this pause has to end well before down_after."""
        return min(0.3 * self.handover_timeout, 0.6 * self.down_after / 1000)

    @property
    def promote_timeout(self) -> float:
        """Seconds until a replica that Sentinel was asked to promote has to say master. It takes 0.3."""
        return min(0.5 * self.handover_timeout, max(2.5, 0.5 * self.down_after / 1000))

    @property
    def tls_files(self) -> Tls | None:
        """The files that the keywords name; None without TLS."""
        return Tls(self.tls_ca, self.tls_cert, self.tls_key) if self.tls else None


KEYWORDS = keyword.keywords_of(Config)


def parse(keywords: Mapping[str, str]) -> Config:
    """Convert keywords as strings to Config. ConfigError names the service, the keyword and the value."""
    config = read(Config, keywords)
    group = config.group or config.path.rsplit("/", 1)[-1]
    who = f"service {config.path}"
    if not GROUP.match(group):
        raise ConfigError(f"{who}: a Sentinel group cannot have its name; set group")
    if config.port == config.sentinel_port:
        raise ConfigError(f"{who}: port={config.port} is also sentinel_port; give one of them another")
    for user, file in (("username", "password_file"), ("sentinel_username", "sentinel_password_file")):
        if getattr(config, user) and not getattr(config, file):
            raise ConfigError(f"{who}: {user}={getattr(config, user)} without {file}; name the file with its password")
    if config.image and not config.launch:
        raise ConfigError(f"{who}: image={config.image} needs launch=true; with launch=false, name the image in the containers' resources")
    user = own_images.choose_user(config.path, config.uid) if config.image else config.user
    return replace(config, user=user, group=group, directory=config.directory or f"/var/lib/osvc_ha/redis/{group}")
