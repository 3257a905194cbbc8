"""Which versions of Traefik cannot read Docker 29."""

import pytest

from osvc_ha.cluster.traefik_versions import speaks_old_api


@pytest.mark.parametrize("version", ["2.11.2", "2.11.30", "3.0.0", "v3.5.6", "3.6.0"])
def test_these_versions_need_the_old_api(version):
    """3.0 is later than 2.11.31, and lacks its fix."""
    assert speaks_old_api(version)


@pytest.mark.parametrize("version", ["2.11.31", "3.6.1", "3.10.0", "4.0.0", "dev", ""])
def test_these_versions_agree_with_the_engine(version):
    """A build without a version is not refused."""
    assert not speaks_old_api(version)
