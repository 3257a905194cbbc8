"""Copies a container's files to a node with rsync. Containers may be running at both ends, so both are confined."""

from __future__ import annotations

import os
import shlex
import tempfile
from functools import partial

from osvc_ha.agents.orders import Orders
from osvc_ha.machine.confinement import SOURCE, TARGET, VANISHED, confine_folder
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.parallel import run_together
from osvc_ha.machine.ssh import spell_remote_shell
from osvc_ha.planner.errors import ApplyError

RSYNC = ("rsync", "-aHAXs", "--no-devices", "--numeric-ids")
# The kernel dates a change by a coarse clock.
DATE_SLACK = 2.0


def run_rsync(source: str, root: str, name: str, node: str, orders: Orders, *options: str) -> None:
    """Copy a file or a folder of this node to a name below ``root`` on any node. A file that disappears meanwhile is no error.

    source: a path without symbolic links. root: a directory that no container can replace.
    """
    folder, file = (source, "") if os.path.isdir(source) else os.path.split(source)
    reading = confine_folder(SOURCE, "/", folder.lstrip("/"))
    writing = confine_folder(TARGET, root)
    if node == orders.local:
        argv = [*reading, *writing, *RSYNC, *options, f"{SOURCE}/{file}", f"{TARGET}/{name}"]
    else:
        remote = (f"--rsh={spell_remote_shell()}", f"--rsync-path={shlex.join((*writing, 'rsync'))}")
        argv = [*reading, *RSYNC, *options, *remote, f"{SOURCE}/{file}", f"{node}:{TARGET}/{name}"]
    done = orders.attempt(argv, seconds=LONGEST)
    if done.code not in (0, VANISHED):
        words = " ".join(done.words.splitlines()[:2]).replace(SOURCE, folder).replace(TARGET, root)
        raise ApplyError(f"rsync of {source} to {node}: {words}")


def copy_changes(source: str, root: str, name: str, node: str, orders: Orders, since: float, *options: str) -> None:
    """Copy what differs in a folder. A changed file may have its old size and date, so the kernel's own date of the change decides too.

    since: the time at which the first copy began, less DATE_SLACK.
    """
    copy = partial(run_rsync, source, root, name, node, orders, *options)
    with tempfile.NamedTemporaryFile() as names:
        find = ["find", source, "-type", "f", "-newerct", f"@{since:.0f}", "-fprintf", names.name, "./%P\\0"]
        run_together(partial(copy, "--delete", "--modify-window=-1"), partial(orders.run, find, seconds=LONGEST))
        if os.path.getsize(names.name):
            copy("--ignore-times", "--from0", f"--files-from={names.name}")
