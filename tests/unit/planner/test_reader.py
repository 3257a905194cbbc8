"""Keywords as an operator writes them: what is taken, and the sentence for what is not."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from osvc_ha.planner import keyword
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.reader import read


@dataclass(frozen=True)
class Config:
    """One keyword of each type."""

    path: str = keyword.service("The service.")
    port: int = keyword.number("Where.", 80, 1, 65535)
    wait: float = keyword.seconds("How long.", 5, 0, 60)
    tls: bool = keyword.flag("Speak TLS.")
    tls_ca: str = keyword.file("The CA.", required_with="tls")
    mode: str = keyword.choice("How.", "own", "guard")
    sockets: tuple[str, ...] = keyword.files("Sockets.", name="socket")
    run: tuple[str, ...] = keyword.command("What.")
    token: str = keyword.user("Who.", secret=True)


HERE = {"path": "prod/svc/x"}


def test_what_is_written_becomes_a_value() -> None:
    """Spaces at the ends do not count; what is empty has its default."""
    assert read(Config, HERE) == Config("prod/svc/x", 80, 5.0, False, "", "own", (), (), "")
    given = {
        "port": " 81 ",
        "wait": "0",
        "tls": "Yes",
        "tls_ca": "/ca",
        "mode": "guard",
        "socket": "/a\n/b",
        "run": "echo 'a b'",
        "token": "",
    }
    assert read(Config, {**HERE, **given}) == Config("prod/svc/x", 81, 0.0, True, "/ca", "guard", ("/a", "/b"), ("echo", "a b"), "")


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ({"path": "/svc/x"}, "service /svc/x: path=/svc/x is not a service path, such as prod/svc/db"),
        ({"path": ""}, "service ?: path is missing: The service."),
        ({"port": "65536"}, "service prod/svc/x: port=65536 is not a whole number from 1 to 65535"),
        ({"port": "²"}, "service prod/svc/x: port=² is not a whole number from 1 to 65535"),
        ({"wait": "1.5"}, "service prod/svc/x: wait=1.5 is not a whole number from 0 to 60"),
        ({"tls": "maybe"}, "service prod/svc/x: tls=maybe is neither true nor false"),
        ({"tls": "true"}, "service prod/svc/x: tls_ca is missing: The CA."),
        ({"mode": "none"}, "service prod/svc/x: mode=none is not one of own, guard"),
        ({"socket": "/a b"}, "service prod/svc/x: socket='/a b' is not an absolute path without spaces or quotes"),
        ({"run": "echo 'a"}, 'service prod/svc/x: run="echo \'a": No closing quotation'),
        ({"mode": "own\nx"}, "service prod/svc/x: mode='own\\nx' holds a control character; write it on one line"),
        ({"token": "hunter 2"}, "service prod/svc/x: token=*** is not a user name"),
        (
            {"pasword": "hunter2"},
            "service prod/svc/x: unknown keyword pasword; known are path, port, wait, tls, tls_ca, mode, socket, run, token",
        ),
    ],
)
def test_a_mistake_names_service_keyword_and_value(given: dict[str, str], words: str) -> None:
    """And what would be right. A secret is in no message, and a keyword that there is not may be one."""
    with pytest.raises(ConfigError) as caught:
        read(Config, {**HERE, **given})
    assert str(caught.value) == words


def test_a_table_says_what_a_keyword_takes() -> None:
    """Units, bounds and words."""
    assert [one.takes for one in keyword.keywords_of(Config)] == [
        "service",
        "1 to 65535",
        "0 to 60 s",
        "true or false",
        "file",
        "own, guard",
        "words",
        "command",
        "user",
    ]
