"""folder-snapshots.conf is folder-copies.conf with a few changes."""

BY_SNAPSHOTS = {
    "folder-copies": "folder-snapshots",
    "copies each change to the others within seconds": "sends a snapshot to the others every two seconds",
    "rsync and ssh": "btrfs, rsync and ssh",
    "-method": "method=snapshots -rescan -rsync",
    "max_age rescan allow_start_alone final_timeout rsync": "max_age allow_start_alone final_timeout",
    "@folder directory": "@folder method directory",
}


def by_snapshots(copies: str) -> str:
    """The source of folder-snapshots.conf."""
    for old, new in BY_SNAPSHOTS.items():
        if old not in copies:
            raise SystemExit(f"folder-copies.conf has no `{old}` any more; fix the table in {__file__}")
        copies = copies.replace(old, new)
    return copies
