"""What a person does on the nodes of any lab."""

import json
import sys
from pathlib import Path

import pytest
import yaml

from osvc_ha.lab.redis_lab import Lab
from osvc_ha.lab.shells import via

PATIENCE = 120

# PostgreSQL 15.20 gives each new column the option pg_attver. The 17 that `make servers` finds may be too old to know it.
NO_COLUMN_OPTIONS = "UPDATE pg_attribute SET attoptions = NULL WHERE attrelid >= 16384"


def other_version(name):
    """The programs of one that `make test` installs."""
    folder = Path(sys.prefix, "versions", name, "bin")
    return folder if folder.is_dir() else pytest.skip(f"{name} is not installed")


# Stands before a node's program. The request is the first line of its input, and names the step.
GUARD = r"""step=$1; shift; IFS= read -r request
case $1$request in */n2/*\"$step*) exec kill -9 $PPID ;; esac
{ printf '%s\n' "$request"; cat; } | "$@"
"""


class Operated(Lab):
    def cli(self, node, words, *more):
        return self.host.run([*self.program(node), *words.split(), *map(str, more), *self.source(node)], 300)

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

        assert self.host.wait(says, PATIENCE, 1.0), said

    def await_done(self, node, words, complaint):
        """Repeat a command as a follower would, until it succeeds without this complaint."""
        tries = []

        def done():
            tries.append(self.cli(node, words))
            return tries[-1].code == 0 and complaint not in tries[-1].out

        assert self.host.wait(done, PATIENCE, 1.0), tries[-1]

    def await_whole(self):
        self.await_done("n1", f"restart {self.path}", "degraded")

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
        return via(self)

    def switch_over(self, node, *more):
        """The result of `osvc-ha switchover` on that node."""
        return json.loads(self.must(node, f"switchover {self.path} --format json", self.via(), *more))

    def outside(self, words, *more):
        """Run a command on a node of the cluster that is none of the service's."""
        cluster = json.loads(self.snapshot.read_text())
        cluster["nodes"]["n9"] = cluster["nodes"]["n1"]
        file = self.write("outside.json", json.dumps(cluster))
        return self.host.run([*self.program("n1"), *words.split(), *map(str, more), self.via(), f"--snapshot={file}", "--node=n9"], 300)

    def certify(self, node, names=""):
        """Give the node a new certificate for its address, with the key in one file. Returns the CA's file and that."""
        ca, own = self.run.directory / "ca.pem", self.directory(node) / "member.pem"
        leaf = f"-CA {ca} -addext basicConstraints=CA:FALSE -addext subjectAltName={names or 'IP:' + self.addresses[node]}"
        for file, more in {**({} if ca.exists() else {ca: ""}), own: leaf}.items():
            line = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /O=lab/CN={file.stem} {more}"
            self.host.replace(file, self.host.run(line.split(), 60).out, 0o600)
        return ca, own

    def shows_its_file(self, node, port, *more):
        """Does a server there show the node's newest certificate?"""
        own = self.directory(node) / "member.pem"
        shown = self.host.run(["openssl", "s_client", "-cert", str(own), *more, f"{self.addresses[node]}:{port}"], 60).out
        return own.read_text().partition("BEGIN CERTIFICATE")[2] in shown

    def own_passwords(self, password):
        """Each node has a password_file of its own."""
        for node in self.nodes:
            self.give(self.system, node, password_file=self.write(f"{node}/password", password, 0o600))

    def rotate(self, password, *more, dies_at="never", what="password"):
        """dies_at: the step before which the command is killed on its way to n2."""
        guard = f"sh {self.write('guard', GUARD, 0o600)} {dies_at} "
        new = self.write("new", password, 0o600)
        verb = "rotate-password" if what == "password" else "mongo rotate-keyfile"
        return self.cli("n1", f"{verb} {self.path} --yes --new {new}", self.via().replace("=", f"={guard}"), *more)

    def rotate_interrupted(self, password, *steps):
        for step in (*steps, "never"):
            done = self.rotate(password, dies_at=step)
            assert done.code == (0 if step == "never" else -9), done
        assert {(self.directory(node) / "password").read_text() for node in self.nodes} == {f"{password}\n"}

    def finish(self, processes, seconds=200):
        """Other tests share the machine."""
        super().finish(processes, seconds)
