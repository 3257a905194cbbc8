"""The names of the files by which a database is recognised. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

SQLITE = "SQLite"
SQLITE_WAL = "SQLite with a write-ahead log"
# Product -> patterns, each of which matches a name in one and the same directory.
SERVERS = {
    "PostgreSQL": "PG_VERSION",
    "MySQL or MariaDB": r"ibdata1|aria_log_control|mysql\.ibd|ib_logfile0",
    "MongoDB": r"WiredTiger(\.wt|\.turtle)?",
    "SQL Server": r"master\.mdf|mastlog\.ldf|.+_log\.ldf",
    "Oracle": r"control01\.ctl|system01\.dbf",
    "Firebird": r".+\.fdb",
    "Redis": r"appendonly\.aof(\.manifest)?",
    "ClickHouse": "metadata store format_schemas|preprocessed_configs|uuid",
    "Cassandra or ScyllaDB": r"CommitLog-\d+-\d+\.log|.+-big-Data\.db",
    "CockroachDB": "COCKROACHDB_VERSION|STORAGE_MIN_VERSION",
    "CouchDB": r".+\.couch",
    "Neo4j": r"neostore(\..+)?",
    "ArangoDB": "engine-rocksdb",
    "InfluxDB": r"influxd\.bolt|\d+-\d+\.tsm",
    "Prometheus": "chunks_head wal",
    "VictoriaMetrics": r"flock\.lock indexdb",
    "Elasticsearch or OpenSearch": r"node\.lock _state|indices",
    "Meilisearch": r"data\.ms|instance-uid",
    "Qdrant": r"raft_state(\.json)?",
    "etcd": r"[0-9a-f]{16}-[0-9a-f]{16}\.wal",
    "Kafka": "recovery-point-offset-checkpoint|__cluster_metadata-0",
    "RabbitMQ": r"schema\.DAT|msg_stores",
    "MinIO": r"\.minio\.sys",
}
# Many applications keep only a queue or a search index in one of these, which they can rebuild.
EMBEDDED = {
    "LevelDB or RocksDB": r"CURRENT MANIFEST-\d+",
    "LMDB": r"data\.mdb",
    "Badger": r"MANIFEST \d+\.vlog",
    "Lucene": r"segments_[0-9a-z]+ write\.lock|.+\.si",
    "H2": r".+\.mv\.db",
    "DuckDB": r".+\.duckdb",
    "Bolt": r".+\.bolt(db)?",
}
_SIGNS = {
    product: [re.compile(f"/(?:{sign})/") for sign in signs.replace(".+", "[^/]+").split()]
    for product, signs in {**SERVERS, **EMBEDDED}.items()
}


class Database(NamedTuple):
    """Describes a database that was found. path: its directory, or the file of SQLite."""

    product: str
    path: str

    @property
    def is_server(self) -> bool:
        """A server of its own writes these files."""
        return self.product in SERVERS

    @property
    def warning(self) -> str:
        """What copies would do to it. A container has chosen the path, which may have control characters."""
        return f"{ascii(self.path)[1:-1]} has files of {self.product}, which copies may leave damaged after a power cut"


def recognise_database(directory: str, names: Sequence[str]) -> Database | None:
    """Return the database that a directory with these names belongs to."""
    listing = f"/{'/'.join(names)}/"
    return next((Database(product, directory) for product, signs in _SIGNS.items() if all(sign.search(listing) for sign in signs)), None)
