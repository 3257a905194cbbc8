"""A commit in a mirror, against ext4 on plain DRBD, and its start.

Two User-Mode-Linux nodes have both on loop devices of one disk, and netem delays their packets. Each run is the median of SQLite's
commits: 200 at 0 ms, and else 9. With a rollback journal, the baseline has `synchronous = EXTRA`, without which it loses its last
commit. A start is that of a planned move. These figures had a steal time of over 30 %, which blurs those of the start and of 0 ms.
"""

from __future__ import annotations

import time
from dataclasses import replace

from stage import Say

from osvc_ha.lab.report import Case
from tests.support.folders.folder_nodes import DATA
from tests.support.folders.mirror_nodes import FOLDERS, PROGRAMS, MirrorLab

LEAST_RUNS = 3
CASES = {
    (milliseconds, journal): Case(f"SQLite with {title} in a mirror at {milliseconds} ms: a commit, against plain DRBD", "ms", (), 1.2)
    for milliseconds in (0, 20, 100)
    for journal, title in (("wal", "WAL"), ("delete", "a rollback journal"))
}
START = Case("mirror: a start, beyond that of a folder by snapshots", "s", (), 2.0)
FIGURES = (START, *CASES.values())
PLAIN = f"""cd {FOLDERS}; truncate -s 256M plain; truncate -s 8M notes; losetup --direct-io=on /dev/loop6 plain; losetup /dev/loop7 notes
cat >/etc/drbd.d/plain.res <<END
resource plain {{ device /dev/drbd5; disk /dev/loop6; meta-disk /dev/loop7;
    on n1 {{ address 10.77.0.1:7795; }} on n2 {{ address 10.77.0.2:7795; }} }}
END
echo 'global {{ usage-count no; }}' >/etc/drbd.d/global_common.conf; drbdadm create-md --force plain; drbdadm up plain"""
MOUNT = "drbdadm new-current-uuid --clear-bitmap plain/0; drbdadm primary plain; mkfs.ext4 -qE assume_storage_prezeroed=1 /dev/drbd5"


def measure(runs: int, say: Say) -> list[Case]:
    """The two take turns."""
    with MirrorLab() as lab:
        lab.boot()
        with lab.far_away("n3"):
            lab.do("n1", "start")
        lab.await_holders("n1", "n2")
        cases = [replace(START, runs=_time_starts(lab, runs))]
        for name in ("n1", "n2"):
            lab.sh(name, f"set -e; {PLAIN}")
        lab.expect("plain DRBD", lambda: " 5: cs:Connected" in lab.nodes["n1"].read("/proc/drbd"))
        lab.sh("n1", f"set -e; {MOUNT}; mount -o noatime /dev/drbd5 /srv/data")
        for (milliseconds, journal), case in CASES.items():
            lab.set_round_trip(milliseconds / 1000)
            count = 9 if milliseconds else 200
            turns = (f"{DATA} {journal} {count} full", f"/srv/data {journal} {count} extra") * runs
            times = [1000 * float(lab.sh("n1", f"{PROGRAMS} commit {words}")) for words in turns]
            say(f"{milliseconds} ms, {journal}: {' '.join(f'{one:.0f}' for one in times)}")
            cases.append(replace(case, runs=tuple(times[::2]), baseline=tuple(times[1::2])))
    return cases


def _time_starts(lab: MirrorLab, runs: int) -> tuple[float, ...]:
    """Both folders go to n2 and back, and are then stopped or on n1."""
    lab.do("n1", "start", "method=snapshots", service="snapshots")
    differences = []
    for old, new in (("n1", "n2"), ("n2", "n1")) * ((runs + 1) // 2):
        seconds = []
        for service, method in (("files", "method=mirror"), ("snapshots", "method=snapshots")):
            lab.do(old, "stop", method, service=service)
            began = time.monotonic()
            lab.do(new, "start", method, service=service)
            seconds.append(time.monotonic() - began)
        differences.append(seconds[0] - seconds[1])
    lab.do("n1", "stop", "method=snapshots", service="snapshots")
    return tuple(differences)
