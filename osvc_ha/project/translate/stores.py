"""Replaces the container of a store by a replicated service from the nodes' packages, as earlier imports have. Pure.

A binding has a login of its own, so each caller's old login becomes placeholders. Where that login is not found, the container stays.
No other kind of store will get this way, so its tables are not in the records.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from typing import Dict, List, NamedTuple, Tuple
from urllib.parse import unquote

from osvc_ha.cluster.bindings import RESERVED
from osvc_ha.cluster.given_files import placeholder

from .containers import Container
from .logins import Logins

KINDS = {"redis": "redis", "valkey": "redis", "mongo": "mongodb", "postgres": "postgres", "pgvector": "postgres", "postgis": "postgres"}
EXTENSIONS = {"pgvector": "vector", "postgis": "postgis"}
SCHEMES = {"redis": "redis|valkey", "mongodb": "mongodb", "postgres": "postgres|postgis|pgsql|psql"}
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
    """Describes a replaced container. name: of the new service and its bindings. user, password, old_database: in the old server.

    doubtful: (caller, variable or file) that has the old password, and was not changed.
    adopted: it keeps its image, data and logins (own_image.py). run_args: for its members then.
    """

    container: Container
    kind: str
    name: str
    user: str
    password: str
    old_database: str
    doubtful: Tuple[Tuple[str, str], ...] = ()
    adopted: bool = False
    run_args: Tuple[str, ...] = ()

    @property
    def database(self) -> str:
        """The database of the bindings."""
        name = re.sub(r"[^\w-]|\A-", "_", self.old_database, flags=re.ASCII)[:48]
        return f"{name}_app" if name.lower() in RESERVED else name

    @property
    def values(self) -> Dict[str, str]:
        """What `osvc-ha create` gets as --env."""
        if self.adopted:
            return {"run_args": " ".join(self.run_args)} if self.run_args else {}
        return {f"redis.{key}": value for key, value in REDIS_SETTING.findall(" ".join(self.container.words))}

    @property
    def options(self) -> Dict[str, str]:
        """The options of a binding."""
        if self.adopted:
            return {"login": "false"}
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


def replace(container: Container, name: str, callers: Sequence[Container], rivals: Collection[str] = ()) -> Store:
    """Give the callers the new login. rivals: the other stores of its kind. Raises Kept, and changes nothing then."""
    settings = re.sub("(?m)^#.*", "", "\n".join((" ".join(container.words), *(file.text for file in container.files.values()))))
    if UNUSUAL.search(settings) or "network_mode" in container.fields or container.variables.get("PGPORT", "5432") != "5432":
        raise Kept("it has its own port, network, users, modules or replication")
    store = _described(container, name, settings, callers)
    for caller, (variables, texts, doubtful) in [(caller, _rewritten(caller, store, rivals)) for caller in callers]:
        caller.variables, caller.files = variables, {target: file._replace(text=texts[target]) for target, file in caller.files.items()}
        store = store._replace(doubtful=(*store.doubtful, *((caller.name, variable) for variable in doubtful)))
    return store


def refuse_joined(caller: Container, container: Container) -> None:
    """Raise Kept for a store that has to be on its caller's node."""
    if container.name in caller.joins:
        raise Kept(f"{caller.name} shares its namespaces or volumes")


def read_variable(container: Container, variable: str) -> str:
    """Return a value as the official images read it: from the variable, or from the file that VARIABLE_FILE names."""
    file = container.files.get(container.variables.get(f"{variable}_FILE", ""))
    return file.text.rstrip("\n") if file else container.variables.get(variable, "")


def _described(container: Container, name: str, settings: str, callers: Sequence[Container]) -> Store:
    kind = KINDS[container.product]
    user, password, database = (read_variable(container, variable) for variable in LOGINS[kind])
    if kind == "redis":
        words = dict(zip(container.words, container.words[1:]))
        password = words.get("--requirepass") or next(iter(re.findall(r"""requirepass\s+["']?([^\s"']+)""", settings)), "")
        return Store(container, kind, name, "", container.variables.get(password.strip("${}"), password), "")
    user = user or ("postgres" if kind == "postgres" else "")
    store = Store(container, kind, name, user, password, database or user * (kind == "postgres"))
    texts = (text for caller in callers for text in (*caller.variables.values(), *(file.text for file in caller.files.values())))
    named = {unquote(match["database"] or store.old_database) for text in texts for match in store.url.finditer(text)} or {
        store.old_database
    }
    if len(named) > 1 or not all(named) or (kind == "mongodb" and "admin" in named):
        raise Kept("a binding has one database; name the same one in every URL")
    return store._replace(old_database=named.pop())


def _rewritten(caller: Container, store: Store, rivals: Collection[str]) -> Tuple[Dict[str, str], Dict[str, str], List[str]]:
    """Return the new variables, the new texts of the files, and the doubtful names."""
    old = {"user": store.user, "password": store.password, "database": store.old_database}
    new = {part: "" if store.kind == "redis" else placeholder(store.name, part) for part in old}
    if store.database == store.old_database:
        del old["database"]
    # A file goes by the name of the variable that points to it.
    pointers = {target: name for name, target in caller.variables.items()}
    names = {target: pointers.get(target, target.removeprefix("/run/secrets/")) for target in caller.files}
    values = {**caller.variables, **{names[target]: file.text for target, file in caller.files.items()}}
    has_url = any(match["login"] for text in values.values() for match in store.url.finditer(text))
    parts, doubtful = Logins(values, store.kind, old, store.container.aliases).find(not caller.calls.isdisjoint(rivals), has_url)

    def change_text(name: str, text: str) -> str:
        return new[parts[name]] if name in parts and text == values[name] else store.url.sub(lambda match: _url(match, store, new), text)

    variables = {name: change_text(name, value) for name, value in caller.variables.items()}
    texts = {target: change_text(names[target], file.text) for target, file in caller.files.items()}
    refuse_joined(caller, store.container)
    if store.kind == "redis" and not store.password:
        return caller.variables, {target: file.text for target, file in caller.files.items()}, []
    whole = "\n".join((*variables.values(), *texts.values()))
    different = dict(variables.items() - caller.variables.items())
    found = all(new[part] in whole for part in old) and (different or any(texts[target] != caller.files[target].text for target in texts))
    if any(map(store.url.search, caller.words)):
        raise Kept(f"{caller.name} has its URL in a command; move that URL into a variable")
    if not found or any("\n" in value for value in different.values()):
        raise Kept(f"the login of {caller.name} was not found; give it a variable with the URL, or with host, user, password and database")
    return variables, texts, doubtful


def _url(match: re.Match[str], store: Store, new: Mapping[str, str]) -> str:
    if store.kind == "redis":
        return match[0].replace(match["login"] or "", "", 1)
    query = dict(pair.partition("=")[::2] for pair in (match["query"] or "").split("&") if pair)
    query = {key: new.get(key, value) for key, value in query.items() if key not in ("authSource", "replicaSet")}
    query.update({"directConnection": "true"} if store.kind == "mongodb" else {})
    login = "" if match["scheme"].startswith("jdbc:") else f"{new['user']}:{new['password']}@"
    return f"{match['scheme']}{login}{match['host']}/{new['database']}{'?' * bool(query)}{'&'.join(map('='.join, query.items()))}"
