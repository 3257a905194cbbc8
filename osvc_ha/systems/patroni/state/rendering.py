"""patroni.yml, and the dynamic configuration that Patroni keeps in etcd. Pure."""

from __future__ import annotations

import hashlib
import json
import re
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from osvc_ha.planner.round_trips import far_ones
from osvc_ha.planner.types import Verb
from osvc_ha.planner.values import hba_range, joined
from osvc_ha.systems.patroni.config import DATA, ETCD_CA, ETCD_CERT, HOME, TLS_CA, TLS_CERT, YML, Config

from . import Actual, Desired
from .keys import CONFIG, FIRST, RESTORE
from .parameters import Document, Placed, merged, place

MARK = "# Written by osvc_ha. Edits are lost; use the keyword `settings`.\n"
# In a rule of the settings, in place of an address.
NODES = "osvc_ha.nodes"
# In the dynamic configuration: what osvc_ha set last. So a setting that is taken back goes, and those of a person stay.
OURS = "osvc_ha"
# In the data directory, while a restore has read its last WAL file and has not ended yet.
REACHED = "osvc_ha.reached"
# Among replicas with equal data, the highest wins the election. Patroni's default is 1.
PRIORITY = "failover_priority"
NEAR_PRIORITY = 2


def files(actual: Actual, desired: Desired) -> dict[str, str]:
    """Map each name to text. JSON is YAML, too, and no password can break out of it."""
    text = json.dumps(_member(actual, desired), indent=2, ensure_ascii=False)
    return {name: f"{MARK}{body}\n" for name, body in {**actual.given.copies, YML: text}.items()}


def _member(actual: Actual, desired: Desired) -> Document:
    config = desired.config
    given = actual.given
    stored = actual.stored
    rest = joined(desired.addresses[desired.local], config.rest_port)
    # It may cross the network in plain text, so it must not be the superuser's.
    password = hashlib.pbkdf2_hmac("sha256", given.password.encode(), config.scope.encode(), 4096).hex()
    tls = {key: str(config.file(name)) for key, name in (("cacert", ETCD_CA), ("cert", ETCD_CERT)) if name in given.copies}
    login = given.derive_etcd_login(config)
    ours = {
        "scope": config.scope,
        "name": desired.local,
        "restapi": {"listen": rest, "connect_address": rest, "authentication": {"username": "patroni", "password": password}},
        "etcd3": {**_etcd_members(actual, desired), "protocol": "https" if config.etcd_ca else "http", **tls, **login},
        "watchdog": {"mode": "off"},
        **({"tags": {PRIORITY: NEAR_PRIORITY}} if _is_preferred(actual, desired) else {}),
        "postgresql": {},
        "bootstrap": {"initdb": [{"encoding": "UTF8"}, {"locale": config.locale}, "data-checksums"], **_restore(actual, config)},
    }
    found = {**merged(merged(ours, _tls(config)), given.settings), "postgresql": postgresql(actual, desired)}
    found["bootstrap"] = {**found["bootstrap"], "dcs": dynamic(actual, desired)}
    # Without this section Patroni never makes a new database, whatever becomes of etcd.
    if stored.is_begun or stored.raw.get(FIRST) != desired.local:
        del found["bootstrap"]
    return found


def _is_preferred(actual: Actual, desired: Desired) -> bool:
    """Is this member near to a majority, while another member is far?

    Only a follower that hears all members decides. A status check has one measurement, so it keeps what the file says.
    """
    if {PRIORITY, "nofailover"} & set(actual.given.settings.get("tags") or ()):
        return False
    others = set(desired.scope) - {desired.local}
    if desired.verb is not Verb.FOLLOW or not others <= actual.answers.keys():
        return re.search(rf'"{PRIORITY}": {NEAR_PRIORITY}\b', actual.files.get(YML, "")) is not None
    return 0 < 2 * len(far_ones(others, actual.round_trips)) < len(desired.scope)


def _tls(config: Config) -> Document:
    if not config.tls:
        return {}
    ca = str(config.file(TLS_CA))
    own = str(config.file(TLS_CERT))
    return {
        "restapi": {"certfile": own},
        "ctl": {"cacert": ca},
        "postgresql": {
            "parameters": {"ssl": "on", "ssl_cert_file": own, "ssl_key_file": own},
            "authentication": {role: {"sslmode": "verify-full", "sslrootcert": ca} for role in ("superuser", "replication")},
        },
    }


def _etcd_members(actual: Actual, desired: Desired) -> Document:
    """Patroni picks a member at random, and a far one adds round trips to each step of an election. With use_proxies it keeps the order.

    It then learns of new members only at its next start, so the list must already survive a lost member.
    """
    # A running Patroni would ignore the change, so its file stays without use_proxies until its next start.
    unchanged = actual.pid and '"use_proxies"' not in actual.files.get(YML, "")
    if unchanged or desired.local not in desired.etcd or len(desired.etcd) < 3:
        return {"hosts": list(desired.etcd.values())}
    return {"hosts": [desired.etcd[node] for node in sorted(desired.etcd, key=lambda node: node != desired.local)], "use_proxies": True}


def postgresql(actual: Actual, desired: Desired) -> Document:
    """Return that section of patroni.yml. What comes from `bootstrap.dcs` wins over our defaults, and yields to the keywords."""
    given = actual.given
    placed = place(given.settings, True)
    ours = _tls(desired.config).get("postgresql", {})
    ours = merged(_postgresql(given.password, placed, desired), ours)
    defaults = (
        (ours, placed.dcs["postgresql"], "basebackup"),
        (ours["parameters"], placed.dcs["postgresql"]["parameters"], "archive_timeout"),
    )
    for section, theirs, key in defaults:
        if key in theirs:
            section.pop(key, None)
    # Ours keep their order, so that the file of a service without such settings stays as it is.
    return merged(merged(merged(ours, placed.own), ours), given.settings.get("postgresql", {}))


def _postgresql(password: str, placed: Placed, desired: Desired) -> Document:
    config = desired.config
    own = joined(desired.addresses[desired.local], desired.config.port)
    found = {
        "listen": own,
        "connect_address": own,
        "data_dir": str(config.file(DATA)),
        "bin_dir": config.programs,
        "pgpass": str(config.file(HOME) / "pgpass"),
        "use_unix_socket": True,
        "authentication": {
            "superuser": {"username": config.role, "password": password},
            "replication": {"username": config.replicator, "password": password},
        },
        "basebackup": {"checkpoint": "fast"},
        "pg_hba": _rules(placed.rules, desired),
        "pg_ident": [f"own {'postgres' if config.image else config.user} {config.role}", *placed.maps],
        "parameters": {"unix_socket_directories": config.socket_dir, "password_encryption": "scram-sha-256"},
    }
    if not config.pgbackrest_config:
        return found
    push, create, get = (shlex.join(pgbackrest(config, word)) for word in ("archive-push", "stanza-create", "archive-get"))
    archiving = {"archive_mode": "on", "archive_timeout": "60s", "archive_command": f"{push} %p || ({create} && {push} %p)"}
    return merged(found, {"parameters": archiving, "recovery_conf": {"restore_command": f'{get} %f "%p"'}})


def _rules(theirs: list[str], desired: Desired) -> list[str]:
    """Clients of the listeners come from the address of any node. theirs: from the settings; they cannot lock the members out."""
    config = desired.config
    nodes = ["samehost", *map(hba_range, desired.addresses.values())]

    def allow(database: str, role: str, places: Iterable[str]) -> list[str]:
        return [f"{'hostssl' if config.tls else 'host'} {database} {role} {who} scram-sha-256" for who in places]

    own = f"local all {config.role} peer map=own"
    replicas = allow("replication", config.replicator, nodes)
    clients = allow("all", "all", map(hba_range, config.clients))
    if not theirs:
        return [own, "local all all peer", *replicas, *allow("all", "all", nodes), *clients]
    plain = ["hostnossl all,replication all all reject"] if config.tls else []
    # Rules that let somebody in from the network are a whole list, as in Patroni. Others only make exceptions.
    whole = any(words[0].startswith("host") and "reject" not in words for rule in theirs if (words := rule.partition("#")[0].split()))
    rest = ["local all all peer", *(() if whole else allow("all", "all", nodes)), *clients]
    spelled = [rule.replace(NODES, node) for rule in theirs for node in (nodes if NODES in rule.split() else [NODES])]
    return [own, *replicas, *allow("all", config.role, nodes), *plain, *spelled, *rest]


def pgbackrest(config: Config, command: str) -> tuple[str, ...]:
    """Return a command line. pgBackRest refuses options that a command has no use for."""
    found = ["pgbackrest", f"--config={config.pgbackrest_config}", f"--stanza={config.stanza}"]
    if command not in ("info", "repo-ls", "repo-get"):
        found.append(f"--pg1-path={config.file(DATA)}")
    if command in ("stanza-create", "backup"):
        found += [f"--pg1-port={config.port}", f"--pg1-socket-path={config.socket_dir}", f"--pg1-user={config.role}"]
    return (*found, command)


def pgbackrest_variables(config: Config) -> dict[str, str]:
    """Return the variables of pgBackRest. Its usual folders belong to the account postgres, and a container does not see them."""
    return {f"PGBACKREST_{kind}_PATH": str(config.file(HOME)) for kind in ("LOCK", "LOG", "SPOOL")} if config.image else {}


def _restore(actual: Actual, config: Config) -> Document:
    time = actual.stored.raw.get(RESTORE)
    if time is None:
        return {}
    target: tuple[str, ...] = ("--type=time", f"--target={time}", "--target-action=promote") if time else ()
    source = actual.stored.source
    if source:
        config = replace(config, stanza=source.stanza)
        target += (f"--set={source.label}", f"--repo={source.repository}", f"--target-timeline={source.timeline}")
        target += () if time else _up_to(source.last, config)
    command = shlex.join((*pgbackrest(config, "restore"), *target))
    return {"method": "pgbackrest", "pgbackrest": {"command": command, "keep_existing_recovery_conf": True, "no_params": True}}


def _up_to(last: str, config: Config) -> tuple[str, ...]:
    """Without a target, PostgreSQL opens after any WAL file that it cannot read. An exit code above 125 makes it end instead."""
    get = f'{shlex.join(pgbackrest(config, "archive-get"))} %f "%p" && {{ test %f != {last} || touch {REACHED}; }}'
    early = f"FATAL: the restore has ended before WAL file {last}, so commits are missing. Check the repository, and start again"
    end = f'rm {REACHED} 2>/dev/null || {{ echo "{early}"; exit 126; }}'
    return f"--recovery-option=restore_command={get}", f"--recovery-option=recovery_end_command={end}"


def dynamic(actual: Actual, desired: Desired) -> Document:
    """Return the configuration that etcd should hold."""
    config = desired.config
    # Patroni 3 reads `quorum` as off, so every member has to be newer.
    versions = [str(member.get("version", "")).partition(".")[0] for member in actual.stored.members.values()]
    quorum = actual.stored.is_begun and bool(versions) and all(version.isdecimal() and int(version) >= 4 for version in versions)
    # After a leader's restart its commits wait for a replica, which would try again only every 5 s.
    parameters = {"max_slot_wal_keep_size": f"{config.wal_keep_mb}MB", "wal_retrieve_retry_interval": "250ms"}
    # A leader's shutdown waits for this time for a replica that has vanished, and no other member leads meanwhile.
    parameters["wal_sender_timeout"] = "10s"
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
        # Otherwise only WAL positions count. A former leader with a long tail that nobody confirmed would beat the later timeline.
        "check_timeline": True,
        "member_slots_ttl": config.grace,
        "postgresql": {"use_pg_rewind": True, "parameters": parameters},
    }
    # Two members would stop with the loss of one. And a new or restored database serves while its first replica copies it.
    if config.synchronous and len(desired.scope) > 2 and (actual.stored.standbys or actual.stored.is_strict):
        ours["synchronous_mode_strict"] = True
    ours = merged(ours, place(actual.given.settings, config.launch).dcs)
    return {**merged(by_hand(actual), ours), OURS: ours}


def by_hand(actual: Actual) -> Document:
    """Return what others have put into the configuration in etcd."""
    there = actual.stored.document(CONFIG)
    return _without(there, there.get(OURS))


def _without(document: Mapping[str, Any], gone: object) -> Document:
    found = dict(document)
    for key, value in gone.items() if isinstance(gone, dict) else ():
        there = found.pop(key, None)
        if isinstance(there, dict) and (left := _without(there, value)):
            found[key] = left
    return found
