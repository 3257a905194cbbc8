"""The root file system of a node that boots: Debian with the packages of docs/start.md, as apt leaves them.

A node reaches no package index, so the image also has Python 3.15, the wheels that osvc_ha needs, and a virtualenv with them.
DEBIANS_VIRTUALENV is the one that the releases' manuals make, with Debian's own Python.
Images are kept in build/images. A change of this file, of setup.cfg or of those packages makes new ones.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.support.calls.pasted import PAGE, packages_in
from tests.support.inputs import released

TREE = Path(__file__).resolve().parents[3]
SUITES = {"12": "bookworm", "13": "trixie"}
# For `osvc-ha init`: the words after mmdebstrap's options.
BARE = {"12": ["bookworm"], "13": ["trixie"], "24.04": ["--components=main,universe", "noble"]}
UBUNTUS_KEYS = "https://archive.ubuntu.com/ubuntu/pool/main/u/ubuntu-keyring/ubuntu-keyring_2023.11.28.1_all.deb"
# What a rented server has.
SYSTEM = "systemd systemd-sysv dbus iproute2 procps ca-certificates openssh-server curl"
# The page names setuptools in its text, and the releases need python3-venv.
# Debian 13's docker.io recommends its client, and a Compose project comes with Compose.
BESIDE = {"12": "python3-setuptools python3-venv", "13": "python3-setuptools python3-venv docker-cli docker-compose"}
# The tests make their images of these. docs/postgres.md installs the second.
FOR_IMAGES = "busybox-static postgresql"
# Package -> the units that stay disabled until a test pastes the command that installs it.
HELD = {"docker.io": "containerd docker.socket docker", "postgresql": "postgresql", "etcd-server": "etcd"}
PROGRAMS = ("mmdebstrap", "systemd-nspawn", "mkfs.ext4", "micromamba")
VIRTUALENV = "/opt/osvc-ha"
DEBIANS_VIRTUALENV = "/srv/osvc-ha"
# With this machine's resolver and certificates, which stay out of the image.
PIP = """
for place in /etc/ssl/certs /etc/resolv.conf /etc/hosts /dev
do test -e "$1$place" || touch "$1$place"; mount --bind $place "$1$place"; done
chroot "$1" sh -ec '
    python3 -m venv /opt/osvc-ha
    /opt/osvc-ha/bin/pip install --quiet --no-cache-dir "/root/release[mongo,dns,patroni]"
    /opt/osvc-ha/bin/pip uninstall --quiet --yes osvc-ha
    mv /opt/osvc-ha /srv/osvc-ha
    ln -s /opt/python/bin/python3.15 /usr/local/bin
    /usr/local/bin/python3.15 -m venv /opt/osvc-ha
    /opt/osvc-ha/bin/pip wheel --quiet --no-cache-dir --wheel-dir /srv/wheels "/root/osvc_ha[mongo,dns,patroni]"
    /opt/osvc-ha/bin/pip install --quiet --no-cache-dir --no-index --find-links /srv/wheels "osvc-ha[mongo,dns,patroni]"
    rm /srv/wheels/osvc_ha-*
    /opt/osvc-ha/bin/pip uninstall --quiet --yes osvc-ha
    /opt/osvc-ha/bin/pip download --quiet --no-cache-dir --dest /srv/wheels setuptools wheel
    useradd --system mongodb
    systemctl --quiet disable $HELD
    rm -r /root/osvc_ha /root/release /etc/ssh/ssh_host_*
    : >/etc/machine-id'
printf '[global]\\nno-index = true\\nfind-links = /srv/wheels\\n' >"$1/etc/pip.conf"
"""


def why_not() -> str:
    """The reason no node can boot here; empty when one can."""
    absent = [name for name in PROGRAMS if shutil.which(name) is None]
    if absent:
        return f"not installed: {', '.join(absent)}; `make test-boot` as root installs them"
    return "" if os.geteuid() == 0 and os.path.exists("/dev/loop-control") else "nodes that boot need root and loop devices"


def copy_tree(to: Path) -> None:
    """What a clone of this tree has, with its uncommitted changes."""
    listed = subprocess.run(["git", "ls-files", "-co", "--exclude-standard"], cwd=TREE, check=True, capture_output=True, text=True)
    for name in listed.stdout.splitlines():
        if (TREE / name).is_file() and not name.startswith("tests/"):
            (to / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(TREE / name, to / name)


def _add_python(root: Path) -> None:
    place = ["--prefix", f"{root}/opt/python", "--relocate-prefix", "/opt/python", "--always-copy"]
    source = ["--override-channels", "--channel", "conda-forge"]
    subprocess.run(["micromamba", "create", "--quiet", "--yes", *place, *source, "python=3.15"], check=True)


def image(debian: str) -> Path:
    """That of Debian 12 or 13. The first call takes minutes."""
    packages = " ".join((SYSTEM, *packages_in(PAGE), BESIDE[debian], FOR_IMAGES))
    digest = hashlib.sha256(Path(__file__).read_bytes() + (TREE / "setup.cfg").read_bytes() + packages.encode()).hexdigest()[:8]
    done = TREE / "build" / "images" / f"{SUITES[debian]}-{digest}"
    if not done.exists():
        for older in done.parent.glob(f"{SUITES[debian]}-*"):
            shutil.rmtree(older)
        part = done.with_suffix(".part")
        part.mkdir(parents=True)
        # In a mount namespace, so that an interrupted build leaves nothing mounted below a folder that is removed.
        bootstrap = ["mmdebstrap", "--quiet", "--variant=minbase", f"--include={packages}", SUITES[debian], part]
        subprocess.run(["unshare", "--mount", *bootstrap], check=True)
        _add_python(part)
        copy_tree(part / "root" / "osvc_ha")
        (part / "root" / "release").mkdir()
        released.unpack(".", part / "root" / "release", released.PREVIOUS_RELEASE)
        variables = {name: value for name, value in os.environ.items() if name not in ("PIP_FIND_LINKS", "PYTHONDONTWRITEBYTECODE")}
        variables.update(PATH="/usr/sbin:/usr/bin", HELD=" ".join(HELD.values()))
        subprocess.run(["unshare", "--mount", "sh", "-ec", PIP, "sh", part], check=True, env=variables)
        part.rename(done)
    return done


def _fetch_keyring(system: str) -> list[str]:
    """Return mmdebstrap's option for Ubuntu's keys, of which Debian 12 has no package."""
    if system in SUITES:
        return []
    folder = Path(tempfile.mkdtemp(prefix="osvc_ha-keyring-"))
    folder.chmod(0o755)
    subprocess.run(["curl", "--fail", "--silent", "--show-error", "--output", folder / "keys.deb", UBUNTUS_KEYS], check=True)
    subprocess.run(["dpkg-deb", "--extract", folder / "keys.deb", folder], check=True)
    return [f"--keyring={folder}/usr/share/keyrings/ubuntu-archive-keyring.gpg"]


def make_bare(system: str) -> Path:
    """Return the image of a server as its provider hands it over. system: a key of BARE."""
    done = TREE / "build" / "images" / f"bare-{system}"
    if not done.exists():
        part = done.with_name(f"{done.name}.part")
        shutil.rmtree(part, ignore_errors=True)
        part.mkdir(parents=True)
        packages = SYSTEM.replace("curl", "apt sudo")
        options = ["--quiet", "--variant=minbase", f"--include={packages}", *_fetch_keyring(system)]
        subprocess.run(["unshare", "--mount", "mmdebstrap", *options, *BARE[system], part], check=True)
        for key in part.glob("etc/ssh/ssh_host_*"):
            key.unlink()
        (part / "etc/machine-id").write_text("")
        (part / "var/lib/dbus/machine-id").unlink(missing_ok=True)
        part.rename(done)
    return done


if __name__ == "__main__":
    print(*map(image, sys.argv[1:] or SUITES), sep="\n")
