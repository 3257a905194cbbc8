"""How a system declares its keywords: each is a field of its Config, and is written nowhere else.

    @dataclass(frozen=True)
    class Config:
        path: str = keyword.service("The service that this is a resource of.")
        port: int = keyword.number("The port of the server.", 6379, 1, 65535)

    KEYWORDS = keywords_of(Config)

``reader.read`` makes such a Config from what an operator wrote. The tables of both agents, the templates and the docs are made from
KEYWORDS. The field has the keyword's name; where Python forbids that, ``name`` says the keyword's.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Mapping
from dataclasses import field, fields, replace
from typing import Any, TypeVar

from .errors import Unfit
from .types import Keyword
from .values import is_whole, truth

ValueT = TypeVar("ValueT")

# Each of these can stand in one line of a server's configuration, unquoted.
FILE = re.compile(r"/[A-Za-z0-9._/@+=,-]+\Z")
PROGRAM = re.compile(r"[A-Za-z0-9._/@+=,-]+\Z")
USER = re.compile(r"[A-Za-z0-9._@-]+\Z")
ACCOUNT = re.compile(r"[A-Za-z_][A-Za-z0-9_.-]{0,62}\Z")
SERVICE = re.compile(r"[a-z0-9A-Z][A-Za-z0-9._/-]*\Z")
LOCALE = re.compile(r"[A-Za-z0-9._@-]+\Z")
CLIENT = re.compile(r"[A-Za-z0-9.:/_-]+\Z")
A_FILE = "an absolute path without spaces or quotes"
AUTO = "auto"


def keywords_of(config: Any) -> tuple[Keyword, ...]:
    """Return the table of keywords that a Config declares, in its order."""
    return tuple(keyword for _, keyword in declared(config))


def declared(config: Any) -> tuple[tuple[str, Keyword], ...]:
    """Return (field, keyword) of a Config."""
    found = ((field.name, field.metadata["keyword"]) for field in fields(config) if "keyword" in field.metadata)
    return tuple((name, replace(keyword, name=keyword.name or name)) for name, keyword in found)


def value(text: str, read: Callable[[str], ValueT], default: str = "", empty: Any = "", type: str = "text", **more: Any) -> ValueT:
    """Declare a keyword of any type. read: what is written -> the value; Unfit ends the sentence ``<keyword>=<value> ...``.

    default: as it is written. empty: the value when nothing is written and there is no default. more: further fields of Keyword.
    """
    made: Any = field(
        default=read(default) if default and not more.get("derived") else empty,
        metadata={"keyword": Keyword(more.pop("name", ""), text, default, type=type, read=lambda written, others: read(written), **more)},
    )
    found: ValueT = made
    return found


def dependent(text: str, read: Callable[[str, Mapping[str, Any]], ValueT], empty: Any = "", type: str = "text", **more: Any) -> ValueT:
    """Declare a keyword for what is read in the light of the keywords before it, which ``read`` gets by their fields."""
    about = Keyword(more.pop("name", ""), text, type=type, read=read, **more)
    made: Any = field(default=empty, metadata={"keyword": about})
    found: ValueT = made
    return found


def text(text: str, shape: re.Pattern[str], right: str, default: str = "", **more: Any) -> str:
    """Declare a keyword for a text of that shape. right: what it should be, for the refusal."""
    return value(text, shaped(shape, right), default, **more)


def shaped(shape: re.Pattern[str], right: str) -> Callable[[str], str]:
    """Reads a text of that shape. right: what it should be, for the refusal."""

    def read(written: str) -> str:
        if not shape.match(written):
            raise Unfit(f"is not {right}")
        return written

    return read


def number(text: str, default: int, least: int, most: int, **more: Any) -> int:
    """Declare a keyword for a whole number within these."""
    return value(text, lambda written: whole(written, least, most), str(default), type="number", least=least, most=most, **more)


def seconds(text: str, default: int, least: int, most: int, **more: Any) -> float:
    """Declare a keyword for a time."""
    read = lambda written: float(whole(written, least, most))  # noqa: E731
    return value(text, read, str(default), type="number", least=least, most=most, unit="s", **more)


def number_or_auto(text: str, least: int, most: int, **more: Any) -> int | None:
    """Declare a keyword for a whole number within these, or ``auto``, the default, which is None."""

    def read(written: str) -> int | None:
        return None if written == AUTO else whole(written, least, most)

    return value(text, read, AUTO, type="number", least=least, most=most, choices=(AUTO,), **more)


def flag(text: str, default: bool = False, **more: Any) -> bool:
    """Declare a keyword for true or false, as people write them."""
    return value(text, truth, str(default).lower(), type="flag", **more)


def choice(text: str, *choices: str, **more: Any) -> str:
    """Declare a keyword for one of these words. The first is the default."""

    def read(written: str) -> str:
        if written not in choices:
            raise Unfit(f"is not one of {', '.join(choices)}")
        return written

    return value(text, read, choices[0], type="choice", choices=choices, **more)


def file(text: str, default: str = "", **more: Any) -> str:
    """Declare a keyword for a path."""
    return value(text, shaped(FILE, A_FILE), default, type="file", **more)


def folder(text: str, default: str = "", **more: Any) -> str:
    """Declare a keyword for a path, which loses a slash at its end."""
    read = shaped(FILE, A_FILE)
    return value(text, lambda written: read(written).rstrip("/"), default, type="file", **more)


def folder_or_auto(text: str, default: str) -> str:
    """Declare a keyword for a folder, or the word ``auto``."""
    read = shaped(FILE, f"auto or {A_FILE}")
    return value(text, lambda written: written if written == AUTO else read(written).rstrip("/"), default, type="file")


def files(text: str, **more: Any) -> tuple[str, ...]:
    """Declare a keyword for paths, separated by spaces."""
    return many(text, shaped(FILE, A_FILE), **more)


def many(text: str, read: Callable[[str], ValueT], default: str = "", by: str | None = None, **more: Any) -> tuple[ValueT, ...]:
    """Declare a keyword for several of what ``read`` takes. by: what separates them; None for spaces."""
    return value(text, lambda written: tuple(read(word) for word in written.split(by)), default, (), type="list" if by else "words", **more)


def program(text: str, default: str) -> str:
    """Declare a keyword for a program by name or path."""
    return value(text, shaped(PROGRAM, "a program name or path"), default, type="program")


def command(text: str) -> tuple[str, ...]:
    """Declare a keyword for a command with its arguments, quoted as in a shell."""
    return value(text, lambda written: tuple(shlex.split(written)), empty=(), type="command")


def user(text: str, **more: Any) -> str:
    """Declare a keyword for whom to log in as; empty for nobody."""
    return value(text, shaped(USER, "a user name"), type="user", **more)


def account(text: str, default: str = "", **more: Any) -> str:
    """Declare a keyword for an account of the operating system."""
    return value(text, shaped(ACCOUNT, "the name of an account"), default, type="user", **more)


def service(text: str, default: str = "", required: bool = True) -> str:
    """Declare a keyword for the path of the service that a resource is in, which the agents give. default: in words."""
    read = shaped(SERVICE, "a service path, such as prod/svc/db")
    return value(text, read, default, type="service", required=required, derived=bool(default))


def whole(written: str, least: int, most: int) -> int:
    """Return the number."""
    if not (is_whole(written) and least <= int(written) <= most):
        raise Unfit(f"is not a whole number from {least} to {most}")
    return int(written)
