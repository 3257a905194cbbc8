"""Replaces the container of a store by a replicated service. Pure.

A binding has a login of its own, so each caller's old login becomes placeholders. Where that login is not found, the container stays.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Dict, NamedTuple, Tuple
from urllib.parse import unquote

from osvc_ha.cluster.bindings import RESERVED
from osvc_ha.cluster.given_files import placeholder

from .containers import Container

KINDS = {"redis": "redis", "valkey": "redis", "mongo": "mongodb", "postgres": "postgres", "pgvector": "postgres", "postgis": "postgres"}
EXTENSIONS = {"pgvector": "vector", "postgis": "postgis"}
SCHEMES = {"redis": "redis|valkey", "mongodb": "mongodb", "postgres": "postgres|postgis|pgsql|psql"}
# In the names of the variables with a login.
TOPICS = {"redis": "REDIS|VALKEY|CACHE|BROKER|QUEUE", "mongodb": "DB|DATABASE|MONGO", "postgres": "DB|DATA|POSTGRES|PG|SQL"}
PARTS = {"user": "USER", "password": "PASS(WORD|WD)?\\Z|PWD?\\Z", "database": r"(?<!USER)(?<!HOST)(NAME|DB|DATABASE)\Z"}
LOGINS = {
    "redis": ("", "", ""),
    "mongodb": ("MONGO_INITDB_ROOT_USERNAME", "MONGO_INITDB_ROOT_PASSWORD", "MONGO_INITDB_DATABASE"),
    "postgres": ("POSTGRES_USER", "POSTGRES_PASSWORD", "POSTGRES_DB"),
}
UNUSUAL = re.compile(
    r"(?:--port|\bport|\s-p)[ =]+(?!6379|5432|27017)\d|replicaof|slaveof|sentinel|cluster-enabled|tls-port|aclfile|loadmodule"
)
REDIS_SETTING = re.compile(r"--(maxmemory|maxmemory-policy|notify-keyspace-events|databases) ([\w-]+)(?!\S)")


class Kept(Exception):
    """The container cannot be replaced, for this reason."""


class Store(NamedTuple):
    """Describes a replaced container. name: of the new service and its bindings. user, password, old_database: in the old server."""

    container: Container
    kind: str
    name: str
    user: str
    password: str
    old_database: str

    @property
    def database(self) -> str:
        """The database of the bindings."""
        name = re.sub(r"[^\w-]|\A-", "_", self.old_database, flags=re.ASCII)[:48]
        return f"{name}_app" if name.lower() in RESERVED else name

    @property
    def values(self) -> Dict[str, str]:
        """What `osvc-ha create` gets as --env."""
        return {f"redis.{key}": value for key, value in REDIS_SETTING.findall(" ".join(self.container.words))}

    @property
    def options(self) -> Dict[str, str]:
        """The options of a binding."""
        extensions = EXTENSIONS.get(self.container.product, "")
        return {"password": "false"} if self.kind == "redis" else {"database": self.database, "extensions": extensions}

    @property
    def url(self) -> re.Pattern[str]:
        """Finds its URLs."""
        hosts = "|".join(map(re.escape, self.container.aliases))
        return re.compile(
            rf"(?P<scheme>(?:jdbc:)?(?:{SCHEMES[self.kind]})[\w+]*://)(?P<login>[^\s@/]*@)?(?P<host>(?:{hosts})(?::\d+)?)(?![\w.:,@-])"
            r"(?:/(?P<database>[\w%.-]*))?(?:\?(?P<query>[^\s'\"]*))?"
        )


def replace(container: Container, name: str, callers: Sequence[Container]) -> Store:
    """Give the callers the new login. Raises Kept, and changes nothing then."""
    settings = re.sub("(?m)^#.*", "", "\n".join((" ".join(container.words), *(file.text for file in container.files.values()))))
    if UNUSUAL.search(settings) or "network_mode" in container.fields or container.variables.get("PGPORT", "5432") != "5432":
        raise Kept("it has its own port, network, users, modules or replication")
    if not callers:
        raise Kept(f"no container names it; name one with --together SERVICE,{container.name}")
    store = _described(container, name, settings, callers)
    for caller, (variables, texts) in [(caller, _rewritten(caller, store)) for caller in callers]:
        caller.variables, caller.files = variables, {target: file._replace(text=texts[target]) for target, file in caller.files.items()}
    return store


def _described(container: Container, name: str, settings: str, callers: Sequence[Container]) -> Store:
    def value(variable: str) -> str:
        file = container.files.get(container.variables.get(f"{variable}_FILE", ""))
        return file.text.rstrip("\n") if file else container.variables.get(variable, "")

    kind = KINDS[container.product]
    user, password, database = map(value, LOGINS[kind])
    if kind == "redis":
        words = dict(zip(container.words, container.words[1:]))
        password = words.get("--requirepass") or next(iter(re.findall(r"""requirepass\s+["']?([^\s"']+)""", settings)), "")
        return Store(container, kind, name, "", container.variables.get(password.strip("${}"), password), "")
    user = user or "postgres" * (kind == "postgres")
    store = Store(container, kind, name, user, password, database or user * (kind == "postgres"))
    texts = (text for caller in callers for text in (*caller.variables.values(), *(file.text for file in caller.files.values())))
    named = {unquote(match["database"] or store.old_database) for text in texts for match in store.url.finditer(text)} or {
        store.old_database
    }
    if len(named) > 1 or not all(named) or (kind == "mongodb" and "admin" in named):
        raise Kept("a binding has one database; name the same one in every URL")
    return store._replace(old_database=named.pop())


def _rewritten(caller: Container, store: Store) -> Tuple[Dict[str, str], Dict[str, str]]:
    old = {"user": store.user, "password": store.password, "database": store.old_database}
    new = {part: "" if store.kind == "redis" else placeholder(store.name, part) for part in old}
    if store.database == store.old_database:
        del old["database"]

    def changed(name: str, text: str) -> str:
        for part, value in old.items() if re.search(TOPICS[store.kind], name.upper()) else ():
            if text.rstrip("\n") == value and re.search(PARTS[part], name.upper()):
                return new[part]
        return store.url.sub(lambda match: _url(match, store, new), text)

    pointers = {target: name.removesuffix("_FILE") for name, target in caller.variables.items()}
    variables = {name: changed(name, value) for name, value in caller.variables.items()}
    texts = {target: changed(pointers.get(target, target), file.text) for target, file in caller.files.items()}
    if store.container.name in caller.joins:
        raise Kept(f"{caller.name} shares its namespaces or volumes")
    if store.kind == "redis" and not store.password:
        return caller.variables, {target: file.text for target, file in caller.files.items()}
    whole, different = "\n".join((*variables.values(), *texts.values())), dict(variables.items() - caller.variables.items())
    found = all(new[part] in whole for part in old) and (different or any(texts[target] != caller.files[target].text for target in texts))
    if not found or any(map(store.url.search, caller.words)) or any("\n" in value for value in different.values()):
        raise Kept(
            f"the login of {caller.name} was not found; give it a variable with the URL, or variables with user, password and database"
        )
    return variables, texts


def _url(match: re.Match[str], store: Store, new: Mapping[str, str]) -> str:
    if store.kind == "redis":
        return match[0].replace(match["login"] or "", "", 1)
    query = dict(pair.partition("=")[::2] for pair in (match["query"] or "").split("&") if pair)
    query = {key: new.get(key, value) for key, value in query.items() if key not in ("authSource", "replicaSet")}
    query.update({"directConnection": "true"} if store.kind == "mongodb" else {})
    login = "" if match["scheme"].startswith("jdbc:") else f"{new['user']}:{new['password']}@"
    return f"{match['scheme']}{login}{match['host']}/{new['database']}{'?' * bool(query)}{'&'.join(map('='.join, query.items()))}"
