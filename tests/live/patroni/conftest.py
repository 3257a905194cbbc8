"""Three nodes for etcd and Patroni, and a password that needs quoting."""

import pytest
from patroni_nodes import Nodes

from osvc_ha.lab.postgres_programs import why_no_patroni
from osvc_ha.lab.processes import Run, reserve


@pytest.fixture
def lab():
    if why := why_no_patroni({}):
        pytest.skip(why)
    with Run() as run, reserve() as reserved, (found := Nodes(run, reserved)).opened():
        found.password_file.write_text("""a 'password' with "quotes", spaces: and # more""")
        yield found
