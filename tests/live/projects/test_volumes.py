"""What a project's commands do to the volumes of a real engine."""

import pytest

from osvc_ha.host import Host
from osvc_ha.project.apply import removal
from tests.support.nodes.private_engine import running_engine, why_no_engine

pytestmark = pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())


@pytest.fixture(scope="module")
def engine():
    with running_engine() as running:
        yield running


def test_a_removal_leaves_the_volumes_of_services_with_similar_names(engine, monkeypatch):
    """The project shop-web is not the service web of shop."""
    others = {"osvc-ha.shop-web.app.data", "osvc-ha.shop.web2.data"}
    for name in ("osvc-ha.shop.web.data", *others):
        engine.must("volume", "create", name)
    monkeypatch.setenv("DOCKER_HOST", engine.address)
    removal.remove_volumes(Host(), ["shop/svc/web"])
    assert {name for name in engine.must("volume", "ls", "--quiet").split() if name.startswith("osvc-ha.")} == others
