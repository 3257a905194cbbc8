"""osvc-ha thaw outside a cluster."""

import pytest

from osvc_ha.install import places


@pytest.mark.parametrize(("program", "words"), [("other", "this node has no OpenSVC agent; run"), ("om", "belongs neither to agent 3")])
def test_a_missing_or_foreign_om_is_a_mistake_and_no_freeze(osvc_ha, tmp_path, monkeypatch, program, words):
    """Scripts tell the two apart by the exit code."""
    (tmp_path / program).symlink_to("/bin/true")
    monkeypatch.setenv("PATH", str(tmp_path))
    done = osvc_ha("thaw", "--within", "0")
    assert (done.code, done.out) == (2, "")
    assert words in done.err


def test_a_failed_first_check_does_not_end_the_thaw(osvc_ha, tmp_path, monkeypatch):
    """The shell that reads the agent's defaults fails. The thaw still goes on to wait for the daemon."""
    (tmp_path / "om").symlink_to("/bin/false")
    (tmp_path / "defaults").write_text("exit 1\n")
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(places, "DEFAULTS", (str(tmp_path / "defaults"),))
    done = osvc_ha("thaw", "--within", "0")
    assert done.code == 6
    assert "this node is still frozen after 0 s" in done.err
