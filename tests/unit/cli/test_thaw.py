"""osvc-ha thaw outside a cluster."""

import pytest

from osvc_ha.admin.install import places
from osvc_ha.host import Host


@pytest.mark.parametrize(("program", "words"), [("other", "this node has no OpenSVC agent; run"), ("om", "belongs neither to agent 3")])
def test_a_missing_or_foreign_om_is_a_mistake_and_no_freeze(osvc_ha, tmp_path, monkeypatch, program, words):
    """Scripts tell the two apart by the exit code."""
    (tmp_path / program).symlink_to("/bin/true")
    monkeypatch.setenv("PATH", str(tmp_path))
    done = osvc_ha("thaw", "--within", "0")
    assert (done.code, done.out) == (2, "")
    assert words in done.err


@pytest.mark.parametrize(
    ("defaults", "code", "words"), [("exec /bin/sleep 1000", 6, "still frozen after 0 s"), ("exit 1", 3, "the shell cannot read it")]
)
def test_a_slow_shell_does_not_end_the_thaw_but_a_broken_file_does(osvc_ha, tmp_path, monkeypatch, defaults, code, words):
    """A shell reads the agent's defaults. After its time-out, the thaw goes on to wait for the daemon."""
    (tmp_path / "defaults").write_text(defaults)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(places, "DEFAULTS", (str(tmp_path / "defaults"),))
    if "sleep" in defaults:
        run = Host.run
        monkeypatch.setattr(Host, "run", lambda host, argv, seconds=0, *rest, **more: run(host, argv, 0.1, *rest, **more))
    done = osvc_ha("thaw", "--within", "0")
    assert done.code == code
    assert words in done.err
