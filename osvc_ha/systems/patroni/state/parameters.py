"""PostgreSQL's parameters and rules: where each has to stand, and how a server reports it. Pure."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from osvc_ha.planner.secrecy import in_document
from osvc_ha.planner.values import at

# PostgreSQL's parameters and rules as a server reports them, and whether a written value is the one in force.

# One row. A parameter of a library that is not loaded is only in the files. A value that waits for a restart is no error.
QUESTION = """
WITH files AS (SELECT * FROM pg_file_settings),
  last AS (SELECT DISTINCT ON (lower(name)) * FROM files WHERE name IS NOT NULL ORDER BY lower(name), seqno DESC)
SELECT json_build_array(
  (SELECT json_object_agg(lower(coalesce(s.name, f.name)), json_strip_nulls(json_build_object(
      'value', s.setting, 'shown', current_setting(s.name, true), 'kind', vartype, 'unit', unit, 'least', min_val, 'most', max_val,
      'source', source, 'at_start', context = 'postmaster', 'pending', pending_restart,
      'filed', f.setting, 'valid', f.applied, 'altered', f.sourcefile LIKE '%/postgresql.auto.conf')))
    FROM pg_settings s FULL JOIN last f ON lower(f.name) = lower(s.name)),
  pg_read_file(current_setting('hba_file')),
  ARRAY(SELECT sourcefile || ':' || sourceline || ': ' || coalesce(name || ': ', '') || error FROM files f
      WHERE error IS NOT NULL AND NOT EXISTS (SELECT FROM pg_settings s WHERE lower(s.name) = lower(f.name) AND context = 'postmaster')
    UNION ALL SELECT 'pg_hba.conf:' || line_number || ': ' || error FROM pg_hba_file_rules WHERE error IS NOT NULL LIMIT 3));
"""
UNITS = {"": 1, "B": 1, "kB": 1 << 10, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40}
UNITS |= {"us": 1, "ms": 1000, "s": 10**6, "min": 60 * 10**6, "h": 3600 * 10**6, "d": 86400 * 10**6}
SPELLINGS = {**dict.fromkeys(("true", "yes", "1"), "on"), **dict.fromkeys(("false", "no", "0"), "off"), "hot_standby": "replica"}
# Sources of a value that holds for the session which asks, and says nothing of the server.
OF_THE_SESSION = ("client", "session", "user", "database", "database user", "global")


class Parameter(NamedTuple):
    """A row of pg_settings. value: in its unit. shown: as SHOW has it. at_start: a change needs a restart. pending: it waits for one.

    filed: the last value in the configuration files. valid: that one is in force after a reload. altered: ALTER SYSTEM has written it.
    """

    value: str = ""
    shown: str = ""
    kind: str = ""
    unit: str = ""
    least: str = ""
    most: str = ""
    source: str = ""
    at_start: bool = False
    pending: bool = False
    filed: str | None = None
    valid: bool = False
    altered: bool = False

    @property
    def is_number(self) -> bool:
        """Is it an integer or a real?"""
        return self.kind in ("integer", "real")

    def number(self, text: str) -> float:
        """Return a value such as 9MB in this parameter's unit; NaN for what is no number."""
        found = re.fullmatch(r"\s*(?:(0[0-7]+)|([-+]?(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d\d?)?))\s*([a-zA-Z]*)\s*", text[:99])
        if not found or found[3] not in UNITS or (found[3] and not self.unit):
            return math.nan
        base = self.unit.lstrip("0123456789")
        scale = UNITS[found[3]] / (UNITS.get(base, 1) * int(self.unit.removesuffix(base) or 1)) if found[3] else 1
        amount = (int(found[1], 8) if found[1] and self.kind == "integer" else float(found[1] or found[2])) * scale
        return round(amount) if self.kind == "integer" else amount

    def equal(self, first: str, other: str | None) -> bool:
        """Are these two spellings of one value? pg_settings has six digits of a real."""
        if other is None or first == other:
            return first == other
        if self.is_number:
            return math.isclose(self.number(first), self.number(other), rel_tol=1e-5 if self.kind == "real" else 0)
        return self.kind != "string" and spelled(first) == spelled(other)

    def holds(self, text: str) -> bool:
        """Is this value in force? The server respells texts, and works out some numbers that are 0 or -1. Then its files tell."""
        if self.kind and self.source not in OF_THE_SESSION and self.equal(text, self.value):
            return True
        exact = (self.kind == "bool" or (self.is_number and self.number(text) > 0)) and self.source not in OF_THE_SESSION
        return not exact and self.valid and self.equal(text, self.filed) and not self.pending


class InForce(NamedTuple):
    """What a server runs with. parameters: by their names in lower case. rules: the lines of pg_hba.conf. errors: in its files."""

    parameters: Mapping[str, Parameter] = {}
    rules: tuple[str, ...] = ()
    errors: tuple[str, ...] = ()


def spelled(value: object) -> str:
    """Return one spelling for a switch or a choice."""
    return SPELLINGS.get(str(value).lower(), str(value).lower())


def rules_in(text: str) -> tuple[str, ...]:
    """Return the lines of a pg_hba.conf that count."""
    return tuple(" ".join(line.split()) for line in text.splitlines() if line.strip() and not line.lstrip().startswith("#"))


def in_force_of(row: str) -> InForce:
    """Read the settings from the answer to QUESTION; empty when that has failed."""
    try:
        parameters, rules, errors = json.loads(row)
        return InForce({name: Parameter(**fields) for name, fields in parameters.items()}, rules_in(rules), tuple(errors))
    except ValueError, TypeError, AttributeError:
        return InForce()


# Where each part of the keyword `settings` has to go to take effect.
#
# Patroni has two configurations, and ignores without a word what stands in the wrong one. It takes some parameters from etcd alone.
# For everything else patroni.yml wins. And it shows the configuration in etcd to unauthenticated clients, so no secret may go there.

Document = dict[str, Any]
# Numbers that Patroni takes from etcd alone -> the least that it takes. It replaces a smaller one by its default.
LEAST = {
    "max_connections": "25",
    "max_locks_per_transaction": "32",
    "max_prepared_transactions": "0",
    "max_replication_slots": "4",
    "max_wal_senders": "3",
    "max_worker_processes": "2",
    "wal_keep_segments": "1",
    "wal_keep_size": "16",
}
IN_ETCD = (*LEAST, "track_commit_timestamp", "wal_level", "wal_log_hints")
# Patroni ignores these in etcd, and they would take effect in patroni.yml.
IGNORED = ("authentication", "pgpass")
RULES = ("bootstrap.dcs.postgresql.pg_hba", "bootstrap.pg_hba")
MAPS = "bootstrap.dcs.postgresql.pg_ident"


class Placed(NamedTuple):
    """Holds the settings, sorted by where they belong.

    dcs: for etcd. own: for the section `postgresql` of patroni.yml. rules, maps: lines for pg_hba.conf and pg_ident.conf.
    """

    dcs: Document
    own: Document
    rules: list[str]
    maps: list[str]


def place(settings: Mapping[str, Any], launch: bool) -> Placed:
    """Sort the settings by where they belong. launch: there is a patroni.yml of ours. Without one, settings can only go to etcd."""
    written = at(settings, "postgresql.parameters") or {}
    moved = {name: value for name, value in written.items() if (name.lower() in IN_ETCD if launch else not is_private(name, value))}
    slots = {"use_slots": settings["postgresql"]["use_slots"]} if "use_slots" in settings.get("postgresql", {}) else {}
    dcs = merged({"postgresql": {"parameters": moved, **slots}}, at(settings, "bootstrap.dcs") or {})
    if not launch:
        return Placed(dcs, {}, [], [])
    section = {key: value for key, value in dcs["postgresql"].items() if key not in (*IGNORED, "pg_hba", "pg_ident")}
    parameters = section.pop("parameters")
    # A recovery_conf in patroni.yml would replace that of etcd as a whole.
    own = {key: section.pop(key) for key in list(section) if key == "recovery_conf" or is_private(key, section[key])}
    private = {name: value for name, value in parameters.items() if is_private(name, value)}
    section["parameters"] = {name: value for name, value in parameters.items() if name not in private}
    rules = [rule for path in RULES for rule in at(settings, path) or ()]
    return Placed({**dcs, "postgresql": section}, {**own, "parameters": private}, rules, at(settings, MAPS) or [])


def is_private(key: str, value: object) -> bool:
    """Every command counts, because no pattern finds every secret in a command line."""
    if isinstance(value, dict) and any(is_private(*pair) for pair in value.items()):
        return True
    return key.lower().endswith(("command", "conninfo")) or any(in_document(value, key))


def merged(below: Mapping[str, Any], above: Mapping[str, Any]) -> Document:
    """Sections are merged; values and lists are replaced."""
    found = dict(below)
    for key, value in above.items():
        found[key] = merged(found[key], value) if isinstance(value, dict) and isinstance(found.get(key), dict) else value
    return found
