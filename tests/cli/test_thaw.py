"""osvc-ha thaw outside a cluster."""

import pytest


@pytest.mark.parametrize(("program", "words"), [("other", "this node has no OpenSVC agent; run"), ("om", "belongs neither to agent 3")])
def test_a_missing_or_foreign_om_is_a_mistake_and_no_freeze(osvc_ha, tmp_path, monkeypatch, program, words):
    """Scripts tell the two apart by the exit code."""
    (tmp_path / program).symlink_to("/bin/true")
    monkeypatch.setenv("PATH", str(tmp_path))
    done = osvc_ha("thaw", "--within", "0")
    assert (done.code, done.out) == (2, "")
    assert words in done.err
