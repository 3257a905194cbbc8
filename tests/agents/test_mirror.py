"""A Compose project with SQLite on a mirror, under the real agent and Docker, on nodes with their own kernels."""

import pytest

from osvc_ha import PROGRAM
from tests.support.clusters.uml_docker import DockerLab
from tests.support.runner.levels import why_not

pytestmark = [pytest.mark.only_on("3"), pytest.mark.timeout(5400), pytest.mark.skipif(bool(why_not("drbd")), reason=why_not("drbd") or "")]
SERVICE = "notes/svc/app"
SECONDS = 900
PROJECT = r"""mkdir -p /root/notes/data /root/image/bin /root/image/www/cgi-bin; cd /root/image
for file in /usr/bin/sqlite3 $(ldd /usr/bin/sqlite3 | grep -o '/[^ ]*'); do install -D $file .$file; done
cp /bin/busybox bin; for name in sh httpd; do ln -sf busybox bin/$name; done
page='#!/bin/sh\necho\n/usr/bin/sqlite3 -cmd ".timeout 9000" /data/notes.db %s\n'
printf "$page" '"INSERT INTO t VALUES ($QUERY_STRING)" && echo $QUERY_STRING' >www/cgi-bin/add
printf "$page" '"SELECT n FROM t"' >www/cgi-bin/list
chmod +x www/cgi-bin/*; echo notes >www/index.html
tar -c . | docker import -c 'CMD ["httpd", "-f", "-p8080", "-h", "/www"]' - notes
cd /root/notes; sqlite3 data/notes.db 'CREATE TABLE t (n INTEGER); INSERT INTO t VALUES (0)'
echo 'services: {app: {image: notes, restart: always, stop_signal: SIGKILL, network_mode: host, volumes: [./data:/data]}}' >compose.yaml
docker-compose up --detach
"""
WEB = """mkdir pages; echo kept >pages/page; chown 7:8 pages/page
echo 'services: {web: {image: notes, restart: always, stop_signal: SIGKILL, network_mode: host,' >compose.override.yaml
echo '  volumes: [./pages:/www], command: [httpd, -f, -p8081, -h, /www]}}' >>compose.override.yaml; docker-compose up --detach
"""
ASK = "for node in n1 n2 n3; do busybox timeout 6 busybox wget -qO- http://$node:8080/cgi-bin/{page} && break; done"
CLIENT = "for n in $(seq {first} 9999999); do {ask} >>/ctl/confirmed; sleep 1; done"


def read_confirmed(lab):
    files = (node.shared / "confirmed" for node in lab.nodes.values())
    return {int(word) for file in files if file.exists() for word in file.read_text().split()}


def await_commits(lab):
    before = len(read_confirmed(lab))
    return lab.until("more commits", lambda: len(read_confirmed(lab)) - before >= 3, bool, SECONDS)


def begin_client(lab, name):
    loop = CLIENT.format(first=max(read_confirmed(lab), default=0) + 1000, ask=ASK.format(page="add?$n"))
    lab.sh(name, f"setsid sh -c '{loop}' >/dev/null 2>&1 & echo $! >/run/client.pid")


def import_project(lab, more=""):
    """These nodes are too slow for short timers."""
    lab.sh("n1", f"set -e; {PROJECT}{more}")
    movable = "--movable app --movable web" if more else "--movable app"
    printed = run_command(lab, f"import compose {movable} --keep-timers --yes")
    assert "with its files by mirror" in printed


def cut_power(lab, victim):
    """A client on another node commits meanwhile."""
    client = lab.nodes[next(name for name in reversed(lab.names) if name != victim)]
    begin_client(lab, client.name)
    await_commits(lab)
    lab.nodes[victim].kill()
    await_commits(lab)
    client.must("kill $(cat /run/client.pid)")
    confirmed = read_confirmed(lab)
    assert {0, *confirmed} <= set(map(int, client.must(ASK.format(page="list"), 120).split()))
    lab.await_two_copies(client.name, SERVICE, SECONDS)
    lab.boot(victim)
    lab.await_whole(SECONDS)


def cut_cable(lab):
    """The container there waits for its writes, and no engine can stop it. Back in the network, the node lets go of everything."""
    victim = lab.await_two_copies("n1", SERVICE, SECONDS)
    other = next(name for name in lab.names if name != victim)
    begin_client(lab, victim)
    await_commits(lab)
    lab.cut(victim)
    lab.until(
        "a new Primary", lambda: any("ro:Primary" in lab.nodes[name].read("/proc/drbd") for name in {*lab.names} - {victim}), bool, SECONDS
    )
    lab.heal()
    lab.until(
        "its stop",
        lambda: [(one.avail, one.state) for one in lab.instances(other, SERVICE).values()].count(("down", "idle")),
        (2).__eq__,
        SECONDS,
    )
    await_commits(lab)
    lab.sh(victim, "kill $(cat /run/client.pid)")
    assert "ro:Primary" not in lab.nodes[victim].read("/proc/drbd")
    assert read_confirmed(lab) - set(map(int, lab.sh(other, ASK.format(page="list")).split())) == set()


def list_rows(lab):
    return set(map(int, lab.sh("n1", ASK.format(page="list")).split()))


def add_row(lab, number):
    lab.until("a commit", lambda: lab.nodes["n1"].run(ASK.format(page=f"add?{number}"), 120).out.split(), [str(number)].__eq__, SECONDS)


def run_command(lab, words):
    return lab.sh("n1", f"cd /root/notes; {PROGRAM} {words} >/ctl/command.log 2>&1; code=$?; cat /ctl/command.log; exit $code", 2 * SECONDS)


def change_way(lab, way):
    before = list_rows(lab)
    assert f"for its new way, {way}" in run_command(lab, f"import compose --replicate {way} --keep-timers --no-backup --yes")
    assert list_rows(lab) == before
    status = lab.nodes["n1"].run(f"{PROGRAM} status", 120).out
    assert ("osvc-ha import compose --replicate mirror --yes" in " ".join(status.split())) == (way != "mirror")


def restore_backup(lab):
    before = list_rows(lab)
    run_command(lab, "backup notes")
    add_row(lab, 2)
    run_command(lab, "restore notes --yes")
    assert list_rows(lab) == before


def leave_cluster(lab):
    add_row(lab, 3)
    before = list_rows(lab)
    run_command(lab, "leave notes --yes")
    assert set(map(int, lab.sh("n1", "sqlite3 /root/notes/data/notes.db 'SELECT n FROM t'").split())) == before
    assert not any("cs:" in node.read("/proc/drbd") for node in lab.nodes.values())


def test_a_project_on_a_mirror_loses_no_commit_with_any_node(agent, bench):
    """It then goes through the commands that touch its folder."""
    bench.clear()
    with DockerLab(agent) as lab:
        lab.make()
        import_project(lab)
        for victim in lab.names:
            cut_power(lab, victim)
        cut_cable(lab)
        for way in ("snapshots", "mirror"):
            change_way(lab, way)
        restore_backup(lab)


def test_two_mirrors_begin_on_two_nodes_and_come_back_to_compose(agent, bench):
    """The files of the second are copied to another node than the project's."""
    bench.clear()
    with DockerLab(agent) as lab:
        lab.make()
        import_project(lab, WEB)
        (node,) = lab.told("n1").object("notes/svc/web").placed()
        assert node != "n1" and lab.sh("n1", f"busybox wget -qO- http://{node}:8081/page") == "kept"
        lab.sh(node, "echo new >>/var/lib/osvc_ha/folders/notes.web/data/pages/page")
        leave_cluster(lab)
        assert lab.sh("n1", "cd /root/notes/pages; stat -c %u:%g page; cat page") == "7:8\nkept\nnew"
