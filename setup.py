"""What setup.cfg cannot say: the version comes from the commit, and a build starts without the files of the build before."""

import os
import re
import shutil
import sys
from pathlib import Path

from setuptools import setup
from setuptools.command.build import build
from setuptools.command.build_py import build_py
from setuptools.command.sdist import sdist

PACKAGE = "osvc_ha"
WRITTEN = re.compile(r'^__version__ = "(.*)"\n', re.MULTILINE)


def find_version() -> str:
    """The version that an sdist has brought along, else that of this tree. A build runs in the tree."""
    written = WRITTEN.search(Path(PACKAGE, "__init__.py").read_text(encoding="utf-8"))
    if written:
        return written[1]
    sys.path.insert(0, os.getcwd())
    from osvc_ha.version import UNKNOWN, of_build

    version = of_build()
    if version.startswith(UNKNOWN):
        print(f"warning: git names no commit for {os.getcwd()}, so the version is {version}; install git, and build from a clone")
    return version


def write_version(folder: str, version: str) -> None:
    """Put the version into the copy of the package below this folder."""
    file = Path(folder, PACKAGE, "__init__.py")
    text = WRITTEN.sub("", file.read_text(encoding="utf-8"))
    # The copy in an sdist's folder is a hard link to the source.
    file.unlink()
    file.write_text(f'{text}__version__ = "{version}"\n', encoding="utf-8")


def remove(folder: Path) -> None:
    """Remove a folder of an earlier build. An error ends the build, because the old files would be installed."""
    if folder.is_dir():
        shutil.rmtree(folder)


class Build(build):
    """A wheel gets everything in its staging folder, also what an interrupted build has left there."""

    def run(self) -> None:
        """Build with an empty staging folder."""
        wheel = self.distribution.get_command_obj("bdist_wheel", create=False)
        if wheel is not None and wheel.bdist_dir:
            remove(Path(wheel.bdist_dir))
        remove(Path(self.build_scripts))
        super().run()


class BuildPy(build_py):
    """setuptools installs everything in build/lib. It removes no file there, and replaces a file only with a newer one."""

    def run(self) -> None:
        """Copy the package anew, with its version. An editable install runs the source, which stays as it is."""
        copies = not self.editable_mode and Path(self.build_lib, PACKAGE).resolve() != Path(PACKAGE).resolve()
        if copies:
            remove(Path(self.build_lib, PACKAGE))
        super().run()
        if copies:
            write_version(self.build_lib, self.distribution.get_version())


class Sdist(sdist):
    """An sdist has no repository, so it carries its version."""

    def make_release_tree(self, base_dir: str, files: list[str]) -> None:
        """Copy the files, and add the version."""
        super().make_release_tree(base_dir, files)
        write_version(base_dir, self.distribution.get_version())


setup(version=find_version(), cmdclass={"build": Build, "build_py": BuildPy, "sdist": Sdist})
