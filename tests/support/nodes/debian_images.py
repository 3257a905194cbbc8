"""Root file systems for containers, of Debian's packages. They are kept in build/images."""

import hashlib
import subprocess

from tests.support.nodes.boot_image import TREE

PACKAGES = {"wordpress": "wordpress,libapache2-mod-php,php-gd", "mariadb": "mariadb-server", "rabbitmq": "rabbitmq-server"}
LEFT_OUT = ("/usr/share/doc/*", "/usr/share/man/*", "/usr/share/locale/*")


def build_archive(name):
    """The path of its tar file. The first call takes a minute or two."""
    done = TREE / "build" / "images" / f"{name}-{hashlib.sha256(PACKAGES[name].encode()).hexdigest()[:8]}.tar"
    if not done.exists():
        done.parent.mkdir(parents=True, exist_ok=True)
        part, options = done.with_suffix(".part.tar"), [f"--dpkgopt=path-exclude={pattern}" for pattern in LEFT_OUT]
        bootstrap = ["mmdebstrap", "--quiet", "--variant=essential", f"--include={PACKAGES[name]}", *options, "bookworm", part]
        subprocess.run(["unshare", "--mount", *bootstrap], check=True)
        part.rename(done)
    return done
