"""The node process tries failed instances again, under real agents. Each resource is a file, and another file makes its start fail."""

import pytest

from osvc_ha.cluster.agent_words import spelled
from osvc_ha.machine.parallel import of_each

pytestmark = pytest.mark.timeout(500)
RESOURCE = """
[app#{number}]
type = forking
start = /bin/sh -c 'echo >>/run/{{name}}.tries{number} && test ! -e /run/{{name}}.broken{number} && touch /run/{{name}}.{number}'
stop = /bin/rm -f /run/{{name}}.{number}
check = /usr/bin/test -e /run/{{name}}.{number}
restart = 1
"""
RESOURCES = RESOURCE.format(number=1) + RESOURCE.format(number=2)
FAILOVER = "[DEFAULT]\nnodes = n1 n2 n3\norchestrate = ha\n"
FLEX = FAILOVER + "topology = flex\nflex_min = 2\nflex_target = 3\nflex_max = 3\n"
ENSURE = "from osvc_ha.agents.jobs.process import ensure_node_process; from osvc_ha.host import Host; ensure_node_process(Host())"


class Service:
    def __init__(self, lab, name, head):
        self.lab, self.name, self.path = lab, name, f"prod/svc/{name}"
        of_each(lambda node: lab.shell(node, f"{lab.python} -c '{ENSURE}'"), lab.names)
        lab.file("n1", f"/root/{name}.conf").write_text(head + RESOURCES)
        lab.make(self.path, f"/root/{name}.conf")

    def file(self, node, ending):
        return self.lab.file(node, f"/run/{self.name}.{ending}")

    def list_whole(self):
        return [node for node in self.lab.names if self.file(node, "1").exists() and self.file(node, "2").exists()]

    def await_rest(self, *nodes):
        def is_at_rest():
            instances = self.lab.cluster("n3").object(self.path).instances.values()
            states = {(one.avail, one.state, one.frozen, one.ordered) for one in instances}
            return states <= {("up", "idle", False, False), ("down", "idle", False, False)}

        self.lab.wait(f"{self.path} on {nodes}", lambda: self.list_whole() == list(nodes) and is_at_rest())

    def break_on(self, *nodes):
        for node in nodes:
            self.file(node, "tries2").write_text("")
            self.file(node, "broken2").touch()

    def crash(self, node):
        self.file(node, "2").unlink()
        self.lab.order(node, "look", path=self.path)

    def await_tries(self, node, count):
        self.lab.wait(f"{count} tries on {node}", lambda: len(self.file(node, "tries2").read_text()) >= count)


def test_a_failover_service_goes_round_its_nodes_until_one_starts_it(installed):
    """The failed restart leaves n1 half started, which would keep the others from trying. Only the last node recovers."""
    service = Service(installed, "round", FAILOVER)
    service.await_rest("n1")
    service.break_on("n1", "n2", "n3")
    service.crash("n1")
    service.await_tries("n3", 1)
    installed.wait("the failure", lambda: installed.cluster("n3").object(service.path).instances["n3"].state == "start failed")
    service.file("n3", "broken2").unlink()
    service.await_rest("n3")
    assert not service.file("n1", "1").exists()
    installed.order("n1", "purge", seconds=90.0, path=service.path)


def test_a_member_comes_back_and_one_that_a_person_has_frozen_does_not(installed):
    """The agent has one restart. A member that is down as a whole is tried again too."""
    service = Service(installed, "members", FLEX)
    service.await_rest("n1", "n2", "n3")
    installed.shell("n3", spelled(installed.agent.version, "freeze_instance", path=service.path))
    service.crash("n3")
    service.break_on("n1", "n2")
    service.file("n2", "1").unlink()
    for node in ("n1", "n2"):
        service.crash(node)
    for node in ("n1", "n2"):
        service.await_tries(node, 3)
        service.file(node, "broken2").unlink()
    installed.wait("two members", lambda: service.list_whole() == ["n1", "n2"])
    # Agent 2.1 refuses the purge during a start.
    installed.wait("the end of their starts", lambda: installed.placed(service.path) == installed.names)
    assert installed.cluster("n3").object(service.path).instances["n3"].frozen
    installed.order("n1", "purge", seconds=90.0, path=service.path)
