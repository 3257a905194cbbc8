"""mongod.conf of a node. Pure. It is rendered again before each start of mongod. The set's own configuration is in its data."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping

from osvc_ha.cluster.addresses import is_loopback
from osvc_ha.systems.mongo.config import Config

Tree = Mapping[str, object]
RECONNECTS = {
    # How often a secondary tries again to reach the one that it copied from, before it looks for another. Its pauses double from 1 ms, so
    # that it looks after 0.26 s, when a dead primary has been replaced. With mongod's own default, 1, it looks at once, finds nobody with
    # newer data, and sleeps for a second, for which w:majority waits (bgsync.cpp).
    "oplogFetcherSteadyStateMaxFetcherRestarts": 9,
    # Seconds for which a new member waits for the one that it copies all data from, before it begins anew with another: by default a day.
    "initialSyncTransientErrorRetryPeriodSeconds": 60,
}


def render_mongod(
    config: Config, host: str, ipv6: bool = False, withhold: bool = False, reconnects: bool = True, given: Tree | None = None
) -> str:
    """Return mongod.conf, as YAML. host: the member's own name, without port. It has no secret, only the path of the keyfile.

    ipv6: a name resolves to IPv6 addresses only. withhold: the certificate is for servers only, so mongod shows it to no other member.
    reconnects: with RECONNECTS. given: the file of the keyword `settings`.
    """
    tree: Tree = {
        "replication": {"replSetName": config.replica_set, "oplogSizeMB": config.oplog_mb},
        "net": {
            "port": config.port,
            "bindIp": bind(config, host),
            "ipv6": ipv6 or ":" in bind(config, host),
            "unixDomainSocket": {"pathPrefix": config.home},
            "tls": _tls(config),
        },
        "security": {"keyFile": config.named("keyfile")} if config.keyfile else None,
        "storage": {"dbPath": config.data, "wiredTiger": _cache(config)},
        # reopen: to rotate the log, rename the file, then mongod opens a new one on request. It needs logAppend.
        "systemLog": {"destination": "file", "path": config.log, "logAppend": True, "logRotate": "reopen", "quiet": config.quiet},
        "setParameter": _parameters(config, withhold, reconnects),
        "processManagement": {"pidFilePath": f"{config.home}/mongod.pid"},
    }
    lines = [
        "# Written by osvc_ha before each start of mongod: change the keywords of the resource instead.",
        *_lines(_merge(given or {}, tree), ""),
    ]
    return "\n".join(lines) + "\n"


def _merge(given: Tree, ours: Tree) -> Tree:
    """Ours win, and keep their order."""
    found = dict(ours)
    for key, value in given.items():
        own = found.get(key)
        if own is None:
            found[key] = value
        elif isinstance(own, Mapping) and isinstance(value, Mapping):
            found[key] = _merge(value, own)
    return found


def bind(config: Config, host: str) -> str:
    """Return net.bindIp. Without localhost if the member has a loopback address: test nodes on one machine cannot all use localhost."""
    return config.bind or (host if is_loopback(host) else f"{host},localhost")


def _tls(config: Config) -> object:
    if not config.tls:
        return None
    return {
        "mode": "requireTLS",
        "certificateKeyFile": config.named("tls_cert_key"),
        "CAFile": config.named("tls_ca"),
        # Clients log in with a password. With CAFile alone mongod would also demand a certificate from each.
        "allowConnectionsWithoutCertificates": True,
    }


def _parameters(config: Config, withhold: bool, reconnects: bool) -> object:
    # Even in quiet mode mongod would log each client without a certificate, such as HAProxy's checks.
    quiet = {"suppressNoTLSPeerCertificateWarning": True} if config.tls and config.quiet else {}
    certificate = {"tlsWithholdClientCertificate": True} if config.tls and withhold else {}
    return {**quiet, **certificate, **(RECONNECTS if reconnects else {})} or None


def _cache(config: Config) -> object:
    return {"engineConfig": {"cacheSizeGB": config.cache_mb / 1024}} if config.cache_mb else None


def _lines(tree: Tree, indent: str) -> Iterator[str]:
    for key, value in tree.items():
        if isinstance(value, Mapping):
            yield f"{indent}{key}:"
            yield from _lines(value, f"{indent}  ")
        elif value is not None:
            # JSON is YAML, and quotes what a path may hold.
            yield f"{indent}{key}: {json.dumps(value)}"
