"""The templates of the other methods of a folder are folder-copies.conf with a few changes."""

from collections.abc import Mapping

SOURCE = "folder-copies"
CHANGES: Mapping[str, Mapping[str, str]] = {
    "folder-snapshots": {
        "copies each change to the others within seconds": "sends a snapshot to the others every two seconds",
        "rsync and ssh": "btrfs, rsync and ssh",
        "-method": "method=snapshots -rescan -rsync",
        "max_age rescan allow_start_alone final_timeout rsync": "max_age allow_start_alone final_timeout",
        "@folder directory": "@folder method directory",
    },
    "folder-mirror": {
        "the active node copies each change to the others within seconds": "a write returns when two nodes have it",
        "rsync and ssh": "DRBD 8.4 and ssh",
        "-partner_timeout -headroom -method": "method=mirror -interval -max_age -rescan -rsync",
        "interval max_age rescan allow_start_alone final_timeout rsync": "partner_timeout headroom allow_start_alone final_timeout",
        "@folder directory": "@folder method directory",
        ", before the last copy.": ".\n# No engine can stop one whose writes wait for a majority. The folder's stop ends that one.",
        "@vacate;": "(@vacate);",
        "Each of these nodes has a copy.": "Two of these nodes have the data, and a majority of them records which.",
    },
}


def derive_source(name: str, copies: str) -> str:
    """The source of one of these templates."""
    for old, new in {SOURCE: name, **CHANGES[name]}.items():
        if old not in copies:
            raise SystemExit(f"{SOURCE}.conf has no `{old}` any more; fix the table in {__file__}")
        copies = copies.replace(old, new)
    return copies
