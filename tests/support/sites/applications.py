"""Applications without an agent. Run as a program, this is osvc-ha with its sec objects in the folder of the first argument."""

import shutil
import sys
from pathlib import Path

import yaml

from osvc_ha.agents import service_login
from osvc_ha.cli import main


class FolderSec:
    def __init__(self, folder, path):
        self.path, self.folder = path, Path(folder, path)

    def read_plain(self, key):
        return (self.folder / key).read_text() if (self.folder / key).exists() else ""

    def put(self, key, value):
        self.folder.mkdir(parents=True, exist_ok=True)
        (self.folder / key).write_text(value)

    def delete(self):
        shutil.rmtree(self.folder)

    def cluster_secret(self):
        return "the secret of the lab"


def labels_of(name, store, **options):
    return {f"osvc.bind.{name}": store, **{f"osvc.bind.{name}.{key}": str(value) for key, value in options.items()}}


class Application:
    """A process on n1 of a lab, with one binding `db` to the lab's store."""

    def __init__(self, lab, name, **options):
        self.lab, self.path, self.folder = lab, f"demo/svc/{name}", lab.run.directory / name
        self.program = [sys.executable, __file__, str(lab.run.directory / "secs")]
        self.sec = FolderSec(self.program[-1], f"demo/sec/{name}-bind-db")
        keywords = yaml.safe_load((lab.directory("n1") / "settings.yaml").read_text())[lab.system]
        lab.sections = lambda: {"env": lab.labels(), "app#1": {"type": f"ha{lab.system}", **keywords}}
        self.bind(**options)

    def bind(self, **options):
        return self.label(labels_of("db", self.lab.path, **options))

    def label(self, labels):
        config = {"env": labels, "app#1": {"type": "haapplication", "directory": str(self.folder)}}
        self.lab.others[self.path] = {"scope": ["n1"], "instances": {"n1": {"avail": "up"}}, "config": config}
        self.lab.publish()
        return self

    def cli(self, *words):
        return self.lab.host.run([*self.program, *words, f"--snapshot={self.lab.snapshot}"], 200)

    def do(self, verb, *more):
        return self.cli("resource", "application", verb, "--service", self.path, f"--set=directory={self.folder}", *more)

    def start(self):
        """Returns the URI."""
        done = self.do("start")
        assert done.code == 0 and self.sec.read_plain("password") not in done.out + done.err, done
        return self.uri

    def restart(self):
        for verb in ("stop", "start"):
            done = self.do(verb)
            assert done.code == 0, done

    @property
    def uri(self):
        return (self.folder / "bindings/db/uri").read_text()

    def rotate(self, *more):
        via = f"""--via=sh -c '"$@" --snapshot={self.lab.snapshot}' sh {" ".join(self.program)}"""
        done = self.cli("rotate-password", self.path, "--yes", via, *more)
        assert done.code == 0, done
        return self.uri

    def purge(self):
        done = self.do("unprovision")
        assert done.code == 0 and not self.folder.exists() and not self.sec.folder.exists(), done
        del self.lab.others[self.path]
        self.lab.publish()


if __name__ == "__main__":
    secs = sys.argv.pop(1)
    service_login.Sec = lambda path, host: FolderSec(secs, path)
    service_login.list_secs = lambda namespace, host: [f"{namespace}/sec/{name}" for name in host.names(Path(secs, namespace, "sec"))]
    main()
