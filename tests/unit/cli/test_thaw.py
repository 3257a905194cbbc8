"""osvc-ha thaw and osvc-ha hold outside a cluster."""

import pytest


@pytest.mark.parametrize("words", [("thaw", "--within", "0"), ("thaw", "--outvoted")])
def test_a_missing_agent_is_a_mistake_and_no_freeze(osvc_ha, tmp_path, monkeypatch, words):
    """Scripts tell the two apart by the exit code."""
    monkeypatch.setenv("OSVC_ROOT_PATH", str(tmp_path))
    done = osvc_ha(*words)
    assert (done.code, done.out) == (2, "")
    assert "this node has no OpenSVC agent" in done.err
