"""PostgreSQL as a store. The system postgres runs the same server on one node, so its check is here too. Pure."""

import re

from osvc_ha.cluster.checks import POSTGRES_GREETING
from osvc_ha.cluster.rights import ATTRIBUTES
from osvc_ha.planner.store_kind import Clients, Grants, Group, Signs, StoreKind

STORE = StoreKind(
    name="postgres",
    title="PostgreSQL",
    system="patroni",
    checks=("patroni", "postgres"),
    clients=Clients("postgresql", 5432, POSTGRES_GREETING, "role", admin="postgres", database="postgres", negotiates_tls=True),
    grants=Grants(
        re.compile("|".join((*ATTRIBUTES, "pg_[a-z_]{1,60}"))),
        f"{', '.join(ATTRIBUTES)}, or a role such as pg_monitor",
        options=("extensions",),
    ),
    group=Group(
        "postgres-patroni",
        ("osvc.l4.port", "port", "rest_port"),
        election=(7, 22),
        needs=("etcd",),
        waits_by_default=True,
        agrees_on_image=True,
    ),
    signs=Signs(
        products=("postgres", "pgvector", "postgis"),
        programs=(),
        server=re.compile(r"\A(?:.*(?:\bexec|entrypoint\S*) )?(?:\S*/)?postgres(?:\s|\Z)", re.DOTALL),
        client=re.compile(r"\b(?:pg_dump|pg_dumpall|pg_restore|pg_basebackup|pg_isready|psql)\b"),
        folders=("/var/lib/postgresql",),
        data_variable="PGDATA",
        files="PostgreSQL",
        users=("POSTGRES_USER",),
        passwords=("POSTGRES_PASSWORD",),
        user="postgres",
        hosts=("POSTGRES_HOST", "PGHOST"),
        unfit=re.compile(r"(?m)^(?:(?:PGPORT|POSTGRES(?:QL)?_PORT_NUMBER)=(?!5432$)|POSTGRES(?:QL)?_REPLICATION_MODE=.|REPMGR_NODE_NAME=)"),
        variables=("TZ", "LANG", "LC_*", "POSTGIS_*"),
        # Patroni's.
        overhead=64 << 20,
        vendor_products=("postgresql", "timescaledb-ha"),
        vendor_folders=("/bitnami/postgresql", "/home/postgres/pgdata"),
    ),
)
