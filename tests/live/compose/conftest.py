"""No agent runs here."""

import pytest

from osvc_ha import logins
from osvc_ha.operations import filling


@pytest.fixture(autouse=True)
def published(monkeypatch, tmp_path):
    """Binding -> the login in its sec object."""
    found = {}
    monkeypatch.setattr(filling, "MARKS", tmp_path / "marks")
    monkeypatch.setattr(logins, "read_login", lambda binding, host: found.get(binding))
    return found
