"""What an operator reads: what a start waits for, warnings about a running server, and facts. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.planner.types import Facts
from osvc_ha.systems.postgres.state import GIGABYTE, Actual, Desired, Kind

from .refusals import stray

# PostgreSQL refuses writes 3 million transactions before 2^31, and warns from 40 million on (varsup.c).
OLDEST_AGE = 1_800_000_000
SCARCE_SHARE = 0.05
# Settings that a start gives on the command line.
BY_KEYWORD = ("listen_addresses", "port", "unix_socket_directories")


def waiting(actual: Actual) -> str:
    """Return why the running server is not up, as a sentence."""
    answer = actual.answer
    who = f"PostgreSQL (process {actual.postmaster})"
    if answer.kind is Kind.SILENT:
        return f"{who} does not answer: {answer.words}; check whether it hangs; stopping the service ends it"
    if answer.kind is Kind.DENIED:
        return f"{who} is {actual.noted.phase or 'not ready'}, and refuses the status query: {answer.words}"
    if answer.in_recovery or actual.progress:
        what = "recovers from an archive" if actual.directory.recovery else "is in recovery"
        return f"PostgreSQL {what}{', ' + actual.progress if actual.progress else ''}, and accepts writes after that"
    return f"{who} accepts no queries yet: {answer.words or 'it is starting'}"


def locale_words(locale: str, database: str, node: str) -> str:
    """Say that no client can connect to a database, and the way out."""
    return (
        f"no client can connect to the database {database}: {node or 'this node'} does not have its locale {locale}; create the locale "
        "(Debian: uncomment it in /etc/locale.gen, and run locale-gen), then stop and start the service"
    )


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return warnings about a running server."""
    return (*_notes(actual, desired), *_not_in_force(actual, desired)) if actual.postmaster else ()


def _notes(actual: Actual, desired: Desired) -> Iterator[str]:
    config = desired.config
    found = actual.directory
    answer = actual.answer
    for name, there in (("standby.signal", found.standby), ("recovery.signal", found.recovery)):
        if there and actual.serves:
            yield f"{name} exists, so the next start would not serve this data; rm {config.directory}/{name}"
    if answer.kind is Kind.FULL:
        yield f"all connections are in use: {answer.words}; raise max_connections, or use a connection pool"
    if answer.kind is Kind.DENIED and actual.serves:
        yield (
            f"PostgreSQL accepts clients, but refuses the status query: {answer.words}; "
            f"allow {config.role} by peer in pg_hba.conf, or set password_file"
        )
    if found.hangs:
        yield f"{found.trouble}; the data directory cannot be read, and the server may fail; check the volume's own status"
    if actual.secret:
        yield actual.secret
    if actual.unit:
        yield (
            f"PostgreSQL (process {actual.postmaster}) was started by {actual.unit}, which starts it at every boot, on other nodes too; "
            "on every node run systemctl disable --now postgresql, then start the service"
        )
    for database, locale in actual.no_locale:
        yield locale_words(locale, database, actual.node)
    if answer.sorted_otherwise:
        yield (
            f"the C library or ICU sorts text differently than when the indexes of {', '.join(answer.sorted_otherwise)} were built, "
            "so queries may miss rows; in each database run REINDEX DATABASE, then ALTER DATABASE … REFRESH COLLATION VERSION"
        )
    if actual.left_behind and desired.moves:
        yield (
            f"these files are not on the volume, and another node may have different ones, or none: {', '.join(actual.left_behind)}; keep "
            "them the same on every node, or comment the settings out in postgresql.conf"
        )
    strays = stray(actual, desired)
    if strays:
        yield f"the next start would be refused: {strays}"
    for line in answer.wrong_settings:
        yield f"the next start would fail: {line}"
    if answer.checksum_failures:
        yield f"{answer.checksum_failures} pages did not match their checksums: the storage damages data; see pg_stat_database"
    if answer.archiving:
        yield f"archiving fails at {answer.archiving}, so WAL fills the volume; check archive_command"
    if answer.age > OLDEST_AGE:
        yield f"the oldest transaction is {answer.age} transactions old, and PostgreSQL refuses writes near 2^31; VACUUM all databases"
    if found.size and found.free < found.size * SCARCE_SHARE:
        free = f"{_gigabytes(found.free)} of {_gigabytes(found.size)}"
        yield f"the volume is almost full: {free} free; PostgreSQL stops when there is no room for WAL"


def _not_in_force(actual: Actual, desired: Desired) -> Iterator[str]:
    config = desired.config
    answer = actual.answer
    if answer.overdue and not answer.archiving:
        yield f"WAL file {answer.overdue} has waited over a minute to be archived, so WAL fills the volume; check archive_command"
    if answer.listen and set(answer.listen) != set(config.listen):
        has = ",".join(answer.listen)
        wants = ",".join(config.listen)
        yield f"PostgreSQL listens on {has}, but the keyword listen is {wants}; stop and start the service"
    file = dict(answer.files).get("config_file")
    if file and config.config_file and file != config.config_file:
        yield f"PostgreSQL has read {file}, but the keyword config_file is {config.config_file}; stop and start the service"
    # A server with a mistake in its files has its own warning, and must not be restarted.
    if answer.wrong_settings:
        return
    if answer.unread:
        yield f"changes in {', '.join(answer.unread)} are not in force; run `SELECT pg_reload_conf()`"
    waiting = [name for name in answer.waiting if name not in BY_KEYWORD]
    if waiting:
        yield f"the new value of {', '.join(waiting)} is not in force; stop and start the service"
    if "listen_addresses" in answer.waiting:
        yield "listen_addresses in the configuration files has no effect; remove it, and use the keyword listen"


def facts(actual: Actual, desired: Desired) -> Facts:
    """Return the process, port, version, role, connections and free space."""
    answer = actual.answer
    found = actual.directory
    reported = [("process", str(actual.postmaster)), ("port", str(actual.noted.port or desired.config.port))]
    if answer.kind is Kind.ANSWERS:
        reported += [
            ("version", answer.version),
            ("role", "in recovery" if answer.in_recovery else "primary"),
            ("up for", f"{answer.uptime} s"),
        ]
        if answer.connections >= 0:
            reported.append(("connections", f"{answer.connections} of {answer.most_connections}"))
            reported.append(("checksums", "on" if answer.checksums else "off"))
    if found.size:
        reported.append(("free", f"{_gigabytes(found.free)} of {_gigabytes(found.size)}"))
    return tuple(reported) if actual.postmaster else ()


def _gigabytes(count: int) -> str:
    return f"{count / GIGABYTE:.1f} GB"
