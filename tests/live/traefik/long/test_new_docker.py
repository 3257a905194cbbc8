"""A Traefik whose API the engine refuses. This machine's Docker still takes 1.24, so the tests move that limit below its own."""

from types import SimpleNamespace

import pytest
from operated import other_version
from private_engine import running_engine, why_no_engine

from osvc_ha.compose.client import proxy_trial
from osvc_ha.host import Host

pytestmark = [pytest.mark.timeout(600), pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())]
REFUSED_API = "1.11"


@pytest.fixture(scope="module")
def engine():
    with running_engine() as running:
        yield running


def test_the_import_refuses_an_old_image_where_an_engine_would(engine, monkeypatch):
    """The program tells its version, because the tag may not."""
    engine.make_bare_image("traefik:latest", other_version("traefik-3.0.0").resolve() / "traefik")
    cluster = SimpleNamespace(alive=lambda: ["n2"])
    orders = SimpleNamespace(read=lambda: cluster, run=lambda argv, node="": Host().run([engine.program, *argv[1:]], 120).out)
    monkeypatch.setattr(proxy_trial, "OLD_API", engine.must("version", "--format={{.Server.MinAPIVersion}}"))
    assert proxy_trial.find_refusing_engines("traefik:latest", orders) == []
    monkeypatch.setattr(proxy_trial, "OLD_API", REFUSED_API)
    (obstacle,) = proxy_trial.find_refusing_engines("traefik:latest", orders)
    assert obstacle.startswith("n2: Docker refuses") and "of Traefik 3.0.0" in obstacle and "use Traefik 3.6.1 or later" in obstacle
