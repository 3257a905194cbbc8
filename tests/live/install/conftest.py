"""A node without an agent."""

import pytest

from tests.support.nodes import namespaces
from tests.support.nodes.released_node import Node


@pytest.fixture
def node(tmp_path):
    machines = namespaces.Machines(1)
    try:
        machines.boot("n1", namespaces.Contents())
        yield Node(machines, tmp_path)
    finally:
        machines.close()
