"""Where the import finds the password of a Redis in a container, and how it writes that server's settings."""

import pytest

from osvc_ha.systems.redis.state.old_server import Module, Told, list_files, list_logins, write_directives


@pytest.mark.parametrize(
    ("words", "files", "login"),
    [
        (["sh", "-c", "redis-server --requirepass 'a b' --save 60 1"], [], ("", "a b")),
        (["sh", "-c", "valkey-server --requirepass $REDIS_PASSWORD", "REDIS_PASSWORD=it"], [], ("", "it")),
        (["valkey-server", "VALKEY_EXTRA_FLAGS=--maxmemory 1g --requirepass it"], [], ("", "it")),
        (["redis-server", "/r.conf"], ['port 6379\nrequirepass "it"\n'], ("", "it")),
        (["redis-server"], ["user default off\nuser admin on >it ~* +@all\n"], ("admin", "it")),
        (["redis-server", "--user", "admin", "on", ">it", "+@all"], [], ("admin", "it")),
        (["REDIS_PASSWORD_FILE=/run/secrets/redis"], ["it\n"], ("", "it")),
    ],
)
def test_the_password_is_among_those_that_are_tried(words, files, login):
    """A server without one is asked first."""
    logins = list(list_logins(words, files))
    assert logins[0] == ("", "") and login in logins


def test_the_files_with_logins_are_found():
    """By the command, a variable, and another file."""
    texts = ["/etc/redis/own.conf", "REDIS_PASSWORD_FILE=/run/secrets/redis", 'aclfile "/data/users.acl"']
    assert list(list_files(texts)) == ["/etc/redis/own.conf", "/run/secrets/redis", "/data/users.acl"]


def test_only_what_differs_from_the_image_is_written():
    """With the modules and their arguments. No value can begin a line of its own, and no password is there in plain text."""
    bare = Told({}, {"save": "3600 1", "hz": "10", "proc-title-template": "", "port": "0", "requirepass": ""}, [], [], ["get", "keys"])
    settings = {"save": "", "hz": "10", "proc-title-template": "a\nport 1", "port": "6379", "requirepass": "it"}
    modules = [Module("search", "/m/search.so", ["MAXDOCS", "a b"]), Module("lua", "lua", [])]
    assert write_directives(Told({}, settings, ["user default on #00 +@all"], modules, ["get"]), bare) == [
        'loadmodule /m/search.so MAXDOCS "a b"',
        r'proc-title-template "a\x0aport\x201"',
        'save ""',
        'rename-command keys ""',
        "user default on #00 +@all",
    ]
