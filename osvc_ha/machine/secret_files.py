"""Files with a secret: a password, a token, a key. They are read anew for each use, and noted for the filter of all output."""

from __future__ import annotations

import stat
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.accounts import give
from osvc_ha.machine.output import note
from osvc_ha.planner.errors import ConfigError, ObserveError
from osvc_ha.planner.secrecy import in_key_file

OTHERS = stat.S_IRWXG | stat.S_IRWXO


def is_open(mode: int) -> bool:
    """May anybody but the owner use a file of this st_mode? Then what is in it is no secret any more."""
    return bool(mode & OTHERS)


def one_line(text: str) -> str:
    """Return the secret in a file of one: its only line, without the spaces around it. ConfigError with the end of a sentence."""
    secret = _only_line(text)
    note(secret)
    return secret


def login_in(text: str) -> tuple[str, str]:
    """Return the user and password in a file with the line `user:password`.

    Without a colon the password is "". ConfigError as ``one_line``.
    """
    user, _, password = one_line(text).partition(":")
    note(password)
    return user, password


def _only_line(text: str) -> str:
    lines = [line.strip() for line in text.splitlines() if line.strip()]
    if not lines:
        raise ConfigError("is empty")
    if len(lines) > 1:
        raise ConfigError(f"holds {len(lines)} lines; write the secret on one line, and nothing else")
    if not lines[0].isprintable():
        raise ConfigError("holds a control character; write the secret anew, as plain text")
    return lines[0]


def read_password(file: str, host: Host) -> str:
    """Return the password in a file; "" for no file. ConfigError when it holds no password, ObserveError when it is missing.

    Who else can use the file is ``trouble``'s to say: a server that runs has to be asked with its password all the same.
    """
    if not file:
        return ""
    text = host.read(Path(file))
    if text is None:
        raise ObserveError(f"{file}: no such file; it should hold the password, mode 0600")
    try:
        return one_line(text)
    except ConfigError as error:
        raise ConfigError(f"{file}: {error}") from error


def trouble(keyword: str, file: str, host: Host, lines: bool = False) -> str:
    """Return why a server should not be given what is in this file, as a sentence; "" when nothing is wrong, or no file is named.

    It has to be a regular file that its owner alone can use, and hold one line. lines: it may hold several (a key, a keyring).
    """
    if not file:
        return ""
    path = Path(file)
    try:
        mode = host.mode(path)
        if not stat.S_ISREG(mode):
            return f"{keyword}={file}: is not a regular file"
        if is_open(mode):
            return f"{keyword}={file}: {_open(mode)}"
        text = host.read(path) or ""
    except ObserveError as error:
        return f"{keyword}={error}"
    try:
        first = _only_line(text if not lines else text.strip().partition("\n")[0])
        note(*in_key_file(text) if lines else (first,))
    except ConfigError as error:
        return f"{keyword}={file}: {error}"
    return ""


def read_secret(keyword: str, path: Path, host: Host, want: str) -> str:
    """Return the text of a file, of one line or several. ConfigError when it is not there, empty, or open to others; ObserveError when it
    cannot be read.

    want: what should be in it, for the message.
    """
    text = host.read(path)
    if text is None or not text.strip():
        raise ConfigError(f"{keyword}={path}: {'no such file' if text is None else 'is empty'}; {want}")
    note(*in_key_file(text))
    try:
        mode = host.mode(path)
    except ObserveError as error:
        raise ObserveError(f"{keyword}={error}") from error
    if is_open(mode):
        raise ConfigError(f"{keyword}={path}: {_open(mode)}")
    return text


def write_secret(path: Path, text: str, user: str, host: Host) -> None:
    """Write a file that only a server's account may read; "" is ours."""
    new = path.with_name(f".{path.name}.new")
    host.replace(new, text, 0o600)
    if user:
        give(str(new), user)
    host.move(new, path)


def _open(mode: int) -> str:
    return f"others than its owner can use it (mode {stat.S_IMODE(mode):04o}); chmod 0600, and make a new one"
