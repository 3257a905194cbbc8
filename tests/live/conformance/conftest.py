"""The subjects of volumes mount devices, which have to be free again after a stop."""

import pytest

from tests.support.nodes.namespaces import own_mounts


@pytest.fixture(autouse=True)
def hidden_mounts():
    """Parallel tests do not see them."""
    with own_mounts():
        yield
