"""What a person does on the nodes of any lab."""

import shlex

import yaml

from osvc_ha.cluster.types import short_name
from osvc_ha.drill.lab import Lab

PATIENCE = 120


class Operated(Lab):
    def cli(self, node, words, *more):
        return self.host.run([*self.program(node), *words.split(), *map(str, more), *self._source(node)], 300)

    def must(self, node, words, *more):
        done = self.cli(node, words, *more)
        assert done.code == 0, done
        return done.out

    def await_said(self, node, words, system=""):
        """Wait until the node's status has these words."""
        said = []

        def says():
            said[:] = self.cli(node, f"plan {system or self.system} start")[1:]
            return words in "".join(said)

        assert self.host.wait(says, PATIENCE, 0.5), said

    def give(self, system, *nodes, **keywords):
        for node in nodes or self.nodes:
            file = self.directory(node) / "settings.yaml"
            settings = yaml.safe_load(file.read_text())
            settings[system].update({name: str(value) for name, value in keywords.items()})
            self.host.replace(file, yaml.safe_dump(settings))

    def set_env(self, values):
        self.sections = lambda: {"env": {**self.labels(), **values}}
        self.publish()

    def write(self, name, text, mode=0o644):
        self.host.replace(self.run.directory / name, text, mode)
        return self.run.directory / name

    def via(self):
        """The option that leads to each node's osvc-ha, which finds the logs of its followers."""
        for node in self.nodes:
            logs = self.directory(node) / "logs"
            for name, followers in (("ingress", self.watchers), (short_name(self.path), self.member_watchers)):
                if node in followers and not (logs / name).exists():
                    (logs / name).mkdir(parents=True)
                    (logs / name / "watch.log").symlink_to(followers[node].log)
            line = f'{shlex.join(self.program(node))} "$@" {shlex.join(self._source(node))}'
            self.write(f"{node}/osvc-ha", f"#!/bin/sh\nexport OSVC_HA_FOLLOWER_LOGS='{logs}/*/watch.log'\nexec {line}\n", 0o755)
        return f"--via={self.run.directory}/{{node}}/osvc-ha"

    def own_passwords(self, password):
        """Each node has a password_file of its own."""
        for node in self.nodes:
            self.give(self.system, node, password_file=self.write(f"{node}/password", password, 0o600))

    def rotate(self, password, *more, dies_at="never"):
        """dies_at: the step before which the command is killed on its way to n2."""
        guard = f"sh -c 'case $0$* in */n2/*step?{dies_at}) kill -9 $PPID;; *) exec $0 $*;; esac' "
        new = self.write("new", password, 0o600)
        return self.cli("n1", f"{self.system} rotate-password {self.path} --yes --new {new}", self.via().replace("=", f"={guard}"), *more)

    def rotate_interrupted(self, password, *steps):
        for step in (*steps, "never"):
            done = self.rotate(password, dies_at=step)
            assert done.code == (0 if step == "never" else -9), done
        assert {(self.directory(node) / "password").read_text() for node in self.nodes} == {f"{password}\n"}

    def finish(self, processes, seconds=200):
        """Other tests share the machine."""
        super().finish(processes, seconds)
