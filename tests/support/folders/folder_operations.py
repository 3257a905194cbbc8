"""Generates what an application may do to its folder. Few names, one size and one date make different files look alike."""

import mmap
import os
import random
import shutil
import stat
from contextlib import suppress
from pathlib import Path

NAMES = ("a", "b", "c", "a-wal", "b-journal", "--delete", "- *", "[ab]", "#;", ".rsync-filter", 'q"\n\\#012\udcff', "é" * 127)
DATE = 1_700_000_000


def describe_tree(root):
    """Map each entry to everything that a copy keeps of it."""
    found = {}
    for path in list_paths(root):
        facts = path.lstat()
        if not stat.S_ISFIFO(facts.st_mode):
            content = os.readlink(path) if path.is_symlink() else path.is_file() and (path.read_bytes(), facts.st_mtime_ns)
            extended = {key: os.getxattr(path, key, follow_symlinks=False) for key in os.listxattr(path, follow_symlinks=False)}
            found[str(path.relative_to(root))] = (oct(facts.st_mode), facts.st_uid, facts.st_gid, extended, content)
    return found


def list_paths(root):
    return sorted(Path(folder, name) for folder, folders, files in os.walk(root) for name in (*folders, *files))


class Application:
    """Each method whose name begins with do_ is one operation."""

    def __init__(self, root, seed):
        self.root, self.chance = root, random.Random(seed)

    def work(self, count):
        operations = [name for name in dir(self) if name.startswith("do_")] + ["do_create", "do_make_directory"] * 2
        for name in self.chance.choices(operations, k=count):
            # The operation does not fit what is there.
            with suppress(OSError, IndexError, ValueError):
                getattr(self, name)()

    def pick(self, *kinds, also=()):
        return self.chance.choice(
            [*also, *(path for path in list_paths(self.root) if not kinds or stat.S_IFMT(path.lstat().st_mode) in kinds)]
        )

    def free_name(self):
        path = self.pick(stat.S_IFDIR, also=[self.root]) / self.chance.choice(NAMES)
        self.remove(path)
        return path

    def remove(self, path):
        shutil.rmtree(path) if path.is_dir() and not path.is_symlink() else path.unlink(missing_ok=True)

    def fill(self, path):
        path.write_bytes(self.chance.randbytes(8))
        os.utime(path, (DATE, DATE))

    def do_create(self):
        self.fill(self.free_name())

    def do_overwrite(self):
        self.fill(self.pick(stat.S_IFREG))

    def do_make_directory(self):
        (path := self.free_name()).mkdir()
        self.fill(path / "c")

    def do_remove(self):
        self.remove(self.pick())

    def do_rename(self):
        self.pick().rename(self.free_name())

    def do_swap_directories(self):
        one, other, spare = self.pick(stat.S_IFDIR), self.pick(stat.S_IFDIR), self.root / "spare"
        for old, new in ((one, spare), (other, one), (spare, other)):
            old.rename(new)

    def do_link(self):
        os.link(self.pick(stat.S_IFREG), self.free_name())

    def do_write_through_a_removed_link(self):
        os.link(self.pick(stat.S_IFREG), path := self.free_name())
        self.fill(path)
        path.unlink()

    def do_link_symbolically(self):
        self.free_name().symlink_to(self.chance.choice(("a", "b", ".")))

    def do_make_pipe(self):
        os.mkfifo(self.free_name())

    def do_truncate(self):
        os.truncate(self.pick(stat.S_IFREG), self.chance.choice((0, 3, 9000)))

    def do_write_by_mmap(self):
        with self.pick(stat.S_IFREG).open("r+b") as file, mmap.mmap(file.fileno(), 0) as memory:
            memory[-1] ^= 1

    def do_change_rights(self):
        os.chown(path := self.pick(stat.S_IFREG, stat.S_IFDIR), self.chance.randrange(3), self.chance.randrange(3))
        path.chmod(self.chance.choice((0, 0o644, 0o2750, 0o4755)))

    def do_toggle_attribute(self):
        path = self.pick(stat.S_IFREG, stat.S_IFDIR)
        os.removexattr(path, "user.tag") if "user.tag" in os.listxattr(path) else os.setxattr(path, "user.tag", b"1")

    def do_write_database(self):
        self.free_name().write_bytes(b"SQLite format 3\0" + self.chance.randbytes(8))
