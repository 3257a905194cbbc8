"""The folder for git. It also has the options of the last import, and a list of the files that this import has written."""

from __future__ import annotations

import difflib
import math
from pathlib import Path

import yaml

from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.project.translate.project import Choices, digest
from osvc_ha.project.translate.services import REPORT, Import

SETTINGS = "import.yaml"
WRITTEN = ".written"
HEAD = "# The options of `osvc-ha import compose`. The next import repeats those that it is not given.\n"
GITIGNORE = ".gitignore"
# By name, because the folder may be the project's own directory.
IGNORED = f"""# The import makes these files anew from the Compose project. They may hold a secret that it has not recognised.
# To keep some in git, read them, and delete their line. osvc_ha never changes this file again.
/svc/
/cfg/
/sec/
/{REPORT}
/{WRITTEN}
"""


def read_choices(folder: Path, host: Host) -> Choices:
    """Return the options of the last import."""
    return read_choices_in(host.read(folder / SETTINGS) or "", folder / SETTINGS)


def spell_choices(choices: Choices) -> str:
    """Return the text of that file."""
    options = {key: list(value) if isinstance(value, tuple) else value for key, value in choices._asdict().items() if value}
    options.pop("generation", None)
    return HEAD + yaml.safe_dump(options, sort_keys=False)


def read_choices_in(text: str, file: object) -> Choices:
    """Return the options in the text of that file."""
    defaults = Choices()._asdict()
    del defaults["generation"]
    try:
        found = yaml.load(text, yaml.BaseLoader) or {}  # noqa: S506
    except yaml.YAMLError:
        found = None
    if not isinstance(found, dict):
        raise ConfigError(f"{file}: is no YAML with one option a line; correct it")
    # Earlier releases have stored an option that is gone. Where it has mattered, `networks` tells that too.
    found.pop("own_image", None)
    for key, value in found.items():
        several = isinstance(defaults.get(key), tuple)
        values = value if several and isinstance(value, list) else [value]
        if key not in defaults or not all(isinstance(each, str) for each in values):
            raise ConfigError(f"{file}: {key} is no option, or has a wrong value; there are {', '.join(defaults)}")
        found[key] = tuple(filter(None, values)) if several else value
    return Choices(**found)


def read_time(folder: Path) -> float:
    """Return when the last import was written; infinity before the first one."""
    return (folder / WRITTEN).stat().st_mtime if (folder / WRITTEN).exists() else math.inf


def write(result: Import, choices: Choices, folder: Path, dry_run: bool, host: Host, is_forced: bool = False) -> list[str]:
    """Write the folder, and return the difference from an earlier import. ConfigError over a file that a person has changed."""
    sums = _read_sums(folder, host)
    new = result.files()
    old = {name: (folder / name).read_bytes().decode(errors="replace") for name in {*sums, *new} if (folder / name).exists()}
    changed = sorted(name for name in {*old, *new} if old.get(name) != new.get(name))
    for name in (name for name in changed if name in old and _sum(old[name]) != sums.get(name) and not is_forced):
        raise ConfigError(
            f"{folder / name}: was changed by hand, and nothing was written; make that change in Compose, and delete this file"
        )
    if not dry_run:
        if not (folder / GITIGNORE).exists():
            host.replace(folder / GITIGNORE, IGNORED, 0o644)
        host.replace(folder / SETTINGS, spell_choices(choices), 0o644)
        for name in changed:
            host.replace(folder / name, new[name], 0o644) if name in new else host.remove(folder / name)
        host.replace(folder / WRITTEN, "".join(f"{_sum(text)} {name}\n" for name, text in sorted(new.items())), 0o644)
    versions = ((name, old.get(name, "").splitlines(), new.get(name, "").splitlines()) for name in changed if sums)
    return [line for name, before, after in versions for line in difflib.unified_diff(before, after, name, name, n=1, lineterm="")]


def has_changed(result: Import, folder: Path, host: Host) -> bool:
    """Do the services differ from the last import? The report does not count, because it also describes data that is being written."""
    sums = _read_sums(folder, host)
    new = {name: _sum(text) for name, text in result.files().items()}
    return bool(sums) and any(name != REPORT for name, _ in sums.items() ^ new.items())


def _read_sums(folder: Path, host: Host) -> dict[str, str]:
    ours = [line.split(" ", 1) for line in (host.read(folder / WRITTEN) or "").splitlines() if " " in line and "../" not in line]
    return {name: total for total, name in ours if not name.startswith("/")}


def _sum(text: str) -> str:
    """git may change the line ends."""
    return digest(text.replace("\r", ""), 16)
