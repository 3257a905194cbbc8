"""What a mongod in a container runs with, and how a member gets the same. Pure. Its options are those of getCmdLineOpts."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from osvc_ha.planner.values import at

DATA = "/data/db"
# Section -> the only keys that hold in a member.
KEPT = {"net": ("maxIncomingConnections", "compression"), "security": ("javascriptEnabled",), "replication": ("oplogSizeMB",)}
# Section -> the keys that do not. Of any other section, nothing holds.
REPLACED = {"storage": ("dbPath", "journal"), "setParameter": (), "operationProfiling": ()}


def list_obstacles(options: Mapping[str, Any], hello: Mapping[str, Any]) -> Iterator[str]:
    """Yield why the server cannot be adopted."""
    if "sharding" in options:
        yield "it is part of a sharded cluster"
    if sum(len(hello.get(kind, ())) for kind in ("hosts", "passives", "arbiters")) > 1:
        yield "its replica set has other members; remove them from the set"
    if any(at(options, f"net.{word}.mode") not in (None, "disabled") for word in ("tls", "ssl")):
        yield "its clients may use TLS, which a member would not offer them; remove its TLS options"
    if at(options, "security.enableEncryption") or at(options, "storage.engine") not in (None, "wiredTiger"):
        yield "its data is encrypted, or is not WiredTiger's"


def write_settings(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the file of the keyword `settings`. The members need a keyfile, which alone would make every client log in."""
    found = {name: {key: options[name][key] for key in keys if key in options.get(name, ())} for name, keys in KEPT.items()}
    found |= {name: {key: value for key, value in options.get(name, {}).items() if key not in keys} for name, keys in REPLACED.items()}
    security = options.get("security", {})
    if security.get("transitionToAuth") or not (security.get("authorization") == "enabled" or "keyFile" in security):
        found["security"]["transitionToAuth"] = True
    return {name: section for name, section in found.items() if section}


def read_set_name(options: Mapping[str, Any]) -> str:
    """Return the replica set that the server's clients may name; "" for a single server."""
    return str(at(options, "replication.replSetName") or at(options, "replication.replSet") or "").partition("/")[0]
