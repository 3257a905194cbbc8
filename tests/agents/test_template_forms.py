"""Each agent validates every form of every template. That needs the config of a cluster, and no daemon."""

from contextlib import closing
from pathlib import Path

import pytest

from tests.support.clusters.agent_lab import OSVC_HA, Blueprint
from tests.support.clusters.ha_lab import OPEN_MONGO, OPEN_REDIS, TEMPLATES
from tests.support.nodes.namespaces import Machines

pytestmark = pytest.mark.timeout(300)
VALIDATE = {"2.1": "om {path} validate config", "3": "om {path} config validate"}
EVALUATE = {"2.1": "om {path} eval --kw DEFAULT.{key}", "3": "om {path} config eval --local --kw DEFAULT.{key}"}
DOCKER = "--env processes=false --kw container#1sentinel.type=docker --kw container#2server.type=docker"
RFC2136 = "--env provider=rfc2136 --env server=192.0.2.53:53 --env tsig_key_file=/etc/osvc_ha/credentials/tsig --env vip=192.0.2.1"
DISK = "--env nodes='n1 n2' --env disk=/dev/vg0/pg"
# Agent 3 takes a node for one that has DRBD when this program finds the kernel's module, and validates no keyword of disk.drbd elsewhere.
MODINFO = "/usr/local/sbin/modinfo"
HAS_DRBD = f"mkdir -p /var/lib/opensvc; printf '#!/bin/sh\\n' >{MODINFO}; chmod +x {MODINFO}; om node capabilities scan >/dev/null"
# Template -> what is changed in it, and on how many nodes the service then is.
FORMS = {
    "app": (("--env image=example/shop:1 --env engine=podman --kw container#1main.type=podman", 3),),
    "folder-copies": (("", 3),),
    "folder-snapshots": (("", 3),),
    "folder-mirror": (("", 3),),
    "folder-drbd": (("--env nodes='n1 n2'", 2),),
    "dns": (
        ("--env domain=ha.lab --env token_file=/etc/osvc_ha/credentials/cloudflare", 3),
        (f"--env domain=ha.lab {RFC2136} --env ingress=prod/svc/ingress --env 'global=*=round-robin redis=vip' --env nodes='n1 n2'", 2),
    ),
    "http-traefik": (("--env domain=ha.lab --env tls_cert=/etc/ha.pem --env tls_key=/etc/ha.key", 3),),
    "ingress-vip": (("--env address=10.77.0.100", 3),),
    "l4-ingress": (("", 3), ("--env bind=10.77.0.1,127.0.0.1 --env log=global --env nodes='n1 n2'", 2)),
    "mongodb": (
        (OPEN_MONGO, 3),
        ("--env domain=db.lab --env bind=*", 3),
        ("--env processes=false --env nodes='n1 n2'", 2),
        ("--env processes=false --kw container#1server.type=docker", 3),
    ),
    "etcd": (("", 3),),
    "postgres-patroni": (("", 3),),
    "postgres-pooler": (("", 3),),
    "postgres-drbd": ((DISK, 2),),
    "redis": (
        ("", 3),
        (OPEN_REDIS, 3),
        ("--env processes=false --env nodes='n1 n2'", 2),
        (DOCKER, 3),
        ("--env osvc.l4.auth=/etc/osvc_ha/credentials/redis --env quorum=2 --env follower_disabled=true", 3),
    ),
    "volume-cephfs": (
        ("--env device=10.0.0.1,10.0.0.2:/files --env key_file=/etc/ceph/files.keyring", 3),
        ("--env volume_kind=ceph --env nodes='n1 n2'", 2),
    ),
    "volume-drbd": ((DISK, 2),),
    "volume-glusterfs": (("--env device=n1:/v0 --env backup_servers='n2 n3'", 3),),
}
FAILOVER = {
    "app",
    "dns",
    "folder-copies",
    "folder-drbd",
    "folder-mirror",
    "folder-snapshots",
    "ingress-vip",
    "postgres-drbd",
    "volume-drbd",
}


@pytest.fixture(scope="module")
def node(agent):
    """n1 of three nodes, with osvc_ha installed. Its agent takes each driver for one that it can run."""
    with closing(Machines(1)) as machines:
        machines.boot("n1", agent.contents("n1", Blueprint()))
        done = machines.run("n1", [OSVC_HA, "install"], seconds=90.0)
        # Agent 3 does not answer without its daemon.
        assert done.code == (0 if agent.version == "2.1" else 6), done.words
        if agent.version == "3":
            machines.shell("n1", HAS_DRBD, 60.0)
        yield machines


@pytest.mark.parametrize("name", FORMS)
def test_a_template_is_valid_and_as_wide_as_its_nodes(agent, node, name):
    """The agent has nothing to say against any form of it, and nobody has to count nodes."""

    def run(line):
        return node.shell("n1", f"{line} 2>&1", 60.0).strip()

    for number, (values, width) in enumerate(FORMS[name]):
        path = f"prod/svc/{name}{number}"
        run(agent.words["create"].format(path=path, file=f"{TEMPLATES}/{agent.version}/{name}.conf", values=values))
        told = run(VALIDATE[agent.version].format(path=path))
        # Agent 3 prints the head of a table that has no rows.
        assert [line for line in told.splitlines() if line.strip() and not line.startswith(("LEVEL", "@"))] == [], values
        for key in ("flex_target", "flex_max") if name not in FAILOVER else ():
            assert run(EVALUATE[agent.version].format(path=path, key=key)) == str(width), f"{values}: {key}"


def test_every_template_was_tried():
    """None is left out above."""
    trees = Path(__file__).parents[2] / "service_templates"
    assert set(FORMS) == {file.stem for file in trees.glob("*/*.conf")}
