"""osvc_ha has to call Podman as the agent does, or the agent does not find the application's network."""

import pytest

from osvc_ha.agents import engines
from osvc_ha.agents.sockets import AgentSocket
from osvc_ha.lab.testing import FakeHost


@pytest.mark.parametrize(
    ("agent", "configs", "folder"),
    [
        ("2.1", (), "/opt/cni/net.d"),
        ("3", (), "/var/lib/opensvc/cni/net.d"),
        ("3", ("cluster",), "/cluster"),
        ("3", ("cluster", "node"), "/node"),
    ],
)
def test_podman_gets_the_agents_folder_of_networks(monkeypatch, agent, configs, folder):
    """The node's config comes before the cluster's. Docker has no such option."""
    monkeypatch.setattr(engines, "find_agent", lambda: AgentSocket(agent, None))
    host = FakeHost(files={f"/etc/opensvc/{name}.conf": f"[cni]\nconfig = /{name}\n" for name in configs})
    assert engines.open_engine("podman", host).spell_exec("web") == ("podman", "--cni-config-dir", folder, "exec", "-i", "web")
    assert engines.open_engine("docker", host).spell_exec("web") == ("docker", "exec", "-i", "web")
