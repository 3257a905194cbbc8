"""No agent runs here."""

import pytest

from osvc_ha.admin.operations import filling
from osvc_ha.plugins import logins


@pytest.fixture(autouse=True)
def published(monkeypatch, tmp_path):
    """Binding -> the login in its sec object."""
    found = {}
    monkeypatch.setattr(filling, "MARKS", tmp_path / "marks")
    monkeypatch.setattr(logins, "read_login", lambda binding, host: found.get(binding))
    return found
