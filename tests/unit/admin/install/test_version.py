"""Each commit builds with a higher version, and a build holds the files of its commit only. Real builds, without a network.

The scratch repository has the project's build files and a few modules, so a build takes less than a second.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

import pytest
from packaging.version import Version

import osvc_ha

TREE = Path(osvc_ha.__file__).parent.parent
PARTS = (
    "setup.py",
    "setup.cfg",
    "CHANGELOG.md",
    "pyproject.toml",
    ".gitattributes",
    ".gitignore",
    "LICENSE",
    "osvc_ha/version.py",
    "osvc_ha/cli/osvc-ha",
)
# 2030-01-02 03:04:05 UTC
MOMENT = 1893553445
ALONE = {
    **{name: value for name, value in os.environ.items() if not name.startswith(("GIT_", "PIP_", "PYTHON"))},
    **{f"GIT_{who}_{what}": "test@example.com" for who in ("AUTHOR", "COMMITTER") for what in ("NAME", "EMAIL")},
    **dict.fromkeys(("GIT_CONFIG_GLOBAL", "GIT_CONFIG_SYSTEM", "PIP_CONFIG_FILE"), os.devnull),
}

pytestmark = pytest.mark.skipif(shutil.which("git") is None, reason="git is not installed (apt-get install git)")


def run(folder: Path, *words: object, **environment: str) -> str:
    done = subprocess.run(list(map(str, words)), cwd=folder, env={**ALONE, **environment}, capture_output=True, text=True, timeout=100)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.strip()


def commit(tree: Path, seconds: int) -> str:
    """Commit everything at that time; the short id."""
    run(tree, "git", "add", "--all")
    run(tree, "git", "commit", "--allow-empty", "-m", "Change", GIT_COMMITTER_DATE=f"{seconds} +0900")
    return run(tree, "git", "rev-parse", "HEAD")[:7]


def reported(folder: Path, **environment: str) -> Version:
    """The version of the package in this folder, in a Python with only the standard library."""
    said = run(folder, sys.executable, "-SB", "-c", "from osvc_ha import __version__; print(__version__)", **environment)
    assert str(Version(said)) == said
    return Version(said)


def build(tree: Path, kind: str) -> Path:
    """A wheel or an sdist, by the calls that pip makes."""
    code = f"from setuptools import build_meta; print(build_meta.build_{kind}('dist'))"
    return tree / "dist" / run(tree, sys.executable, "-c", code).splitlines()[-1]


def version_of(wheel: Path) -> Version:
    """The version in its name. The package in it reports the same, also without git."""
    folder = wheel.with_suffix("")
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(folder)
    assert reported(folder, PATH="") == Version(wheel.name.split("-")[1])
    return Version(wheel.name.split("-")[1])


def unpacked(archive: Path, folder: Path) -> Path:
    folder.mkdir()
    with tarfile.open(archive) as found:
        top = found.getnames()[0].partition("/")[0]
    run(folder, "tar", "-xf", archive)
    return folder / top


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    """A repository with one commit."""
    folder = tmp_path / "clone"
    (folder / "osvc_ha" / "cli").mkdir(parents=True)
    for name in PARTS:
        shutil.copy(TREE / name, folder / name)
    # These tests may themselves run in an archive, where git has filled in the commit.
    source = (TREE / "osvc_ha" / "__init__.py").read_text().replace(osvc_ha.ARCHIVED, "$Format" + ":%ct %H$")
    (folder / "osvc_ha" / "__init__.py").write_text(source.partition("\n__version__ = ")[0].rstrip() + "\n")
    (folder / "osvc_ha" / "module.py").write_text("FIRST = 1\n")
    (folder / "README.md").write_text("osvc_ha\n")
    run(folder, "git", "init")
    commit(folder, MOMENT)
    return folder


def test_wheels_and_sdists_of_a_later_commit_have_a_higher_version(tree: Path, tmp_path: Path) -> None:
    """A wheel from an sdist has the version of a wheel from the clone. The builds leave the clone unchanged."""
    versions = []
    for number in (1, 2):
        short = commit(tree, MOMENT + number)
        version, sdist = version_of(build(tree, "wheel")), build(tree, "sdist")
        assert str(version) == f"0.2.{20300102030405 + number}+g{short}"
        assert sdist.name.endswith(f"-{version}.tar.gz")
        assert version_of(build(unpacked(sdist, tmp_path / short), "wheel")) == version
        versions.append(version)
    assert Version("0.1.0") < versions[0] < versions[1]
    assert run(tree, "git", "status", "--porcelain") == ""


def test_pip_upgrades_from_a_git_address(tree: Path, tmp_path: Path) -> None:
    """With pip's own partial clone, and two commits of one second."""
    run(tree, "git", "config", "uploadpack.allowFilter", "true")
    run(tmp_path, sys.executable, "-m", "venv", "--without-pip", "venv")
    [packages] = tmp_path.glob("venv/lib/python*/site-packages")
    # Only pip and setuptools are lent to the virtualenv, so that pip does not see the osvc_ha under test.
    tools = tmp_path / "tools"
    tools.mkdir()
    for pattern in ("pip", "setuptools*", "_distutils_hack", "distutils-precedence.pth"):
        for found in Path(pytest.__file__).parent.parent.glob(pattern):
            (tools / found.name).symlink_to(found)
    (packages / "tools.pth").write_text(f"import site; site.addsitedir({str(tools)!r})\n")
    pip = ("venv/bin/python", "-m", "pip", "--disable-pip-version-check", "--no-cache-dir")
    versions = []
    for text in ("FIRST = 1\n", "SECOND = 2\n"):
        (tree / "osvc_ha" / "module.py").write_text(text)
        commit(tree, MOMENT)
        run(tmp_path, *pip, "install", "--upgrade", "--no-index", "--no-deps", "--no-build-isolation", f"git+{tree.as_uri()}")
        assert (packages / "osvc_ha" / "module.py").read_text() == text
        versions.append(reported(packages, PATH=""))
    assert versions[0] < versions[1] == reported(tree)


def test_each_commit_is_higher_than_its_parents_whatever_the_clocks_say(tree: Path) -> None:
    """A rebase gives many commits one time, a clock may be behind, and a merge has two parents."""
    versions = [reported(tree)]
    for seconds in (MOMENT, MOMENT, MOMENT - 86400, MOMENT + 1):
        commit(tree, seconds)
        versions.append(reported(tree))
    run(tree, "git", "checkout", "-b", "side", "HEAD~3")
    commit(tree, MOMENT - 5)
    run(tree, "git", "merge", "-m", "Merge", "-", GIT_COMMITTER_DATE=f"{MOMENT - 4} +0000")
    public = [Version(one.public) for one in (*versions, reported(tree))]
    assert public == sorted(set(public))


def test_a_squashed_landing_is_higher_than_its_branch(tree: Path) -> None:
    """Although it has fewer commits."""
    for number in (1, 2, 3):
        commit(tree, MOMENT + number)
    branch = reported(tree)
    run(tree, "git", "reset", "--soft", "HEAD~3")
    commit(tree, MOMENT + 4)
    assert reported(tree) > branch


def test_a_shallow_clone_a_worktree_and_an_archive_have_the_version_of_the_clone(tree: Path, tmp_path: Path) -> None:
    """GitHub makes its tarballs with `git archive`."""
    commit(tree, MOMENT + 1)
    run(tmp_path, "git", "clone", "--depth=1", tree.as_uri(), "shallow")
    run(tree, "git", "worktree", "add", "--detach", tmp_path / "worktree")
    run(tree, "git", "archive", "--prefix=top/", "-o", tmp_path / "archive.tar", "HEAD")
    archived = version_of(build(unpacked(tmp_path / "archive.tar", tmp_path / "archive"), "wheel"))
    assert reported(tmp_path / "shallow") == reported(tmp_path / "worktree") == archived == reported(tree)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a clone to another user")
def test_the_clone_of_another_user_has_its_version(tree: Path) -> None:
    """As with `sudo pip install ~/osvc_ha`."""
    own = reported(tree)
    run(tree, "chown", "-R", "12345", ".")
    assert version_of(build(tree, "wheel")) == own


def test_files_without_their_repository_are_told_apart_by_a_digest(tree: Path, tmp_path: Path) -> None:
    """The commit of a repository around them does not count."""
    without_git = reported(tree, PATH="")
    shutil.rmtree(tree / ".git")
    run(tmp_path, "git", "init")
    commit(tmp_path, MOMENT)
    first = version_of(build(tree, "wheel"))
    assert first == without_git == reported(tree, GIT_DIR=str(tmp_path / ".git"))
    assert Version("0.1.0") < first and str(first).startswith("0.2.0+unknown.")
    (tree / "osvc_ha" / "module.py").write_text("SECOND = 2\n")
    assert reported(tree) != first


def test_the_package_alone_in_another_project_does_not_take_its_commit(tree: Path) -> None:
    """That project's repository is right above the package."""
    (tree / "setup.cfg").write_text("[metadata]\nname = other\n")
    assert str(reported(tree)).startswith("0.2.0+unknown.")


def test_uncommitted_changes_give_a_wheel_another_version(tree: Path) -> None:
    """Or pip would keep the installed code."""
    (tree / "osvc_ha" / "module.py").write_text("SECOND = 2\n")
    assert str(version_of(build(tree, "wheel"))).startswith(f"{reported(tree)}.modified.")


def test_an_editable_install_follows_the_clone(tree: Path) -> None:
    """Its build writes no version into the source."""
    first = reported(tree)
    assert f"-{first}-" in build(tree, "editable").name
    commit(tree, MOMENT + 1)
    assert reported(tree) > first


def test_an_upgrade_in_the_same_clone_has_the_new_files_and_no_others(tree: Path) -> None:
    """A folder that has become a module would hide that module. Other files in build/ stay."""
    package = tree / "osvc_ha"
    (package / "subjects" / "__pycache__").mkdir(parents=True)
    (package / "subjects" / "__init__.py").touch()
    build(tree, "wheel")
    (package / "subjects" / "__init__.py").rename(package / "subjects.py")
    (package / "module.py").write_text("SECOND = 2\n")
    os.utime(package / "module.py", (0, 0))
    [staging] = tree.glob("build/bdist.*")
    (staging / "wheel" / "osvc_ha").mkdir(parents=True)
    (staging / "wheel" / "osvc_ha" / "interrupted.py").touch()
    (tree / "build" / "bench.json").touch()
    with zipfile.ZipFile(build(tree, "wheel")) as wheel:
        names = {name for name in wheel.namelist() if name.startswith("osvc_ha/")}
        assert names == {f"osvc_ha/{name}.py" for name in ("__init__", "module", "subjects", "version")}
        assert wheel.read("osvc_ha/module.py") == b"SECOND = 2\n"
    assert (tree / "build" / "bench.json").exists()


def test_a_driver_does_not_look_up_the_version() -> None:
    """In a source tree that would be a call of git for each status."""
    code = (
        "import sys, osvc_ha.cli.resource, osvc_ha.cluster.snapshot, osvc_ha.host, osvc_ha.agents.config_memory as memory;"
        "memory.ConfigMemory(osvc_ha.host.Host()).recall('3', 'no such cluster', {}); print('osvc_ha.version' in sys.modules)"
    )
    assert run(TREE, sys.executable, "-c", code) == "False"


def test_the_command_shows_the_version() -> None:
    """It is higher than that of the first releases."""
    said = run(TREE, sys.executable, "-m", "osvc_ha.cli", "--version")
    assert Version(said.removeprefix("osvc-ha, version ")) > Version("0.1.0")
