"""Keywords: what is understood, and the sentence for what is not."""

from __future__ import annotations

import pytest

from osvc_ha.planner.errors import ConfigError
from osvc_ha.systems.postgres.config import parse

GIVEN = {"path": "prod/svc/pg", "directory": "/srv/pg/data"}


def test_what_follows_from_other_keywords(make_config) -> None:
    """The log is the service's, the role the account's, the socket the port's."""
    config = make_config({})
    assert config.log == "/var/log/osvc_ha/postgres/prod.pg.log"
    assert config.role == config.user == "postgres"
    assert config.socket == "/var/run/postgresql/.s.PGSQL.5432"


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ({"directory": ""}, "directory is missing"),
        ({"directory": "pg/data"}, "directory=pg/data is not an absolute path"),
        ({"mount": "/srv/pg/data"}, "is not a folder below mount=/srv/pg/data"),
        ({"mount": "/srv/p"}, "is not a folder below mount=/srv/p"),
        ({"listen": "a b"}, "listen='a b' is not addresses"),
        ({"socket_dir": "/" + "x" * 100}, "leaves no room for a socket"),
        ({"user": "a;b"}, "user=a;b is not the name of an account"),
        ({"clients": "all;host"}, "is not addresses, such as samenet"),
    ],
)
def test_a_mistake_is_named(given, words) -> None:
    """Service, keyword, value, and what would be right."""
    with pytest.raises(ConfigError, match="service prod/svc/pg") as caught:
        parse({**GIVEN, **given})
    assert words in str(caught.value)
