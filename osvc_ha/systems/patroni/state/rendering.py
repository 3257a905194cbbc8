"""patroni.yml, and the dynamic configuration that Patroni keeps in etcd. Pure."""

from __future__ import annotations

import hashlib
import json
import shlex
from collections.abc import Mapping
from typing import Any, Dict, List, Tuple

from osvc_ha.planner.values import hba_range, joined
from osvc_ha.systems.patroni.config import DATA, ETCD_CA, ETCD_CERT, HOME, TLS_CA, TLS_CERT, YML, Config

from . import Actual, Desired
from .keys import CONFIG, FIRST, RESTORE

MARK = "# Written by osvc_ha. Edits are lost; use the keyword `settings`.\n"
REPLICATOR = "replicator"
# In the dynamic configuration: what osvc_ha set last. So a setting that is taken back goes, and those of a person stay.
OURS = "osvc_ha"
Document = Dict[str, Any]


def files(actual: Actual, desired: Desired) -> Dict[str, str]:
    """Name -> text. JSON is YAML, too, and no password can break out of it."""
    text = json.dumps(_member(actual, desired), indent=2, ensure_ascii=False)
    return {name: f"{MARK}{body}\n" for name, body in {**actual.given.copies, YML: text}.items()}


def _member(actual: Actual, desired: Desired) -> Document:
    config, given, stored = desired.config, actual.given, actual.stored
    rest = joined(desired.addresses[desired.local], config.rest_port)
    # It may cross the network in plain text, so it must not be the superuser's.
    password = hashlib.pbkdf2_hmac("sha256", given.password.encode(), config.scope.encode(), 4096).hex()
    tls = {key: str(config.file(name)) for key, name in (("cacert", ETCD_CA), ("cert", ETCD_CERT)) if name in given.copies}
    ours = {
        "scope": config.scope,
        "name": desired.local,
        "restapi": {"listen": rest, "connect_address": rest, "authentication": {"username": "patroni", "password": password}},
        "etcd3": {"hosts": list(desired.etcd.values()), "protocol": "https" if config.etcd_ca else "http", **tls},
        "watchdog": {"mode": "off"},
        "postgresql": _postgresql(given.password, desired),
        "bootstrap": {"initdb": [{"encoding": "UTF8"}, {"locale": config.locale}, "data-checksums"], **_restore(actual, config)},
    }
    found = merged(merged(merged(ours, _tls(config)), given.settings), {"bootstrap": {"dcs": dynamic(actual, desired)}})
    # Without this section Patroni never makes a new database, whatever becomes of etcd.
    if stored.is_begun or stored.raw.get(FIRST) != desired.local:
        del found["bootstrap"]
    return found


def _tls(config: Config) -> Document:
    if not config.tls:
        return {}
    ca, own = str(config.file(TLS_CA)), str(config.file(TLS_CERT))
    return {
        "restapi": {"certfile": own},
        "ctl": {"cacert": ca},
        "postgresql": {
            "parameters": {"ssl": "on", "ssl_cert_file": own, "ssl_key_file": own},
            "authentication": {role: {"sslmode": "verify-full", "sslrootcert": ca} for role in ("superuser", "replication")},
        },
    }


def _postgresql(password: str, desired: Desired) -> Document:
    config, own = desired.config, joined(desired.addresses[desired.local], desired.config.port)
    found = {
        "listen": own,
        "connect_address": own,
        "data_dir": str(config.file(DATA)),
        "bin_dir": config.programs,
        "pgpass": str(config.file(HOME) / "pgpass"),
        "use_unix_socket": True,
        "authentication": {
            "superuser": {"username": config.role, "password": password},
            "replication": {"username": REPLICATOR, "password": password},
        },
        "basebackup": {"checkpoint": "fast"},
        "pg_hba": _rules(desired),
        "pg_ident": [f"own {config.user} {config.role}"],
        "parameters": {"unix_socket_directories": config.socket_dir, "password_encryption": "scram-sha-256"},
    }
    if not config.pgbackrest_config:
        return found
    push, create, get = (shlex.join(pgbackrest(config, word)) for word in ("archive-push", "stanza-create", "archive-get"))
    archiving = {"archive_mode": "on", "archive_timeout": "60s", "archive_command": f"{push} %p || ({create} && {push} %p)"}
    return merged(found, {"parameters": archiving, "recovery_conf": {"restore_command": f'{get} %f "%p"'}})


def _rules(desired: Desired) -> List[str]:
    """Clients of the listeners come from the address of any node."""
    nodes = ["samehost", *map(hba_range, desired.addresses.values())]
    host = "hostssl" if desired.config.tls else "host"
    return [
        f"local all {desired.config.role} peer map=own",
        "local all all peer",
        *(f"{host} replication {REPLICATOR} {who} scram-sha-256" for who in nodes),
        *(f"{host} all all {who} scram-sha-256" for who in (*nodes, *map(hba_range, desired.config.clients))),
    ]


def pgbackrest(config: Config, command: str) -> Tuple[str, ...]:
    """A command line. pgBackRest refuses options that a command has no use for."""
    found = ["pgbackrest", f"--config={config.pgbackrest_config}", f"--stanza={config.scope}"]
    if command != "info":
        found.append(f"--pg1-path={config.file(DATA)}")
    if command in ("stanza-create", "backup"):
        found += [f"--pg1-port={config.port}", f"--pg1-socket-path={config.socket_dir}", f"--pg1-user={config.role}"]
    return (*found, command)


def _restore(actual: Actual, config: Config) -> Document:
    time = actual.stored.raw.get(RESTORE)
    if time is None:
        return {}
    target = ("--type=time", f"--target={time}", "--target-action=promote") if time else ()
    command = shlex.join((*pgbackrest(config, "restore"), *target))
    return {"method": "pgbackrest", "pgbackrest": {"command": command, "keep_existing_recovery_conf": True, "no_params": True}}


def dynamic(actual: Actual, desired: Desired) -> Document:
    """The configuration that etcd should hold."""
    config, there = desired.config, actual.stored.document(CONFIG)
    # Patroni 3 reads `quorum` as off, so every member has to be newer.
    versions = [str(one.get("version", "")).partition(".")[0] for one in actual.stored.members.values()]
    quorum = actual.stored.is_begun and bool(versions) and all(one.isdecimal() and int(one) >= 4 for one in versions)
    # After a leader's restart its commits wait for a replica, which would try again only every 5 s.
    parameters = {"max_slot_wal_keep_size": f"{config.wal_keep_mb}MB", "wal_retrieve_retry_interval": "250ms"}
    if config.synchronous and not (quorum and len(desired.scope) > 2):
        # Commits wait for one certain replica, until the leader gives it up.
        parameters["wal_sender_timeout"] = "5s"
    if config.node_silence:
        # A replica asks its leader after half of this time, so a leader that lives is never silent for so long.
        parameters["wal_receiver_timeout"] = f"{config.node_silence:g}s"
    ours = {
        "ttl": config.ttl,
        "loop_wait": config.loop_wait,
        "retry_timeout": config.retry_timeout,
        "synchronous_mode": "quorum" if config.synchronous and quorum else config.synchronous,
        "failsafe_mode": True,
        "member_slots_ttl": config.grace,
        "postgresql": {"use_pg_rewind": True, "parameters": parameters},
    }
    ours = merged(ours, actual.given.settings.get("bootstrap", {}).get("dcs", {}))
    return {**merged(_without(there, there.get(OURS)), ours), OURS: ours}


def merged(below: Mapping[str, Any], above: Mapping[str, Any]) -> Document:
    """Sections are merged; values and lists are replaced."""
    found = dict(below)
    for key, value in above.items():
        found[key] = merged(found[key], value) if isinstance(value, dict) and isinstance(found.get(key), dict) else value
    return found


def _without(document: Mapping[str, Any], gone: object) -> Document:
    found = dict(document)
    for key, value in gone.items() if isinstance(gone, dict) else ():
        there = found.pop(key, None)
        if isinstance(there, dict) and (left := _without(there, value)):
            found[key] = left
    return found
