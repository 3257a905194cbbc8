"""MongoDB as a store. Pure."""

import re

from osvc_ha.cluster.checks import MONGO_GREETING
from osvc_ha.planner.store_kind import Clients, Grants, Group, Signs, StoreKind

# A driver would otherwise leave the listener for the members' own names, which a container may not resolve.
DIRECT = "?directConnection=true"

STORE = StoreKind(
    name="mongodb",
    title="MongoDB",
    system="mongo",
    checks=("mongo-primary",),
    clients=Clients(
        "mongodb",
        27017,
        MONGO_GREETING,
        "username",
        database="admin",
        database_keyword="auth_source",
        query=DIRECT,
        with_tls=("mongodb", f"{DIRECT}&tls=true"),
        finds_members=True,
    ),
    grants=Grants(re.compile(r"\w[\w-]*(@\w[\w-]*)?", re.ASCII), "a role, such as dbAdmin or clusterMonitor@admin"),
    group=Group("mongodb", ("osvc.l4.port", "port"), election=(3, 7), settings="mongod."),
    signs=Signs(
        products=("mongo", "mongodb", "mongodb-community-server", "percona-server-mongodb"),
        programs=("mongod",),
        server=re.compile(r"\bmongod(?:\s|\Z)"),
        client=re.compile(r"\bmongo(?:sh|dump|restore|import|export|s)?\s"),
        folders=("/data/db", "/bitnami/mongodb"),
        common_folders=("/data",),
        files="MongoDB",
        users=("MONGO_INITDB_ROOT_USERNAME", "MONGODB_INITDB_ROOT_USERNAME", "MONGODB_ROOT_USER"),
        passwords=("MONGO_INITDB_ROOT_PASSWORD", "MONGODB_INITDB_ROOT_PASSWORD", "MONGODB_ROOT_PASSWORD"),
        user="root",
        hosts=("MONGO_HOST", "MONGODB_HOST"),
        unfit=re.compile(r"(?m)--(?:port[ =]+(?!27017\b)\d|shardsvr|configsvr)|^MONGODB_PORT_NUMBER=(?!27017$)"),
    ),
)
