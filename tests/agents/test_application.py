"""docs/applications.md on the real agents, with Docker. The application is Kinto from the Python index, with PostgreSQL and Redis."""

import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from osvc_ha.host import Host
from tests.support.clusters.agent_lab import OSVC_HA
from tests.support.clusters.ha_lab import HaLab
from tests.support.inputs.planted import plant, until
from tests.support.nodes import containers

KINTO = Path(sys.prefix, "versions", "kinto")
WHY_NOT = containers.why_not_docker() or ("" if KINTO.exists() else "Kinto is not installed; `make test-agent ALL=1` installs it")
pytestmark = [pytest.mark.only_on("3"), pytest.mark.timeout(1500), pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT)]
APP, STORES = "prod/svc/kinto", ("prod/svc/ingress", "prod/svc/etcd", "prod/svc/pg", "prod/svc/redis")
# The image has Kinto's settings. Its programs are mounted from the node, which saves copying them.
IMAGE = f"""mkdir -p /root/image/tmp; cd /root/image; for name in bin lib lib64; do ln -sfn usr/$name $name; done
cat >kinto.ini <<END
[server:main]
use = egg:waitress#main
listen = *:80
[app:main]
use = egg:kinto
kinto.storage_backend = kinto.core.storage.postgresql
kinto.permission_backend = kinto.core.permission.postgresql
kinto.cache_backend = kinto.core.cache.redis
kinto.cache_url = redis://redis:6379/0
kinto.userid_hmac_secret = lab
multiauth.policies = basicauth
END
cat >kinto <<'END'
export KINTO_STORAGE_URL=$DB_URL KINTO_PERMISSION_URL=$DB_URL
exec {KINTO}/bin/kinto ${{1:-start}} --ini /kinto.ini
END
tar -c . | docker import --change 'CMD ["/bin/sh", "/kinto"]' - kinto:1"""
MOUNTS = f"/usr:/usr:ro {KINTO}:{KINTO}:ro"
VALUES = f"""--env image=kinto:1 --env health=http:/v1/__lbheartbeat__ --env 'container_mounts={MOUNTS}' --env container_args=--init
    --env osvc.bind.db=prod/svc/pg --env osvc.bind.redis=prod/svc/redis --env osvc.bind.redis.password=false"""
CONTAINER = "prod..kinto.container.1main"


def prepare(lab):
    def node(name):
        containers.run_docker(lab.machines, name)
        lab.shell(name, f"mkdir -p /var/notes; {IMAGE}")

    lab.open_ssh()
    with ThreadPoolExecutor() as pool:
        list(pool.map(node, lab.names))


def create_stores(lab):
    for kind, name, client, answer in (
        ("postgres", "pg", 'psql -Atc "SELECT 7" "{}"', "7"),
        ("redis", "redis", 'redis-cli -u "{}" ping', "PONG"),
    ):
        url = lab.shell("n1", f"{OSVC_HA} create {kind} prod/svc/{name} --yes", 900).strip()
        assert lab.shell("n2", client.format(url)).strip() == answer


def deploy(lab):
    said = lab.shell("n1", f"{OSVC_HA} create app {APP} {' '.join(VALUES.splitlines())} --yes", 600)
    assert said == f"{APP} is up; its port on every node is 8080\n"
    lab.shell(running(lab), f"docker exec {CONTAINER} /bin/sh /kinto migrate")


@pytest.fixture
def lab(agent, bench):
    return bench.take(f"application {agent.version}", lambda: HaLab(agent), prepare, create_stores, deploy)


def running(lab, other_than=""):
    """The application's node, once the agents have nothing more to do."""
    until("one instance", lambda: len(nodes := lab.placed(APP)) == 1 and other_than not in nodes)
    return lab.placed(APP)[0]


def curl(lab, node, route, *more):
    words = ["curl", "-sfm2", "-ua:b", *more, f"http://{lab.machines.addresses[node]}:8080/v1/{route}"]
    return Host().run(lab.machines.outside(words)).out


def write(lab, node):
    """Commit something, and return its route. The heartbeat writes to Redis."""
    route = f"buckets/b{time.time_ns()}"
    assert Host().wait(lambda: bool(curl(lab, node, route, "-XPUT") and curl(lab, node, "__heartbeat__")), 120, 0.1)
    return route


def test_people_get_working_urls_and_free_ports(lab):
    """A second Redis clashes with nothing, and a node without the program stops the command before any change."""
    write(lab, "n2")
    assert lab.shell("n3", f'psql -Atc "SELECT count(*) > 0 FROM objects" "$({OSVC_HA} url {APP} db --password)"') == "t\n"
    assert ":PASSWORD@" in lab.shell("n3", f"{OSVC_HA} url {APP}")
    assert "--env osvc.l4.port=6380 --env port=16380 --env sentinel_port=26380" in lab.shell("n2", f"{OSVC_HA} create redis prod/svc/cache")
    done = lab.osvc_ha("n1", "create", "redis", "prod/svc/cache", "--env=redis_server=/no/redis", "--yes", seconds=120)
    assert done.code == 4 and "n3: " in done.err and "prod/svc/cache" not in lab.cluster("n1").objects


def test_a_container_that_fails_is_restarted_twice_and_then_moved(lab):
    """It dies, hangs, and dies. A rotation meanwhile leaves it working, with the old login and then with the new one."""
    node, route = running(lab), write(lab, "n2")
    lab.shell("n3", f"{OSVC_HA} rotate-password {APP} --yes")
    assert curl(lab, "n2", route) and curl(lab, "n2", "__heartbeat__")
    for signal in ("KILL", "STOP", "KILL"):
        assert running(lab) == node
        until("healthy", lambda: lab.file(node, "/run/osvc_ha/applications/prod.kinto/health").read_text() == "healthy")
        lab.shell(node, f"kill -{signal} $(pgrep -nf 'bin/kinto [s]tart')")
        began = time.monotonic()
        write(lab, "n2")
        print(f"SIG{signal}: serves after {time.monotonic() - began:.1f} s")
    running(lab, other_than=node)
    lab.shell("n3", f"{OSVC_HA} rotate-password {APP} --finish --yes")
    assert write(lab, "n2") and curl(lab, "n2", route)


def whole(lab):
    found = lab.cluster("n1").objects
    return all([(seen.avail, seen.state) for seen in found[path].instances.values()] == [("up", "idle")] * 3 for path in STORES)


def test_the_application_outlives_a_drain(lab):
    """Meanwhile the audit allows no other node to stop."""
    until("whole stores", lambda: whole(lab))
    node = running(lab)
    witness = lab.others(node)[0]
    route = write(lab, witness)
    lab.shell(node, "om node drain")
    until("a drained node", lambda: not any(node in service.placed() for service in lab.cluster(witness).objects.values()))
    assert write(lab, witness) and curl(lab, witness, route)
    assert "prod/svc/pg" in json.loads(lab.osvc_ha(witness, "audit", "--without", witness, "--format=json", seconds=120).out)["harmed"]
    lab.order(node, "thaw_node")
    until("whole stores", lambda: whole(lab))
    assert running(lab) != node


def take_the_doctors_timers(lab):
    """`doctor --fix` would also change the kernel of this machine, so only this one fix is made."""
    lab.order("n1", "patience", timeout="15s", interval="5s", ready="5s")
    checks = json.loads(lab.osvc_ha("n1", "doctor", "--format=json", seconds=120).out)["checks"]
    fix = next(check["fix"] for check in checks if check["name"] == "takeover")
    lab.shell("n1", fix)
    for node in lab.others("n1"):
        lab.shell(node, fix[fix.index("om node") :])
    lab.wait_complete()


def cut(lab, node):
    """Compare the audit with a power cut."""
    until("whole stores", lambda: whole(lab))
    witness, home = lab.others(node)[0], running(lab)
    route, before = write(lab, witness), {path: service.placed() for path, service in lab.cluster(witness).objects.items()}
    lab.shell(before["prod/svc/notes"][0], f"touch /var/notes/{node}")
    audit = json.loads(lab.osvc_ha(witness, "audit", "--format=json", seconds=120).out)["services"]
    # Which member leads is no matter of instances.
    predicted = {path: row[node]["outcome"].replace("moves", "goes on" if path in STORES else "moves") for path, row in audit.items()}
    began, seen = time.monotonic(), {}
    lab.cut_power(node)
    write(lab, witness)
    print(f"{node} is cut, the application was on {home}: serves after {time.monotonic() - began:.1f} s, predicted {audit[APP][node]}")

    def is_as_predicted():
        found = lab.cluster(witness).objects
        for path in before:
            # The agents forget a service whose only node is lost.
            now = set(found[path].placed() if path in found else ()) - {node}
            seen[path] = "is down" if not before[path] else "stops" if not now else "goes on" if now <= set(before[path]) else "moves"
            if path == "prod/svc/notes" and now and not lab.file(min(now), f"/var/notes/{node}").exists():
                seen[path] = "loses data"
        # A service that stops has had the time for a move.
        return seen == predicted and time.monotonic() - began > 25

    Host().wait(is_as_predicted, 60, 2)
    assert seen == predicted and len(seen) == 12 and curl(lab, witness, route)


def power_on(lab, node):
    lab.boot(node)
    containers.run_docker(lab.machines, node)
    lab.open_ssh()
    lab.wait_complete()


def test_the_audit_predicts_a_power_cut_of_each_node_and_no_commit_is_lost(lab):
    """The application's own node is the first."""
    plant(lab)
    take_the_doctors_timers(lab)
    for node in sorted(lab.names, key=running(lab).__ne__):
        cut(lab, node)
        power_on(lab, node)


def test_a_purge_ends_the_logins_and_leaves_the_data(lab, bench):
    """No node keeps a file or a network of the application."""
    until("whole stores", lambda: whole(lab))
    lab.shell("n1", f"om {APP} purge")
    until("no service", lambda: "kinto" not in lab.shell("n1", "om '**' ls"), 420)
    asked = "SELECT datname FROM pg_database WHERE oid > 16000 UNION SELECT usename FROM pg_user WHERE usename ~ 'kinto'"
    assert lab.shell("n1", f'psql -Atc "{asked}" "$({OSVC_HA} url prod/svc/pg --password)"') == "kinto\n"
    assert not [
        node for node in lab.names if "kinto" in lab.shell(node, "ip netns; docker network ls; ls /run/osvc_ha/applications || true")
    ]
    bench.clear()
