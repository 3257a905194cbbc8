"""Finds the variables of a container that hold its login to one store. Pure.

An equal value proves nothing: `postgres` is also a driver and a host, and people use one password for everything. So a variable also has
to belong to an address of that store, as DB_USER belongs to DB_HOST.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Dict, FrozenSet, List, NamedTuple, Optional, Tuple

USER = "user"
PASSWORD = "password"
DATABASE = "database"
ADDRESS = "address"
# The words of a name that say what it holds. The first match counts: REDIS_HOST_PASSWORD is a password.
PARTS = {
    PASSWORD: {"PASSWORD", "PASSWD", "PASS", "PWD", "PW"},
    USER: {"USER"},
    ADDRESS: {"HOST", "HOSTS", "SERVER", "ADDR", "ADDRESS", "URL", "URI", "DSN", "ENDPOINT"},
}
FILLERS = {"NAME", "ROOT", "ADMIN", "SUPER", "INITDB", "JDBC"}.union(*PARTS.values())
# Such as PGUSER and DBNAME.
GLUED = re.compile(r"(USER|HOST|PASSWORD|PASSWD|PASS|PWD|DATABASE)?(NAME)?(?![A-Z])")
# Kind of store -> what the name of a login has somewhere.
TOPICS = {"redis": "REDIS|VALKEY|CACHE|BROKER|QUEUE", "mongodb": "DB|DATABASE|MONGO", "postgres": "DB|DATA|POSTGRES|PG|SQL"}
# Kind of store -> the words that name only that kind, and do not tell two servers apart.
SYNONYMS = {
    "redis": {"REDIS", "VALKEY"},
    "mongodb": {"DB", "DATABASE", "MONGO", "MONGODB"},
    "postgres": {"DB", "DATABASE", "DATASOURCE", "POSTGRES", "POSTGRESQL", "POSTGRESDB", "PG", "PGSQL", "PSQL", "SQL"},
}
HOST = re.compile(r"(?is)(?:.*\b(?:host|server)=|(?:[\w+:]+://)?(?:[^/]*@)?)([\w.-]*)")


class Variable(NamedTuple):
    """Describes a variable. family: the words of its name that do not say which part it holds."""

    name: str
    value: str
    part: str
    family: FrozenSet[str]


def _parse_variable(name: str, value: str) -> Variable:
    words = [word for word in re.findall(r"[A-Z]+|\d+", GLUED.sub(r"_\1_\2_", name.upper())) if word != "FILE"]
    part = next((part for part, signs in PARTS.items() if signs.intersection(words)), "")
    if words[-1:] in (["DB"], ["DATABASE"]) and part in ("", ADDRESS):
        part = DATABASE
        words = words[:-1]
    elif "NAME" in words and not part:
        part = DATABASE
    return Variable(name, value.rstrip("\n"), part, frozenset(words) - FILLERS)


class Logins:
    """Judges a container's variables for one store. old: part -> its value in that store. hosts: the store's names."""

    def __init__(self, values: Mapping[str, str], kind: str, old: Mapping[str, str], hosts: Collection[str]) -> None:
        variables = (_parse_variable(name, value) for name, value in values.items() if value)
        self._variables = [variable for variable in variables if re.search(TOPICS[kind], " ".join(variable.family))]
        self._synonyms = SYNONYMS[kind]
        self._old = old
        self._hosts = {host.lower() for host in hosts}

    def find(self, has_rival: bool, has_url: bool) -> Tuple[Dict[str, str], List[str]]:
        """Return name -> part for the store's login, and the names that may or may not belong to it.

        has_rival: the container calls another store of this kind. has_url: a URL of the store has the login already.
        """
        equal = [one for one in self._variables if one.value == self._old.get(one.part) and not self._has_other_login(one)]
        found = [one for one in equal if self._leads_to_store(one)]
        unaddressed = [one for one in equal if self._leads_to_store(one) is None]
        if not has_rival:
            # The host may be built into the image. Then a plain name such as DB_USER counts, or else the only login that there is.
            named = [one for one in unaddressed if one.family & self._synonyms]
            found += (one for one in named if not self._qualify(one))
            qualifiers = {self._qualify(one) for one in named if one.part == PASSWORD}
            if len(qualifiers) == 1 and not has_url and not any(one.part == PASSWORD for one in found):
                found += (one for one in named if self._qualify(one) in qualifiers)
        return {one.name: one.part for one in found}, [one.name for one in unaddressed if one not in found and one.part == PASSWORD]

    def _qualify(self, variable: Variable) -> FrozenSet[str]:
        """Return what tells its server from others: LEGACY for LEGACY_DB_USER."""
        return variable.family - self._synonyms

    def _has_other_login(self, variable: Variable) -> bool:
        """Does its family have another user or another password than the store?"""
        for part in filter(self._old.get, (USER, PASSWORD)):
            values = {one.value for one in self._variables if (one.family, one.part) == (variable.family, part)}
            if values and self._old[part] not in values:
                return True
        return False

    def _leads_to_store(self, variable: Variable) -> Optional[bool]:
        """Does the nearest address name the store? None without an address."""
        addresses = [one for one in self._variables if one.part == ADDRESS]
        if own := [one for one in addresses if one.family == variable.family]:
            return any(map(self._names_store, own))
        related = [one for one in addresses if self._qualify(one) == self._qualify(variable)]
        return all(map(self._names_store, related)) if related else None

    def _names_store(self, address: Variable) -> bool:
        return bool((match := HOST.match(address.value)) and match[1].lower() in self._hosts)
