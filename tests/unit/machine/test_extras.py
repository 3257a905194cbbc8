"""A package that is missing is named with the command that installs it, as this program was installed."""

from __future__ import annotations

import importlib.metadata
import json
from pathlib import Path

import pytest

from osvc_ha.machine import extras


class Installed:
    """What pip noted of an installation."""

    def __init__(self, noted: object) -> None:
        self.noted = noted

    def read_text(self, name: str) -> str:
        """Its direct_url.json."""
        return json.dumps(self.noted)


@pytest.mark.parametrize(
    ("noted", "said"),
    [
        ({"url": "file:///srv/osvc%20ha", "dir_info": {"editable": True}}, "-e '/srv/osvc ha[dns]'"),
        ({"url": "file:///srv/osvc_ha", "dir_info": {}}, "'/srv/osvc_ha[dns]'"),
        (
            {"url": "file:///srv/osvc_ha-0.1.0-py3-none-any.whl", "archive_info": {}},
            "'osvc-ha[dns] @ file:///srv/osvc_ha-0.1.0-py3-none-any.whl'",
        ),
        (
            {"url": "https://git.example.com/osvc_ha.git", "vcs_info": {"vcs": "git", "requested_revision": "v1", "commit_id": "abc"}},
            "'osvc-ha[dns] @ git+https://git.example.com/osvc_ha.git@v1'",
        ),
    ],
)
def test_the_command_names_what_was_installed(monkeypatch: pytest.MonkeyPatch, noted: object, said: str) -> None:
    """A folder, a wheel or a repository: the extra comes from where the program came from."""
    monkeypatch.setattr(importlib.metadata, "distributions", lambda name: [Installed(None), Installed(noted)])
    told = extras.missing(ModuleNotFoundError("No module named 'dns'", name="dns.resolver"))
    assert told.startswith("the Python package dns is not installed; it comes with the extra dns: ")
    assert told.endswith(f"install {said}")


def test_a_checkout_that_was_never_installed_is_installed_in_place(monkeypatch: pytest.MonkeyPatch) -> None:
    """The command names the folder with setup.cfg."""
    monkeypatch.setattr(importlib.metadata, "distributions", lambda name: [])
    assert extras.command("dns").endswith(f"install -e '{Path(__file__).parents[3]}[dns]'")


def test_a_package_that_is_always_needed_is_named_too(monkeypatch: pytest.MonkeyPatch) -> None:
    """Somebody removed it: the installation is repeated."""
    told = extras.missing(ModuleNotFoundError("No module named 'rich'", name="rich"))
    assert "package rich is not installed; the installation is incomplete: " in told
