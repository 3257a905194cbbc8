"""Asks the server: by psql as its owner, and where it takes no logins yet, by the first message of the protocol."""

from __future__ import annotations

import contextlib
import pwd
import socket
from collections.abc import Mapping

from osvc_ha.host import Completed, Host
from osvc_ha.machine.accounts import plain_environment, run_as
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ApplyError, ConfigError, ObserveError
from osvc_ha.systems.postgres.config import Config
from osvc_ha.systems.postgres.state import Answer, Kind
from osvc_ha.systems.postgres.state.replies import (
    HELLO,
    QUESTION,
    QUESTION_PLAIN,
    locale_lacking,
    parse_answer,
    parse_locales,
    parse_refusal,
    spelled,
)

# Programs are run as the account that owns the data: PostgreSQL refuses to be root.


def uid(config: Config) -> int:
    """Return the user id of the account; -1 when there is none."""
    try:
        return pwd.getpwnam(config.user).pw_uid
    except KeyError:
        return -1


def as_owner(config: Config) -> tuple[str, ...]:
    """Return what goes in front of a command."""
    return run_as(config.user)


def environment(config: Config, more: Mapping[str, str] = {}) -> dict[str, str]:  # noqa: B006
    """Return nothing of ours: an agent's variables would reach every extension, and PG* ones would change what is asked."""
    return {**plain_environment(config.user), **more}


def server_environment(config: Config) -> dict[str, str]:
    """Return the server's environment.

    And what a postmaster gives its children: the kernel may end a backend that takes all memory, whatever the postmaster's own score is.
    PostgreSQL's manual has the two variables under Linux Memory Overcommit.
    """
    return environment(config, {"PG_OOM_ADJUST_FILE": "/proc/self/oom_score_adj", "PG_OOM_ADJUST_VALUE": "0"})


ASK_SECONDS = 5.0
PROBE_SECONDS = 2.0
# Exit code of psql: it was let in, and the query failed (psql(1)).
NOT_ALL = 3
LARGEST_MESSAGE = 65536


def ask(config: Config, host: Host) -> Answer:
    """Return how the server is. What it does not say is part of the answer."""
    try:
        reported = _psql(config, QUESTION, host)
        if reported.code == NOT_ALL:
            reported = _psql(config, QUESTION_PLAIN, host)
        if reported.code and locale_lacking(reported.words):
            return Answer(Kind.LOCALE, locale_lacking(reported.words))
        if reported.code:
            refused = _probe(config)
            return Answer(Kind.DENIED, _words(reported)) if refused.kind is Kind.DENIED else refused
        return parse_answer(reported.out)
    except (ApplyError, ObserveError) as error:
        return Answer(Kind.SILENT, str(error))


def lacking(answer: Answer, host: Host) -> tuple[tuple[str, str], ...]:
    """Return the databases that take no connections here, each with the locale that this node lacks."""
    # C and its kin are part of the C library.
    needed = [(database, locale) for database, locale in answer.locales if locale.partition(".")[0] not in ("C", "POSIX")]
    if not needed:
        return ()
    try:
        there = parse_locales(host.run(["locale", "-a"], ASK_SECONDS).out)
    except ApplyError:
        return ()
    return tuple((database, locale) for database, locale in needed if there and spelled(locale) not in there)


def _words(reported: Completed) -> str:
    return reported.words.splitlines()[-1]


def _psql(config: Config, question: str, host: Host) -> Completed:
    options = {"PGCONNECT_TIMEOUT": "3", "PGOPTIONS": "-c statement_timeout=3000", "PGAPPNAME": "osvc_ha"}
    argv = [f"{config.programs}/psql", "-X", "-q", "-A", "-t", "-w", "-v", "ON_ERROR_STOP=1", "-h", config.socket_dir]
    argv += ["-p", str(config.port), "-U", config.role, "-d", config.database, "-f", "-"]
    return host.run([*as_owner(config), *argv], ASK_SECONDS, question, environment(config, {**options, **password_variable(config, host)}))


def _probe(config: Config) -> Answer:
    """Without credentials: does it ask for a login, start, stop, or has it no connection left?"""
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as peer:
            peer.settimeout(PROBE_SECONDS)
            peer.connect(config.socket)
            peer.sendall(HELLO)
            return parse_refusal(peer.recv(LARGEST_MESSAGE))
    except FileNotFoundError, ConnectionError:
        return Answer(Kind.WAITING, f"nothing listens on {config.socket} yet")
    except OSError as error:
        return Answer(Kind.SILENT, f"{config.socket}: {error.strerror or error}")


def password_variable(config: Config, host: Host) -> dict[str, str]:
    """Return the password variable for psql, where the file has one; the socket may let it in without."""
    with contextlib.suppress(ConfigError, ObserveError):
        found = read_password(config.password_file, host)
        return {"PGPASSWORD": found} if found else {}
    return {}
