"""Three nodes with Docker for each file."""

import pytest

from tests.support.sites import spanned_nodes


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    if why := spanned_nodes.why_not():
        pytest.skip(why)
    nodes = spanned_nodes.SpannedNodes(tmp_path_factory.mktemp("projects"))
    try:
        nodes.add("n1", "n2", "n3")
        yield nodes
    finally:
        nodes.machines.close()
