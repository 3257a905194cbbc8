"""Three nodes for etcd and Patroni, and a password that needs quoting."""

import pytest

from osvc_ha.lab.postgres_programs import why_no_patroni
from osvc_ha.lab.processes import Run, reserve
from tests.support.nodes.private_engine import running_engine
from tests.support.stores.patroni_nodes import Nodes


@pytest.fixture
def lab():
    if why := why_no_patroni({}):
        pytest.skip(why)
    with Run() as run, reserve() as reserved, (found := Nodes(run, reserved)).opened():
        found.password_file.write_text("""a 'password' with "quotes", spaces: and # more""")
        yield found


@pytest.fixture(scope="module")
def images():
    with running_engine() as engine:
        engine.make_postgres("postgres:old")
        yield engine


@pytest.fixture
def engine(images, lab):
    lab.nodes = ("n1", "n2")
    lab.give("patroni", image="postgres:old", engine=images.program, role="osvc_ha", loop_wait=1)
    lab.require_logins()
    yield images
    images.remove_containers()
