"""What the login of a binding may do in each kind of store. Pure."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable

from osvc_ha.cluster.stores import MONGODB, POSTGRES, REDIS

# PostgreSQL's attributes of a role, with their columns in pg_roles.
ATTRIBUTES = {
    "createdb": "rolcreatedb",
    "createrole": "rolcreaterole",
    "replication": "rolreplication",
    "bypassrls": "rolbypassrls",
    "superuser": "rolsuper",
}
# The words that ``rights`` takes. None of them needs quoting.
FORMS = {
    REDIS: (re.compile(r"@?\w[\w.-]*(\|[\w-]+)?", re.ASCII), "a command or a category, such as flushall, config|get or @admin"),
    MONGODB: (re.compile(r"\w[\w-]*(@\w[\w-]*)?", re.ASCII), "a role, such as dbAdmin or clusterMonitor@admin"),
    POSTGRES: (re.compile("|".join((*ATTRIBUTES, "pg_[a-z_]{1,60}"))), f"{', '.join(ATTRIBUTES)}, or a role such as pg_monitor"),
}
# Redis calls these dangerous because they tell about the server. Job queues find their workers by CLIENT LIST, and clients check the ROLE.
# A user without a fingerprint lacks them.
REDIS_INSPECTION = ("+client|list", "+role", "+lastsave")
FINGERPRINT = "#" + "0" * 48


def fingerprint_rules(rules: Iterable[str]) -> str:
    """Return an ACL rule that stands for these rules: the hash of a password that nobody can find.

    Each version of Redis lists the same rights in other words, but all list the hashes as they are. So members can be compared.
    """
    return FINGERPRINT + hashlib.sha256(" ".join(rules).encode()).hexdigest()[:16]
