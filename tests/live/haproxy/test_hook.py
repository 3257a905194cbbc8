"""hooks/placement with the real program and a real HAProxy."""

from __future__ import annotations

import sys
from pathlib import Path

from osvc_ha.host import Host
from tests.support.calls.hooked_node import node

__all__ = ["node"]
OSVC_HA = Path(sys.executable).with_name("osvc-ha")
SNAPSHOT = Path(__file__).parents[3] / "docs" / "examples" / "cluster.json"


def test_the_real_reconcile(node) -> None:
    """With osvc-ha itself: without any watcher, a hook brings HAProxy's configuration up to what the cluster says."""
    keywords = {"config_file": node.directory / "haproxy.cfg", "runtime_dir": node.directory / "run", "bind": "127.0.0.1"}
    words = [word for name, value in keywords.items() for word in ("--set", f"{name}={value}")]
    done = node.run("placement", "--program", OSVC_HA, "haproxy", "--snapshot", SNAPSHOT, *words)
    assert done.returncode == 0
    assert Host().wait(lambda: keywords["config_file"].exists(), 20)
    node.await_idle()
    [log] = node.directory.glob("hooks/*.log")
    assert "write config" in log.read_text()
