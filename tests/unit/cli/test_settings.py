"""The settings file as people save it, and messages that never hold a secret."""

from __future__ import annotations

import codecs
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from osvc_ha.cluster.agent_words import without_secrets
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.terminal.options import read_settings

if TYPE_CHECKING:
    from conftest import Command

Snapshot = Callable[[], Path]
GOOD = "haproxy:\n  bind: 10.0.0.1\n  allow_empty: yes\n  log:\nredis:\n  port: 06380\n  down_after: 1_000\n"
READ = {"haproxy": {"bind": "10.0.0.1", "allow_empty": "true", "log": ""}, "redis": {"port": "06380", "down_after": "1_000"}}


@pytest.mark.parametrize(
    "raw",
    [
        GOOD.encode(),
        codecs.BOM_UTF8 + GOOD.encode(),
        GOOD.encode("utf-16"),
        GOOD.replace("\n", "\r\n").encode(),
        GOOD.replace(": ", ":\xa0").encode(),
    ],
    ids=["plain", "mark", "utf-16", "windows", "hard spaces"],
)
def test_settings_are_read_as_they_were_written(tmp_path: Path, host: Host, raw: bytes) -> None:
    """Whatever editor saved them; a number with a zero in front is not taken for an octal one."""
    (tmp_path / "settings.yaml").write_bytes(raw)
    assert read_settings(tmp_path / "settings.yaml", host, Path()) == READ


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("redis:\n  password: hunter2: x\n", "line 2: not valid YAML"),
        ("redis:\n\tpassword: hunter2\n", "line 2: not valid YAML"),
        ("redis:\n  password: *hunter2\n", "line 2: not valid YAML"),
        ("redis:\n  password: !hunter2 x\n", "line 2: not valid YAML"),
        ("redis:\n  port: 1\n  port: 2\n", "line 3: port is set twice; remove one"),
        ("redis:\n  password = hunter2\n", "should contain systems with their keywords"),
        ("redis: [hunter2]\n", "should contain systems with their keywords"),
        ("caf\xe9: hunter2\n", "is not UTF-8 text"),
    ],
)
def test_a_mistake_in_the_settings_is_named_without_its_value(tmp_path: Path, host: Host, text: str, said: str) -> None:
    """The line is told, and nothing of what stands there: it may be a password."""
    (tmp_path / "settings.yaml").write_bytes(text.encode("latin-1"))
    with pytest.raises(ConfigError) as error:
        read_settings(tmp_path / "settings.yaml", host, Path())
    assert said in str(error.value) and "hunter2" not in str(error.value)


@pytest.mark.parametrize(
    "words",
    [
        "--set password=hunter2",
        "--set password_file=hunter2",
        "--set redis.password=hunter2",
        "--set password:hunter2",
        "--settings {file}",
    ],
)
def test_a_password_in_the_wrong_place_is_in_no_message(osvc_ha: Command, snapshot: Snapshot, tmp_path: Path, words: str) -> None:
    """Keywords name files; who wrote the password itself finds it neither on the screen nor in a log."""
    (tmp_path / "mine.yaml").write_text("redis:\n  password: hunter2\n  path: prod/svc/web\n")
    file = snapshot()
    for form in ("text", "json"):
        done = osvc_ha("plan", "redis", "--snapshot", file, "--format", form, *words.format(file=tmp_path / "mine.yaml").split())
        assert done.code != 0
        assert "hunter2" not in done.out + done.err


def test_what_names_a_secrets_file_is_shown() -> None:
    """It is no secret where one is."""
    told = "password_file=/etc/osvc_ha/x: no such file; sentinel_password=a b, and token='x y z' of dns; password= is empty"
    assert without_secrets(told) == (
        "password_file=/etc/osvc_ha/x: no such file; sentinel_password=<not shown> b, and token=<not shown> of dns; password= is empty"
    )
