"""What messages point to is there after an install from a wheel: the manual and its examples."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

import osvc_ha

TREE = Path(osvc_ha.__file__).parent.parent
PARTS = ("osvc_ha", "hooks", "service_templates", "docs", "setup.cfg", "setup.py", "pyproject.toml", "README.md", "CHANGELOG.md", "LICENSE")


@pytest.fixture(scope="module")
def source(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A copy of the tree in which somebody has run a hook: Python left its __pycache__ there."""
    folder = tmp_path_factory.mktemp("source")
    for name in PARTS:
        if (TREE / name).is_dir():
            shutil.copytree(TREE / name, folder / name, ignore=shutil.ignore_patterns("__pycache__"))
        else:
            shutil.copy(TREE / name, folder / name)
    (folder / "hooks" / "__pycache__").mkdir()
    (folder / "hooks" / "__pycache__" / "once.pyc").write_bytes(b"")
    return folder


def build(source: Path, *words: str) -> None:
    """By the commands that pip calls."""
    done = subprocess.run([sys.executable, "setup.py", *words], cwd=source, capture_output=True, text=True, timeout=100)
    assert done.returncode == 0, done.stderr


def pages(folder: Path) -> set[str]:
    """Every file of the manual."""
    return {str(path.relative_to(folder)) for path in folder.rglob("*") if path.is_file()}


def test_the_manual_is_installed(source: Path, tmp_path: Path) -> None:
    """As it is in the tree, so that its links lead somewhere."""
    build(source, "install_data", f"--install-dir={tmp_path}")
    assert pages(tmp_path / "share" / "osvc-ha" / "docs") == pages(TREE / "docs")
    assert (tmp_path / "share" / "osvc-ha" / "CHANGELOG.md").is_file()


def test_the_source_archive_can_be_installed_from(source: Path, tmp_path: Path) -> None:
    """Whoever builds from it has hooks, templates and manual too."""
    build(source, "sdist", f"--dist-dir={tmp_path}")
    [archive] = tmp_path.glob("*.tar.gz")
    with tarfile.open(archive) as found:
        names = {name.partition("/")[2] for name in found.getnames()}
    wanted = {f"{part}/{name}" for part in ("docs", "service_templates/3", "service_templates/2.1") for name in pages(TREE / part)}
    assert wanted <= names
    assert {"hooks/placement", "LICENSE", "README.md"} <= names
