"""A container that lacks a file which mongod needs."""

from __future__ import annotations

import pytest

from osvc_ha.cluster.types import Object
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.plan.provision import unmounted

FILES = {"keyfile": "/etc/osvc_ha/key", "tls": True, "tls_ca": "/etc/osvc_ha/ca.pem", "tls_cert_key": "/etc/ssl/own/n1.pem"}


def told(mounts: str, args: str = "", **more: object) -> str:
    """The sentence about a container with these mounts beside its directory."""
    keywords: dict[str, object] = {"directory": "/d", "launch": False, **FILES, **more}
    section = {"type": "podman", "volume_mounts": "{env.directory}:{env.directory}:rw {env.mounts}", "run_args": args}
    config = {"container#1server": section, "env": {"directory": "/d", "mounts": mounts}}
    return unmounted(Config("prod/svc/db", "db", **keywords), Object("prod/svc/db", ("n1",), {}, config=config))  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("mounts", "args"),
    (
        ("/etc:/etc:ro", ""),
        ("/etc/osvc_ha:/etc/osvc_ha:ro", "-v /etc/ssl/own/n1.pem:/etc/ssl/own/n1.pem"),
        ("/etc/osvc_ha:/etc/osvc_ha", "--mount type=bind,source=/etc/ssl,target=/etc/ssl,readonly"),
        ("{fqdn}", ""),
    ),
)
def test_files_that_are_mounted_are_fine(mounts: str, args: str) -> None:
    """By either keyword, alone or with their folder; what only the agent can fill in is left to it."""
    assert told(mounts, args) == ""


def test_the_missing_mount_is_named() -> None:
    """With the words to add."""
    assert told("") == (
        "keyfile=/etc/osvc_ha/key: container#1server does not mount this file, which mongod needs; "
        "add /etc/osvc_ha:/etc/osvc_ha:ro to container_mounts"
    )
    assert told("/etc/osvc_ha:/etc/osvc_ha:ro").startswith("tls_cert_key=/etc/ssl/own/n1.pem: container#1server does not mount this file")


def test_what_is_not_used_needs_no_mount() -> None:
    """Nor does a process of the node."""
    assert told("", keyfile="", tls=False) == told("", launch=True) == ""
