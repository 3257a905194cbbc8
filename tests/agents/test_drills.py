"""`osvc-ha drill` and `osvc-ha restart` on the real agents, with ssh between the nodes."""

import json
import os
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.clusters.agreement import agree
from tests.support.clusters.ha_lab import INGRESS, REDIS

pytestmark = [
    pytest.mark.timeout(600),
    pytest.mark.skipif(not (shutil.which("sshd") and shutil.which("nft")), reason="apt-get install openssh-server nftables"),
]
WEB = "prod/svc/web"
# Each node has a disk of its own, so a move loses the file.
WEB_CONF = """[DEFAULT]
nodes = n1 n2
orchestrate = ha
[app#1]
type = forking
start = /bin/sh -c 'cd /run; mkdir -p disk www; touch disk/osvc_ha_drill; mount --bind disk www; busybox httpd -p 8081 -h /etc'
stop = /bin/sh -c 'pkill busybox; umount -l /run/www'
check = /usr/bin/pgrep busybox
[env]
osvc.l4.enable = true
osvc.l4.port = 8080
osvc.l4.target_port = 8081
"""
# These need no command of the agent. tests/live/operations/test_drill.py has kill and pause.
OF_THE_MACHINE = ("haproxy", "slow", "partition", "power")


def drill(lab, node, words):
    verdict = json.loads(lab.shell(node, f"osvc-ha drill {words} --yes --rate 20 --format json; true"))
    verdict.pop("rates", None)
    print(lab.agent.version, words, verdict.get("outage"), verdict.get("stages"))
    return verdict


@pytest.mark.parametrize("fault", ["move", "daemon", *(pytest.param(fault, marks=pytest.mark.only_on("3")) for fault in OF_THE_MACHINE)])
def test_a_drill_leaves_the_service_whole(serving, fault):
    """From a replica's node. Redis may lose what its master had not replicated yet."""
    serving.open_ssh()
    old = serving.master()
    # Else the reboot would be that of this machine.
    reached = serving.shell(serving.others(old)[0], f"ssh -i {serving.agent.ssh_key} {old} readlink /proc/self/ns/pid")
    assert reached.strip() != os.readlink("/proc/self/ns/pid")
    before = serving.shell(old, "cat /var/lib/opensvc/osvcd.pid; pidof haproxy")
    with ThreadPoolExecutor() as pool:
        job = pool.submit(drill, serving, serving.others(old)[0], f"{REDIS} --fault {fault}")
        if fault == "power":
            serving.wait(f"{old} is reset", lambda: job.done() or not serving.machines.running(old))
            serving.machines.kill(old)
            serving.boot(old)
    verdict = job.result()
    assert verdict.get("lacks") == "" and verdict["lost"] <= (fault in ("partition", "power")), verdict
    happened = {
        "slow": verdict["outage"]["writer"] > 0.2,
        **dict.fromkeys(("haproxy", "daemon", "power"), before != serving.shell(old, "cat /var/lib/opensvc/osvcd.pid; pidof haproxy")),
    }
    assert happened.get(fault, serving.master() != old) and "osvc_ha" not in serving.shell(old, "nft list tables"), verdict
    agree(serving)


@pytest.mark.only_on("3")
def test_a_page_and_a_volume_are_drilled_and_their_service_returns(serving):
    """A volume that is not replicated fails its drill. Faults that would run the service twice are refused."""
    serving.open_ssh()
    serving.shell("n1", f"cat >/tmp/web.conf <<'END'\n{WEB_CONF}END")
    serving.make(WEB, "/tmp/web.conf", width=2)
    url = f"http://{serving.machines.addresses['n3']}:8080/hostname"
    serving.wait("the page", lambda: serving.placed(WEB) and "n1" in serving.shell("n3", f"busybox wget -qO- {url}; true"))
    serving.order("n3", "quorum", value="false")
    serving.wait("no quorum", lambda: not serving.cluster("n3").quorum_enabled)
    assert "a second time" in str(drill(serving, "n3", f"{WEB} --url {url} --fault partition"))
    serving.order("n3", "quorum", value="true")
    assert "nothing is mounted there" in str(drill(serving, "n3", f"{WEB} --mount /run/disk"))
    page = drill(serving, "n3", f"{WEB} --url {url}")
    assert page.get("passed") and page["outage"]["reader"] > 0.2 and page["leaders"] == ["n1", "n1"], page
    volume = drill(serving, "n3", f"{WEB} --mount /run/www")
    assert 0 < volume.get("lost", 0) < volume["acknowledged"] and serving.shell("n1", "ls /run/www") == "", volume
    serving.order("n1", "purge", seconds=90.0, path=WEB)


@pytest.mark.only_on("2.1")
def test_a_restart_runs_the_haproxy_that_is_installed_now(serving):
    """On every node, after its file was replaced as by a package. boot/test_2_maintenance.py has agent 3."""
    serving.open_ssh()
    stale = "for pid in $(pidof haproxy); do cmp -s /proc/$pid/exe /usr/sbin/haproxy || echo stale; done"
    for node in serving.names:
        assert serving.shell(node, f"cd /usr/sbin; cp haproxy new; echo >>new; mv new haproxy; {stale}")
    serving.shell("n1", f"osvc-ha restart {INGRESS} --yes")
    assert not any(serving.shell(node, stale) for node in serving.names)
    agree(serving)
