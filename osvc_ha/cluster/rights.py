"""The rights that a binding's login gets, where its store's system has to know them too. Pure."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable

# PostgreSQL's attributes of a role, with their columns in pg_roles.
ATTRIBUTES = {
    "createdb": "rolcreatedb",
    "createrole": "rolcreaterole",
    "replication": "rolreplication",
    "bypassrls": "rolbypassrls",
    "superuser": "rolsuper",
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
