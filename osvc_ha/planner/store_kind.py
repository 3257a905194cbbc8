"""The record of a kind of store, as ``STORE`` in the ``store.py`` of its system. Pure.

Bindings, `create`, the importer, the audit and the status know a store only by this record. That file imports nothing of its own folder,
because every check of an application reads it.
"""

from __future__ import annotations

import re
from typing import NamedTuple

Words = tuple[str, ...]


class Clients(NamedTuple):
    """Describes how a client connects.

    port: where clients expect the server. greeting: bytes that the server answers without a login. admin, database: the administrator's,
    where the keywords admin_keyword and database_keyword are empty. query: of a URL. with_tls: its scheme and query under TLS.
    negotiates_tls: a client needs no certificate and no other URL. finds_members: a driver leaves the listener for the members' own ports.
    """

    scheme: str
    port: int
    greeting: bytes
    admin_keyword: str
    admin: str = ""
    database: str = ""
    database_keyword: str = ""
    query: str = ""
    with_tls: tuple[str, str] = ("", "")
    negotiates_tls: bool = False
    finds_members: bool = False


class Grants(NamedTuple):
    """Describes what a binding may ask for.

    rights: the form of a word, which needs no quoting. example: for its refusal. options: those that not every store takes.
    numbered: its databases are numbers, and a binding without one has them all.
    """

    rights: re.Pattern[str]
    example: str
    options: Words = ()
    numbered: bool = False


class Group(NamedTuple):
    """Describes the service.

    ports: the values of [env] that no other service may have. needs: the other kinds of `create`. settings: the beginning of the names
    of its server's settings in [env]. election: seconds without a leader after a power cut, with the template's node_silence and without.
    waits_by_default: an empty node_silence is off. agrees_on_image: the members learn from each other which image a tag means.
    """

    template: str
    ports: Words
    election: tuple[int, int]
    needs: Words = ()
    settings: str = ""
    waits_by_default: bool = False
    agrees_on_image: bool = False


class Signs(NamedTuple):
    """Describes a container of Compose that runs such a server.

    products: the names of its images. programs: a command of one of these is sign enough. server, client: find a command that runs the
    server, or one of its tools. folders: only this server keeps data there. common_folders: others do too. data_variable: names its
    folder. files: its name in cluster/databases.py. users, passwords: the variables with the first login. user: without one. hosts: name
    the server to a client. unfit: finds a port or a replication of its own, in the command and in `NAME=VALUE` of each variable.
    variables: those that the server itself reads. overhead: the bytes of memory that a member needs beside the server.
    vendor_products, vendor_folders: those of other vendors' images. They count only for the containers that a first import has found.
    """

    products: Words
    programs: Words
    server: re.Pattern[str]
    client: re.Pattern[str]
    folders: Words
    files: str
    users: Words
    passwords: Words
    hosts: Words
    unfit: re.Pattern[str]
    user: str = ""
    common_folders: Words = ()
    data_variable: str = ""
    variables: Words = ("TZ", "LANG", "LC_*")
    overhead: int = 0
    vendor_products: Words = ()
    vendor_folders: Words = ()

    def runs_only_client(self, command: str) -> bool:
        """Is this the command of a backup or a job, which has the server's image and no data?"""
        return bool(self.client.search(command) and not self.server.search(command))


class StoreKind(NamedTuple):
    """Describes a kind of store. name: its word in commands. checks: of a listener for writers; the first word of each is a system."""

    name: str
    title: str
    system: str
    checks: Words
    clients: Clients
    grants: Grants
    group: Group
    signs: Signs

    @property
    def systems(self) -> Words:
        """All systems that run such a server."""
        return tuple(check.partition("-")[0] for check in self.checks)
