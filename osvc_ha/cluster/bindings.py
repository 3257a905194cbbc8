"""Bindings: the stores that an application uses, from ``osvc.bind.NAME`` in its [env]. Pure. docs/applications.md has the labels."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.listeners import Listener
from osvc_ha.cluster.stores import KINDS, Store, name_kinds, store_of
from osvc_ha.cluster.types import Cluster, Object, settings_of, short_name
from osvc_ha.planner.errors import ConfigError, Unfit
from osvc_ha.planner.keyword import SERVICE, shaped
from osvc_ha.planner.values import truth

PREFIX = "osvc.bind."
# In a store's [env]: the other namespaces that may bind it.
ALLOW = "osvc.allow_bind"
# In a store's [env]: the rights that those namespaces may ask for. Its own namespace can read its password anyway.
ALLOW_RIGHTS = "osvc.allow_rights"
# Every role and user that a binding makes begins with this.
OURS = "osvc_bind."
# It becomes a host name, and a part of the name of a sec object.
NAME = re.compile(r"(?!localhost\Z)[a-z]([a-z0-9-]{0,28}[a-z0-9])?\Z")
# None of these needs quoting in SQL, a URI or a Redis command.
WORD = shaped(re.compile(r"\w[\w-]{0,47}\Z", re.ASCII), "a name of at most 48 letters, digits, _ and -")
PATH = shaped(SERVICE, "a service, such as prod/svc/pg")
RESERVED = ("postgres", "template0", "template1", "admin", "config", "local")
# PostgreSQL's limit for a role, and OpenSVC's for an object.
LONGEST = 63
MOST = 32
OPTIONS: Mapping[str, Callable[[str], Any]] = {
    "database": WORD,
    "databases": lambda text: tuple(map(WORD, _words(text))),
    "rights": lambda text: tuple(_words(text)),
    "extensions": lambda text: tuple(map(WORD, _words(text))),
    "read_only": truth,
    "password": truth,
    "login": truth,
    "variable": shaped(re.compile(r"[A-Za-z_]\w*\Z", re.ASCII), "the name of a variable"),
    "share": lambda text: tuple(map(PATH, _words(text))),
    "drop_on_purge": truth,
}


class Binding(NamedTuple):
    """Holds the labels of one binding. path: the application. database: "" for the default. share: who else may use its databases.

    databases, rights: what the login gets beside ``database`` and the default rights.
    login: false where the application has logins of its own, and gets only the store's name.
    """

    path: str
    name: str
    store: str
    database: str = ""
    extensions: tuple[str, ...] = ()
    read_only: bool = False
    password: bool = True
    variable: str = ""
    share: tuple[str, ...] = ()
    drop_on_purge: bool = False
    databases: tuple[str, ...] = ()
    rights: tuple[str, ...] = ()
    login: bool = True

    @property
    def label(self) -> str:
        """The key in [env]."""
        return PREFIX + self.name

    @property
    def key(self) -> str:
        """Names the binding in the whole cluster, and in the marks that it leaves in a store."""
        return f"{self.path}:{self.name}"

    @property
    def sec(self) -> str:
        """The object with its login."""
        namespace, _, name = self.path.split("/")
        return f"{namespace}/sec/{_fitted(f'{name}-bind-{self.name}', LONGEST)}"

    def user(self, generation: int) -> str:
        """Return the user after so many rotations. Two users take turns, so the old one can serve until its clients have changed."""
        return f"{_fitted(f'{OURS}{short_name(self.path)}.{self.name}', LONGEST - 2)}.{'ab'[generation % 2]}"


class Access(NamedTuple):
    """Holds a binding with its store. database: "" for all numbered ones. owner: the application that the database belongs to.

    more: each further database, with its owner.
    """

    binding: Binding
    store: Store
    database: str
    owner: str
    more: tuple[tuple[str, str], ...] = ()

    @property
    def parts(self) -> tuple[Access, ...]:
        """One Access for each database, the main one first."""
        return tuple(Access(self.binding, self.store, *owned) for owned in ((self.database, self.owner), *self.more))

    @property
    def digest(self) -> str:
        """Changes with everything that the store has to be told."""
        told = (self.store.path, self.store.identity, self.database, self.owner, self.binding.extensions, self.binding.read_only)
        # Left out where unused. Logins have stored that digest, and with another one each would be granted again.
        extras = (self.more, self.binding.rights) if self.more or self.binding.rights else ()
        return hashlib.sha256(repr((*told, *extras)).encode()).hexdigest()[:16]

    def taken(self, owner: str) -> ConfigError:
        """Return the refusal of a database that is somebody else's. owner: "" where no binding has made it."""
        what = f"the database {self.database} of {self.store.path}" if self.database else self.store.path
        label = self.binding.label
        other = "give each application its own number with" if self.store.kind.grants.numbered else "choose another name with"
        option = "databases" if self.database in self.binding.databases else "database"
        if not owner:
            return ConfigError(f"{label}: {what} was not made by a binding, and stays as it is; {other} {label}.{option}")
        return ConfigError(f"{label}: {what} is used by {owner}; {other} {label}.{option}, or name {self.binding.path} in `share` there")

    def refuse_rights(self, why: object) -> ConfigError:
        """Return the refusal of a right that the store does not have."""
        return ConfigError(f"{self.binding.label}.rights: {self.store.path} refuses them ({why}); correct or remove that right")

    def foreign(self, user: str) -> ConfigError:
        """Return the refusal of a role or user that a person has made."""
        return ConfigError(f"{self.binding.label}: {self.store.path} has a role or user {user} that this binding did not make; rename it")


def bindings_of(service: Object) -> tuple[tuple[Binding, ...], tuple[str, ...]]:
    """Return a service's bindings, and a sentence for each one that is written wrongly."""
    written: dict[str, dict[str, str]] = {}
    for key, value in settings_of(service, PREFIX).items():
        name, _, option = key.partition(".")
        if value:
            written.setdefault(name, {})[option] = value
    if len(written) > MOST:
        return (), (f"{service.path} has {len(written)} bindings; {MOST} are the most",)
    found = []
    mistakes = []
    for name, options in sorted(written.items()):
        try:
            found.append(_binding(service.path, name, options))
        except ConfigError as error:
            mistakes.append(str(error))
    return tuple(found), tuple(mistakes)


def _binding(path: str, name: str, options: Mapping[str, str]) -> Binding:
    label = PREFIX + shown(name)
    values = {}
    if not NAME.match(name):
        raise ConfigError(f"{label}: the name becomes a host name; use at most 30 lower-case letters, digits and -")
    if "" not in options:
        raise ConfigError(f"{label} is missing, and only its options are set; set it to a store, such as prod/svc/pg")
    for option, text in options.items():
        if option and option not in OPTIONS:
            raise ConfigError(f"{label}.{shown(option)}: no such option; there are {', '.join(OPTIONS)}")
        try:
            values[option] = OPTIONS.get(option, PATH)(text)
        except Unfit as error:
            hint = f"; name more databases in {label}.databases" if option == "database" and len(_words(text)) > 1 else ""
            raise ConfigError(f"{label}{option and '.'}{option}={shown(text)} {error}{hint}") from None
    share = tuple(beside(path, other) for other in values.pop("share", ()))
    return Binding(path, name, beside(path, values.pop("")), share=share, **values)


def may_be_sec_of(sec: str, path: str) -> bool:
    """Could a binding of this application have this sec object? Only the login in it can tell for certain."""
    namespace, _, name = path.split("/")
    return sec.startswith(f"{namespace}/sec/" + f"{name}-bind-"[: LONGEST - 9])


def beside(path: str, other: str) -> str:
    """Return the full path of a service that another one names. A short name is in the same namespace."""
    return "/".join((*path.split("/")[: max(0, 2 - other.count("/"))], other))


def access_of(binding: Binding, cluster: Cluster, listeners: Mapping[str, Listener]) -> Access:
    """Find a binding's store and database. listeners: from ``store_listeners``. ConfigError when the store cannot serve the binding."""
    try:
        store = store_of(binding.store, cluster, listeners)
    except ConfigError as error:
        raise ConfigError(f"{binding.label}: {error}") from None
    for refusal in (*forbidden(binding, cluster), *_unfit(binding, store)):
        raise ConfigError(refusal)
    sharing = [other for other in others_of(binding, store, cluster) if binding.path in other.share]
    main, *more = (
        (database, next((other for other in sharing if database in _list_databases(other, store)), binding).path)
        for database in _list_databases(binding, store)
    )
    return Access(binding, store, *main, tuple(more))


def others_of(binding: Binding, store: Store, cluster: Cluster) -> Iterator[Binding]:
    """Yield the bindings of other applications to one of its databases."""
    for path, service in sorted(cluster.objects.items()):
        for other in bindings_of(service)[0] if path != binding.path and PREFIX in service.label_text else ():
            if other.store == store.path and {*_list_databases(other, store)} & {*_list_databases(binding, store)}:
                yield other


def forbidden(binding: Binding, cluster: Cluster) -> Iterator[str]:
    """Yield what a store in another namespace does not allow."""
    namespace = binding.path.partition("/")[0]
    env = cluster.object(binding.store).env
    if binding.store.startswith(f"{namespace}/"):
        return
    for key, word in ((ALLOW, namespace), *((ALLOW_RIGHTS, right) for right in binding.rights)):
        if not {word, "*"} & {*_words(env.get(key, ""))}:
            yield f"{binding.label}: {binding.store} is in another namespace; add {shown(word)} to {key} in that store's [env]"


def _list_databases(binding: Binding, store: Store) -> tuple[str, ...]:
    return tuple(dict.fromkeys((_database(binding, store), *binding.databases)))


def _database(binding: Binding, store: Store) -> str:
    if binding.database or store.kind.grants.numbered or not binding.login:
        return binding.database
    namespace, _, name = binding.path.split("/")
    return re.sub(r"\W", "_", _fitted(name if store.path.startswith(f"{namespace}/") else f"{namespace}_{name}", 48))


def _unfit(binding: Binding, store: Store) -> Iterator[str]:
    grants = store.kind.grants
    if not binding.login and binding != Binding(binding.path, binding.name, binding.store, login=False):
        yield f"{binding.label}.login is false, and such a binding takes no other option; remove one"
    if binding.extensions and ("extensions" not in grants.options or binding.read_only):
        yield f"{binding.label}.extensions: only a binding that writes to {_name_takers('extensions')} takes it; remove it"
    if not binding.password and "password" not in grants.options:
        yield f"{binding.label}.password is false, and only a binding to {_name_takers('password')} takes it; remove it"
    if grants.numbered and binding.databases and not binding.database:
        yield f"{binding.label}.databases: without {binding.label}.database the login has all databases; set that to the first number"
    for place, database in enumerate(_list_databases(binding, store)):
        label = f"{binding.label}.{'databases' if place else 'database'}"
        if grants.numbered and not re.fullmatch("([1-9][0-9]{0,3})?", database):
            yield f"{label}={database}: write a number from 1, because every client can reach database 0"
        if database.lower() in RESERVED:
            yield f"{binding.label}: {database} is the name of a server's own database; choose another with {label}"
    for right in binding.rights:
        if not grants.rights.fullmatch(right):
            yield f"{binding.label}.rights: {shown(right)} is no right in {store.path}; write {grants.example}"
    if store.needs_certificate and binding.login:
        yield f"{binding.label}: {store.path} has tls=true, and a binding has no certificate for it; give the application a login by hand"


def _name_takers(option: str) -> str:
    return name_kinds(kind for kind in KINDS.values() if option in kind.grants.options)


def _words(text: str) -> list[str]:
    return text.replace(",", " ").split()


def _fitted(name: str, room: int) -> str:
    return name if len(name) <= room else f"{name[: room - 9]}-{hashlib.sha256(name.encode()).hexdigest()[:8]}"


@dataclass(frozen=True)
class Login:
    """Holds a binding's login. It is one key of the sec object, so it changes as a whole, and the other keys follow from it.

    key: the binding's. granted: the digest of the Access that the store has got. rotating: the login before this one still works.
    stores: the path of each one that may have the login. A scheme, such as redis, stands for all stores of that kind.
    """

    key: str
    password: str = field(repr=False)
    generation: int = 0
    granted: str = ""
    rotating: bool = False
    stores: tuple[str, ...] = ()
