"""What a PostgreSQL in a container runs with, and how a member gets the same. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_address, ip_network
from typing import Any

from osvc_ha.planner.errors import ConfigError

from .parameters import LEAST, Document
from .rendering import NODES

# One row. pg_settings hides a value of the command that a role overrules, and has no parameter of a library that is not loaded.
QUESTION = """
SET search_path = pg_catalog;
SELECT json_build_object(
  'standby', pg_is_in_recovery(),
  'size', (SELECT sum(pg_database_size(oid)) FROM pg_database) + (SELECT sum(size) FROM pg_ls_waldir()),
  'command', pg_read_file('postmaster.opts'),
  'running', (SELECT json_object_agg(name, current_setting(name)) FROM pg_settings),
  'filed', (SELECT coalesce(json_object_agg(lower(name), setting ORDER BY seqno), '{}') FROM pg_file_settings WHERE name IS NOT NULL),
  'rules', ARRAY(SELECT to_json(rule) FROM pg_hba_file_rules rule),
  'roles', ARRAY(SELECT rolname FROM pg_roles),
  'slots', ARRAY(SELECT slot_name FROM pg_replication_slots),
  'tablespaces', ARRAY(SELECT spcname FROM pg_tablespace WHERE spcname NOT IN ('pg_default', 'pg_global')));
"""
# They lead to the old container's files, address or standbys, or Patroni sets them.
REPLACED = (
    *("config_file", "data_directory", "external_pid_file", "hba_file", "ident_file", "stats_temp_directory", "unix_socket_directories"),
    *("cluster_name", "hot_standby", "listen_addresses", "port", "synchronous_standby_names", "wal_log_hints"),
)
# Patroni takes these from etcd alone -> its default. A lower number would leave too little for the replicas.
LIMITS = {"max_connections": 100, "max_locks_per_transaction": 64, "max_prepared_transactions": 0, "max_worker_processes": 8}
AT_LEAST = {"max_replication_slots": 10, "max_wal_senders": 10}
SWITCHES = {"password_encryption": "md5", "track_commit_timestamp": "on", "wal_level": "logical"}
# The server's short options -> their parameters.
WITH_VALUE = {"B": "shared_buffers", "N": "max_connections", "S": "work_mem", "D": "data_directory", "h": "listen_addresses", "p": "port"}
WITH_VALUE |= {"k": "unix_socket_directories"}
WITHOUT_VALUE = {"F": ("fsync", "off"), "i": ("listen_addresses", "*"), "l": ("ssl", "on")}
PLAIN = re.compile(r"[\w+.=-]+\Z", re.ASCII)
# The methods that depend on nothing of the old container. The firewall keeps others from a member that trusts its clients.
METHODS = ("trust", "scram-sha-256", "md5", "password", "reject")
REMOTE_METHODS = ("ldap", "radius")
# Supabase's image makes a new key where it finds none, and that one opens no secret.
KEY_SCRIPTS = ("pgsodium.getkey_script", "vault.getkey_script")
# Bitnami's variables, the strongest first. Its superuser is always postgres, and the role that they name is an ordinary one.
BITNAMI_USERS = ("POSTGRESQL_USERNAME", "POSTGRES_USERNAME", "POSTGRES_USER", "POSTGRESQL_USER")
BITNAMI_PASSWORDS = ("POSTGRESQL_PASSWORD", "POSTGRES_PASSWORD")
BITNAMI_SUPERUSER_PASSWORDS = ("POSTGRESQL_POSTGRES_PASSWORD", "POSTGRES_POSTGRES_PASSWORD")


def list_obstacles(found: Mapping[str, Any], roles: Sequence[str]) -> Iterator[str]:
    """Yield why the server cannot be adopted. found: the answer to QUESTION. roles: ours."""
    running = found["running"]
    if found["standby"]:
        yield "it is a standby; import the project of its primary"
    if running["port"] != "5432":
        yield f"it listens on port {running['port']}; use 5432"
    if found["tablespaces"]:
        yield f"it has the tablespaces {', '.join(found['tablespaces'])}; move their tables to pg_default, and drop them"
    if found["slots"]:
        yield f"it has the replication slots {', '.join(found['slots'])}, which a failover would lose; drop them"
    if running["archive_mode"] != "off":
        yield "it archives WAL, and a member lacks the mounts for that; set archive_mode=off, and set up backups after the import"
    if running.get("cron.use_background_workers") == "off":
        yield "the jobs of pg_cron connect to localhost, where a member does not listen; set cron.use_background_workers=on"
    for name in ("ssl_cert_file", "ssl_key_file", "ssl_ca_file") if running["ssl"] == "on" else ():
        if running[name].startswith(("/", "..")):
            yield f"{name} is outside of its data; put the file into the data directory, and name it without a path"
    for name in (name for name in KEY_SCRIPTS if name in running):
        yield f"it reads an encryption key by {name}, and the members would lack that key; remove that extension"
    yield from (f"it has a role {role}, and osvc_ha needs that name; rename the role" for role in roles if role in found["roles"])


def parse_command(text: str) -> dict[str, str]:
    """Return the parameters in postmaster.opts, which has each argument in double quotes. ConfigError for another option."""
    found: dict[str, str] = {}
    words = iter(text.strip().partition(' "')[2].removesuffix('"').split('" "'))
    for word in filter(None, words):
        letter = word[1:2]
        if letter in WITHOUT_VALUE:
            found.update([WITHOUT_VALUE[letter]])
        elif letter in WITH_VALUE:
            found[WITH_VALUE[letter]] = word[2:] or next(words, "")
        elif letter in ("c", "-"):
            name, _, value = (word[2:] or next(words, "")).partition("=")
            found[name.lower().replace("-", "_")] = value
        else:
            raise ConfigError(f"its command has the option {word[:2]}; write that as -c NAME=VALUE")
    return found


def write_settings(found: Mapping[str, Any], networks: Sequence[str]) -> Document:
    """Return the file of the keyword `settings`. networks: the old container's. ConfigError for a rule that cannot be kept."""
    running = found["running"]
    own = (*REPLACED, *LIMITS, *AT_LEAST, *SWITCHES)
    parameters: Document = {name: value for name, value in parse_command(found["command"]).items() if name not in own}
    parameters |= {name: max(int(running[name]), int(LEAST[name])) for name, usual in LIMITS.items() if int(running[name]) != usual}
    parameters |= {name: int(running[name]) for name, least in AT_LEAST.items() if int(running[name]) > least}
    parameters |= {name: value for name, value in SWITCHES.items() if running[name] == value}
    rules = [line for rule in found["rules"] for line in _translate_rule(rule, networks)]
    # Without a rule that lets somebody in, every role with a password would be let in from the nodes.
    closed = [] if any(line.startswith("host") and not line.endswith("reject") for line in rules) else ["host all all all reject"]
    return {"postgresql": {"parameters": parameters}, "bootstrap": {"pg_hba": [*rules, *closed]}}


def _translate_rule(rule: Mapping[str, Any], networks: Sequence[str]) -> list[str]:
    """The project's containers now come from the nodes' addresses. The container's own loopback is gone."""
    where = f"line {rule['line_number']} of its pg_hba.conf"
    if rule["error"]:
        raise ConfigError(f"{where} has a mistake ({rule['error']}); correct it")
    options = [_quote(option) for option in rule["options"] or ()]
    who = [",".join(map(_quote, rule[part])) for part in ("database", "user_name")]
    if rule["type"] == "local":
        # Another method names the accounts of the old container.
        return [" ".join(("local", *who, rule["auth_method"]))] if rule["auth_method"] in METHODS else []
    if not _covers_callers(rule, networks, where):
        return []
    if rule["auth_method"] not in (*METHODS, *REMOTE_METHODS):
        raise ConfigError(
            f"{where} has the method {rule['auth_method']}, which needs the old container's files or its callers' addresses; use passwords"
        )
    return [" ".join((rule["type"], *who, NODES, rule["auth_method"], *options))]


def _covers_callers(rule: Mapping[str, Any], networks: Sequence[str], where: str) -> bool:
    if rule["address"] in ("all", "samenet", "samehost", "localhost"):
        return rule["address"] in ("all", "samenet")
    # A host name has no netmask.
    if rule["netmask"]:
        allowed = ip_network((rule["address"], bin(int(ip_address(rule["netmask"]))).count("1")), strict=False)
        touched = [network for network in map(ip_network, networks) if network.version == allowed.version and network.overlaps(allowed)]
        if all(network.prefixlen >= allowed.prefixlen for network in touched):
            return bool(touched)
    raise ConfigError(f"{where} tells containers apart by {rule['address']}, and all will come from the nodes; write `all` there")


def _quote(word: str) -> str:
    return word if PLAIN.match(word) else '"{}"'.format(word.replace('"', '""'))
