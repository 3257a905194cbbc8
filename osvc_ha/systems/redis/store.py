"""Redis and Valkey as a store. Pure."""

import re

from osvc_ha.planner.store_kind import Clients, Grants, Group, Signs, StoreKind

STORE = StoreKind(
    name="redis",
    title="Redis",
    system="redis",
    checks=("redis",),
    clients=Clients("redis", 6379, b"PING\r\n", "username", database="0", with_tls=("rediss", "")),
    grants=Grants(
        re.compile(r"@?\w[\w.-]*(\|[\w-]+)?", re.ASCII),
        "a command or a category, such as flushall, config|get or @admin",
        options=("password",),
        numbered=True,
    ),
    group=Group("redis", ("osvc.l4.port", "port", "sentinel_port"), election=(3, 7), settings="redis."),
    signs=Signs(
        products=("redis", "valkey", "redis-stack-server", "valkey-bundle"),
        programs=("redis-server", "valkey-server"),
        server=re.compile(r"\b(?:redis|valkey)-server\b|\A/\S+\.conf\b"),
        client=re.compile(r"\b(?:redis|valkey)-(?:cli|benchmark|sentinel)\b|--sentinel\b"),
        folders=("/bitnami/redis", "/bitnami/valkey", "/var/lib/redis", "/var/lib/valkey"),
        common_folders=("/data",),
        files="",
        users=(),
        passwords=("REDIS_PASSWORD", "VALKEY_PASSWORD"),
        hosts=("REDIS_HOST", "VALKEY_HOST"),
        unfit=re.compile(
            r"(?m)(?:--|^ *)(?:port +(?!6379\b)\d|tls-port +[1-9]|replicaof |slaveof |cluster-enabled +yes|sentinel\b)"
            r"|^(?:REDIS|VALKEY)_(?:PORT_NUMBER=(?!6379$)|REPLICATION_MODE=.)"
        ),
    ),
)
