"""The labels that a node gets from `init` and `add-node`."""

from types import SimpleNamespace

import pytest

from osvc_ha.admin.setup import node_steps
from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.host import Host


@pytest.mark.parametrize("choice", [{}, {"osvc_ha_folders": "delayed"}])
def test_a_new_node_learns_that_folders_may_be_delayed(choice, monkeypatch):
    """Only if a person has said so on another node, which may leave later."""
    cluster = Cluster("id", "lab", "n2", {"n1": Node("n1", True, labels=choice), "n2": Node("n2", True)}, {})
    labels = {}
    monkeypatch.setattr(node_steps, "Source", lambda *_: SimpleNamespace(read=lambda: cluster))
    monkeypatch.setattr(node_steps, "set_node_label", lambda name, value, *_: labels.update({name: value}))
    node_steps.label_node(Host(), SimpleNamespace(address="10.213.0.2"), "", "")
    assert labels == {"osvc_ha_address": "10.213.0.2", **choice}
