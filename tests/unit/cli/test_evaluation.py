"""The status reads the keywords of sixty services without sixty slow questions to the agent."""

import pytest

from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.plugins.terminal.service import evaluate_quickly

PATH = "shop/svc/cache"


def evaluate(port, env):
    """Return the port of a resource. The agent answers with 1."""
    config = {"app#1": {"type": "haredis", "port": port}, "env": env}
    cluster = Cluster("1", "test", "n1", {}, {PATH: Object(PATH, ("n1",), {}, config=config)})
    return evaluate_quickly(cluster, lambda path, rid: {"port": "1"})(PATH, "app#1")["port"]


def test_plain_references_need_no_agent():
    """The templates have only those."""
    assert evaluate("{env.port}", {"port": "7000"}) == "7000"


@pytest.mark.parametrize("env", [{"port": "$(7000+1)"}, {"port": "{#nodes}"}, {"port": "7000", "port@flex_primary": "7001"}])
def test_the_agent_evaluates_what_only_it_knows(env):
    """A sum, its own words, and its scopes."""
    assert evaluate("{env.port}", env) == "1"
