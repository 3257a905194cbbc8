"""Packs the running osvc_ha as a wheel, so that the nodes get this very version, from a checkout or from an installation."""

from __future__ import annotations

import io
import re
from collections.abc import Iterator
from functools import cache
from importlib.metadata import distribution
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

import osvc_ha
from osvc_ha.admin.install.places import find_places
from osvc_ha.version import of_build

SHARED = ("CHANGELOG.md", "docs", "hooks", "service_templates/2.1", "service_templates/3")
TAGS = "Wheel-Version: 1.0\nGenerator: osvc-ha\nRoot-Is-Purelib: true\nTag: py3-none-any\n"
REGULAR_FILE = 0o100000


@cache
def find_version() -> str:
    """Return the version that the nodes get. A checkout's has a digest of its uncommitted changes."""
    return str(vars(osvc_ha).get("__version__") or of_build())


@cache
def build_wheel() -> tuple[str, bytes]:
    """Return the file's name and content."""
    places = find_places()
    version = find_version()
    stem = f"osvc_ha-{version}"
    entries = {f"osvc_ha/{file.relative_to(places.package)}": file.read_bytes() for file in _list_files(places.package)}
    if "__version__" not in vars(osvc_ha):
        entries["osvc_ha/__init__.py"] += f'__version__ = "{version}"\n'.encode()
    for file in (file for name in SHARED for file in _list_files(places.share / name)):
        entries[f"{stem}.data/data/share/osvc-ha/{file.relative_to(places.share)}"] = file.read_bytes()
    # pip puts the node's Python into this line.
    entries[f"{stem}.data/scripts/osvc-ha"] = b"#!python\nfrom osvc_ha.cli import main\n\nmain()\n"
    metadata = str(distribution("osvc-ha").metadata)
    entries[f"{stem}.dist-info/METADATA"] = re.sub(r"(?m)^Version: .*", f"Version: {version}", metadata, count=1).encode()
    entries[f"{stem}.dist-info/WHEEL"] = TAGS.encode()
    entries[f"{stem}.dist-info/RECORD"] = "".join(f"{name},,\n" for name in (*entries, f"{stem}.dist-info/RECORD")).encode()
    packed = io.BytesIO()
    with ZipFile(packed, "w") as archive:
        for name, content in entries.items():
            entry = ZipInfo(name)
            entry.external_attr = (REGULAR_FILE | (0o755 if content.startswith(b"#!") else 0o644)) << 16
            archive.writestr(entry, content, ZIP_DEFLATED)
    return f"{stem}-py3-none-any.whl", packed.getvalue()


def _list_files(top: Path) -> Iterator[Path]:
    for file in (top, *sorted(top.rglob("*"))):
        if file.is_file() and file.suffix != ".pyc":
            yield file
