"""How the nodes of a new etcd find out that none has data."""

from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

from osvc_ha.host import Host
from osvc_ha.systems.etcd.client import members
from osvc_ha.systems.etcd.config import Config


class SteppedHost(Host):
    moment = 0.0

    def monotonic(self):
        return self.moment


def test_an_empty_node_keeps_answering_while_it_is_asked(lab):
    """Between distant nodes a check takes longer than a second, and the first node would never hear two nodes at once."""
    config, clock = Config(path="demo/svc/etcd", peer_port=lab.ports["etcd"]), SteppedHost()
    desired = SimpleNamespace(config=config, local="n2", bind=lab.addresses["n2"], addresses=lab.addresses)
    with ThreadPoolExecutor() as pool:
        pool.submit(members.DO["say-empty"], desired, None, clock)
        try:
            assert lab.host.wait(lambda: members.says_empty("n2", desired, lab.host), 30)
            for clock.moment in (2.0, 4.0, 6.0):
                assert members.says_empty("n2", desired, lab.host)
        finally:
            clock.moment = 60.0
