"""Three nodes for etcd and Patroni, with the commands that a person runs on them."""

import pytest
import yaml

from osvc_ha.drill.patroni_lab import PatroniLab
from osvc_ha.drill.postgres_programs import why_no_patroni
from osvc_ha.drill.processes import Run, reserve


class Nodes(PatroniLab):
    def cli(self, node, words):
        return self.host.run([*self.program(node), *words.split(), *self._source(node)], 200)

    def must(self, node, words):
        done = self.cli(node, words)
        assert done.code == 0, done
        return done.out

    def give(self, system, **keywords):
        for node in self.nodes:
            file = self.directory(node) / "settings.yaml"
            settings = yaml.safe_load(file.read_text())
            settings[system].update({name: str(value) for name, value in keywords.items()})
            file.write_text(yaml.safe_dump(settings))

    def etcdctl(self, node, *words):
        folder = self.directory(node) / "etcd"
        tls = f"--cacert={folder}/ca.pem", f"--cert={folder}/member.pem", f"--key={folder}/member.pem"
        url = f"--endpoints=https://{self.addresses[node]}:{self.ports['etcd']}"
        done = self.host.run(["etcdctl", url, *tls, "--dial-timeout=30s", "--command-timeout=30s", *words], 70)
        assert done.code == 0, done
        return done.out

    def finish(self, processes, seconds=200):
        """Other tests share the machine."""
        super().finish(processes, seconds)


@pytest.fixture
def lab():
    if why := why_no_patroni({}):
        pytest.skip(why)
    with Run() as run, reserve() as reserved, (found := Nodes(run, reserved)).opened():
        found.password_file.write_text("""a 'password' with "quotes", spaces: and # more""")
        yield found
