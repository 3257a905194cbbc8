"""Why a server cannot start here: what is missing, and what only a person can decide. Pure."""

from __future__ import annotations

import re

from osvc_ha.systems.postgres.state import Actual, Desired, Folder

# What PostgreSQL accepts (ValidatePgVersion): a number, and before 10 a second one.
VERSION = re.compile(r"\d+(?:\.\d+)?\Z", re.ASCII)


def missing(actual: Actual, desired: Desired) -> str:
    """Return what does not exist here, as a sentence, or ""."""
    config = desired.config
    found = actual.directory
    if not found.mounted:
        return f"{config.mount} is not mounted on {actual.node}; start the volume's own resource first"
    if found.folder is Folder.UNKNOWN:
        named = found.trouble.startswith(config.directory)
        return f"{found.trouble if named else f'{config.directory} cannot be read: {found.trouble}'}; check the volume"
    if found.folder is Folder.FOREIGN:
        return (
            f"{config.directory} is not empty and not a data directory of PostgreSQL, because it has no PG_VERSION; set another "
            f"directory, or empty this one: {found.trouble}"
        )
    if found.folder is not Folder.CLUSTER:
        what = "does not exist" if found.folder is Folder.ABSENT else "is empty"
        return f"{config.directory} {what}; if there is no data yet, provision the service; else find out where the volume's data is"
    return ""


def stray(actual: Actual, desired: Desired) -> str:
    """Return the data that would be read or written outside of the volume, as a sentence, or ""."""
    where = desired.config.directory
    for link in actual.directory.links:
        name = f"{where}/{link.name}".rstrip("/")
        if link.stays and desired.moves:
            return (
                f"{name} is a link to {link.target}, which stays on {actual.node} when the volume moves; "
                f"move that data to {desired.config.mount or 'the volume'}, and change the link"
            )
        if not link.there:
            return (
                f"{name} is a link to {link.target}, which does not exist on {actual.node}; "
                "mount its file system, or copy the data from the node that has it"
            )
    named = actual.machine.data_directory
    if named:
        return (
            f"postgresql.conf, or a file that it includes, sets data_directory = '{named}', not {where}; comment that line out to serve "
            f"{where}; if a server has written to {named} since that data was copied, copy it again first"
        )
    return ""


def refused(actual: Actual, desired: Desired) -> str:
    """Return what only a person can decide, as a sentence, or ""."""
    config = desired.config
    found = actual.directory
    machine = actual.machine
    if found.standby:
        return (
            "standby.signal makes this server a standby, which never accepts writes; to serve this data, "
            f"rm {config.directory}/standby.signal"
        )
    strays = stray(actual, desired)
    if strays:
        return strays
    if found.patroni:
        # With two deciders both may promote a server, and the data diverges.
        return (
            "Patroni decides where this data is primary (there is a patroni.dynamic.json); let OpenSVC run Patroni instead, or, if Patroni "
            f"is no longer used, rm {config.directory}/patroni.dynamic.json"
        )
    if machine.trouble:
        return machine.trouble
    if not found.configured and not config.config_file:
        return (
            f"{config.directory}/postgresql.conf does not exist; Debian keeps it in /etc/postgresql/{found.major}/main: set the keyword "
            "config_file to it, or copy it to the data directory, and comment out data_directory, hba_file, ident_file, external_pid_file"
        )
    if not VERSION.match(found.major):
        return (
            f"{config.directory}/PG_VERSION has no version: the file is damaged, and others may be too; check the volume, "
            "and restore the file from a backup"
        )
    if machine.major and found.major != machine.major:
        return (
            f"the data belongs to PostgreSQL {found.major}, but {config.programs} has version {machine.major}; set the keyword programs to "
            f"version {found.major}, or upgrade the data with pg_upgrade"
        )
    if machine.uid < 0:
        return f"{actual.node} has no account {config.user}; create it with the same uid as on the other nodes"
    if found.owner not in (-1, machine.uid):
        return (
            f"{config.directory} belongs to uid {found.owner}, but {config.user} is uid {machine.uid} on {actual.node}; "
            "give the account the same uid on every node"
        )
    return machine.rival
