"""Finds the nodes of a DRBD lab that a test has not damaged. This check costs less CPU than a boot."""

from __future__ import annotations

import time

from osvc_ha.lab.uml.drbd import FOLDER, DrbdLab
from osvc_ha.lab.uml.lab import SNAPSHOT
from osvc_ha.lab.uml.writing import END
from osvc_ha.planner.errors import ApplyError

SECONDS = 15.0
# With suspended I/O an unmount would hang.
DEMOTE = f"""grep -qE ' s[-a-z]{{5}}$' /proc/drbd && exit 1
[ -e /run/writer.pid ] && {END}
for i in 1 2 3 4 5; do grep -q ' {FOLDER} ' /proc/mounts || break; umount {FOLDER} || sleep 0.2; done
! grep -q ro:Primary /proc/drbd || drbdsetup secondary 0"""
# The marks of a node: the files written since its boot, its processes, its mounts, and DRBD's resources. drbdadm writes /var/lib/drbd.
MARKS = """busybox sh -c '
find /changes ! -type d ! -path "/changes/var/lib/drbd/*" | xargs stat -c "%n %i %s %z"
ps -o stat,args | grep -E "^T|[o]svc_ha\\.|[d]rbd(adm|setup)" | grep -v /changes | sed "s/^[^T]\\S* *//"
cat /proc/mounts; grep cs: /proc/drbd; date +%s'"""
CLEAR = f"""drbdsetup down r0
busybox sh -c 'find /run/osvc_ha -mindepth 1 -maxdepth 1 ! -path "{SNAPSHOT}*" | xargs rm -rf /run/writer.pid; dmesg -c >/dev/null'"""


class ReusedLab(DrbdLab):
    """Remembers what each node looked like after its boot."""

    def __init__(self) -> None:
        super().__init__()
        self._after_boot: dict[str, list[str]] = {}

    def start_daemons(self, name: str) -> None:
        super().start_daemons(name)
        self._after_boot[name] = self.nodes[name].must(MARKS).splitlines()[:-1]

    def undamaged(self) -> list[str]:
        """Take DRBD down, and return the nodes that are then as after their boot."""
        # Every Primary first, because a Primary that loses its peer calls the fence handler.
        demoted = [name for name in self.names if self._output(name, DEMOTE) is not None]
        return [name for name in demoted if self._is_as_after_boot(self._output(name, f"{CLEAR}\n{MARKS}"), name)]

    def _is_as_after_boot(self, output: str | None, name: str) -> bool:
        if output is None:
            return False
        *marks, clock = output.splitlines()
        return marks == self._after_boot[name] and abs(int(clock) - time.time()) < SECONDS

    def _output(self, name: str, command: str) -> str | None:
        try:
            return self.nodes[name].must(command, SECONDS)
        except ApplyError:
            return None
