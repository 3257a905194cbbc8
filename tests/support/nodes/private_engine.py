"""A Docker engine of the test's own, without any network, and images of this machine's servers."""

import os
import shutil
import subprocess
from contextlib import ExitStack, contextmanager
from pathlib import Path

from osvc_ha.lab.postgres_programs import find_programs
from osvc_ha.lab.processes import Run, wait_until

ENTRYPOINT = Path(__file__).parents[1] / "sites/gitea/postgres-entrypoint"
# As Alpine's image, it has the uid 70, and no Python.
MAKE_IMAGE = """engine=$1 image=$2 programs=$3 entrypoint=$4; shift 4
root=$(mktemp -d); trap 'rm -r "$root"' EXIT; cd "$root"; chmod 755 .
mkdir -p usr/{bin,sbin,lib,lib64} etc run var/lib/postgresql docker-entrypoint-initdb.d; mkdir -m 1777 tmp; ln -s ../run var/run
for name in bin sbin lib lib64; do ln -s "usr/$name" "$name"; done
set -- /usr/bin/{bash,install,setpriv} /usr/lib/locale/C.utf8 /usr/share/zoneinfo/{UTC,Asia} "$programs" "$@"
cp -a --parents "$@" .; chmod -R a+rX .
for library in /etc/ld.so.cache $(ldd /usr/bin/{bash,install,setpriv} "$programs"/* 2>/dev/null | grep -oP '\\s\\K/\\S+' | sort -u)
do install -D "$library" ".$library"; done
cp /bin/busybox usr/bin; for name in $(busybox --list); do test -e "usr/bin/$name" || ln -s busybox "usr/bin/$name"; done
install "$entrypoint" usr/bin/docker-entrypoint.sh
printf 'root:x:0:0::/:/bin/sh\\npostgres:x:70:70::/:/bin/sh\\n' >etc/passwd; printf 'root:x:0:\\npostgres:x:70:\\n' >etc/group
tar -c . | "$engine" import --change "ENV PATH=/usr/bin:$programs PGDATA=/var/lib/postgresql/data LANG=C.UTF-8" \\
    --change 'ENTRYPOINT ["docker-entrypoint.sh"]' - "$image"
"""
# It has only these programs and their libraries, so no shell.
MAKE_BARE_IMAGE = """engine=$1 image=$2; shift 2
root=$(mktemp -d); trap 'rm -r "$root"' EXIT; cd "$root"; chmod 755 .; mkdir -m 1777 tmp data
for file in "$@" /etc/ld.so.cache $(ldd "$@" 2>/dev/null | grep -oP '\\s\\K/\\S+' | sort -u); do install -D "$file" ".$file"; done
tar -c . | "$engine" import --change "ENV PATH=$(dirname "$@" | paste -sd:)" --change 'WORKDIR /data' - "$image"
"""


def why_no_engine():
    """The reason that no engine can run here; empty when one can."""
    return (
        ""
        if os.geteuid() == 0 and shutil.which("dockerd", path="/usr/sbin:/usr/bin") and shutil.which("busybox")
        else "needs root and Docker"
    )


class Engine:
    """program: is called like `docker`. address: for DOCKER_HOST."""

    def __init__(self, program):
        self.program = str(program)
        self.address = f"unix://{Path(program).parent}/socket"

    def attempt(self, *words, text=""):
        return subprocess.run([self.program, *map(str, words)], input=text, capture_output=True, text=True, timeout=300, check=False)

    def must(self, *words, text=""):
        done = self.attempt(*words, text=text)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def make_image(self, image, programs, *more):
        """more: the other files and folders of that PostgreSQL."""
        subprocess.run(
            ["bash", "-euc", MAKE_IMAGE, "bash", self.program, image, programs, ENTRYPOINT, *more],
            check=True,
            timeout=300,
            stdout=subprocess.DEVNULL,
        )

    def make_postgres(self, image):
        """Debian's PostgreSQL, without the JIT, whose library is larger than all the rest."""
        programs = find_programs()
        libraries = [file for file in (programs.parent / "lib").glob("*.so") if "llvm" not in file.name]
        self.make_image(image, programs, *libraries, f"/usr/share/postgresql/{programs.parent.name}")
        return image

    def make_bare_image(self, image, *programs):
        """Returns its id."""
        argv = ["bash", "-euc", MAKE_BARE_IMAGE, "bash", self.program, image, *programs]
        return subprocess.run(argv, check=True, timeout=300, capture_output=True, text=True).stdout.strip()

    def derive_image(self, image, base, script):
        """Another image with the same settings, after a script has changed its files."""
        self.must("run", "--name=deriving", "--network=none", "--entrypoint=busybox", base, "sh", "-c", script)
        self.must("commit", '--change=ENTRYPOINT ["docker-entrypoint.sh"]', '--change=CMD ["postgres"]', "deriving", image)
        self.must("rm", "deriving")

    def remove_containers(self):
        if containers := self.must("ps", "-aq").split():
            self.must("rm", "--force", "--volumes", *containers)


@contextmanager
def running_engine(inside=(), dockerd="dockerd", settings="{}"):
    """Its mounts end with its namespace. Its files are in memory, where an overlay can be made of them.

    inside: the words that enter the network of a node. dockerd: the program. settings: its daemon.json.
    """
    with Run("osvc-ha-") as run:
        home = run.directory
        (home / "root").mkdir()
        (home / "daemon.json").write_text(settings)
        (home / "docker").write_text(f'#!/bin/sh\nexec docker --host=unix://{home}/socket "$@"\n')
        (home / "docker").chmod(0o755)
        places = f"--host=unix://{home}/socket --data-root={home}/root --exec-root={home}/run --pidfile={home}/pid"
        places += f" --config-file={home}/daemon.json --log-level=error"
        alone = "--bridge=none --iptables=false --ip6tables=false --ip-forward=false --ip-masq=false"
        alone += " --exec-opt native.cgroupdriver=cgroupfs"
        script = f"mount -t tmpfs images {home}/root; PATH=$PATH:/usr/sbin exec {dockerd} {places} {alone}"
        daemon, engine = run.start("dockerd", [*inside, "unshare", "--mount", "sh", "-ec", script]), Engine(home / "docker")
        wait_until("the engine", lambda: engine.attempt("version").returncode == 0, 120, 0.2)
        try:
            yield engine
        finally:
            engine.remove_containers()
            daemon.terminate()


@contextmanager
def running_engines(lab, make_image):
    """Yields an engine for each node of a lab with cables, and the image that all of them have. make_image: (engine) -> its name or id."""
    with ExitStack() as stack:
        engines = {node: stack.enter_context(running_engine(lab.inside(node))) for node in lab.nodes}
        first, *others = engines.values()
        image, file = make_image(first), lab.run.directory / "image.tar"
        first.must("save", f"--output={file}", image)
        for engine in others:
            engine.must("load", f"--input={file}")
        yield engines, image
