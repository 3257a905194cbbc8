"""Gitea runs under Compose, goes through docs/servers.md and docs/compose.md, and outlives each node. So does WordPress.

Agent 2.1 has no `init`, and follows docs/start.md. It has no DNS service here.
Each test begins where the last has ended. The seconds are printed beside their limits, and are not asserted.
"""

import json
import re
import shlex
import shutil
import signal
import subprocess
import time
from contextlib import contextmanager

import pytest

from tests.support.calls.pasted import NODES
from tests.support.clusters.boot_lab import BEYOND, BootLab
from tests.support.nodes.namespaces import NETWORK
from tests.support.sites import wordpress_site
from tests.support.sites.gitea_site import FILES, HOME, NAME
from tests.support.sites.journey import (
    MOVE,
    PREPARE,
    TRIAL,
    attempt,
    await_copies,
    begin,
    begin_with_init,
    damaged,
    make_bare_lab,
    tell,
    why_not,
)

pytestmark = pytest.mark.timeout(1500)
GITEA, TRAEFIK = "gitea/svc/server", "gitea/svc/traefik"
BLOG, QUEUE = "blog/svc/wordpress", "blog/svc/queue"
OLD = "docker ps -qf label=com.docker.compose.project"
POLICIES = f"docker inspect -f {{{{.HostConfig.RestartPolicy.Name}}}} $({OLD})"
FOLDERS = "/var/lib/osvc_ha/folders"
NOTES = """
services:
  index:
    image: postgres:17
    command: [postgres, -c, shared_preload_libraries=pg_stat_statements]
    environment: {POSTGRES_USER: notes, POSTGRES_PASSWORD: notes, POSTGRES_DB: notes, POSTGRES_INITDB_ARGS: --locale=C}
    volumes: [./init.sql:/docker-entrypoint-initdb.d/init.sql:ro, data:/var/lib/postgresql/data]
  client:
    image: postgres:17
    restart: always
    entrypoint: [sh, -c, 'while psql -At "host=index user=guest password=guest dbname=notes" -c "TABLE facts"; do sleep 1; done']
volumes: {data: {}}
"""
INIT = """CREATE ROLE guest LOGIN PASSWORD 'guest' IN ROLE pg_read_all_data, pg_read_all_settings
CREATE TABLE runs AS SELECT 1
CREATE VIEW facts AS SELECT count(*), (SELECT min(datcollate) FROM pg_database), current_setting('shared_preload_libraries') FROM runs
"""


STORES = """
services:
  documents:
    image: mongo:8
    command: [--wiredTigerCacheSizeGB, "0.25"]
    volumes: [documents:/data/db]
  cache:
    image: redis:8
    entrypoint: [sh, -c, 'exec docker-entrypoint.sh redis-server --requirepass "$$REDIS_PASSWORD" --maxmemory 77mb']
    environment: {REDIS_PASSWORD: built-in}
  rows:
    image: postgres:17
    environment: {POSTGRES_HOST_AUTH_METHOD: trust, POSTGRES_USER: postgres, POSTGRES_PASSWORD: "", POSTGRES_DB: rows}
    volumes: [rows:/var/lib/postgresql/data]
  counter:
    image: python:3
    restart: always
    init: true
    command: [python3, -u, /count.py]
    volumes: [./count.py:/count.py:ro]
volumes: {documents: {}, rows: {}}
networks: {default: {internal: true}}
"""
# Its URL of MongoDB is that of a single server. PostgreSQL answers a login that needs no password with R and four zeros.
COUNT = """
import pymongo, redis, socket, time
counts, cache = pymongo.MongoClient("mongodb://documents/app").app.counts, redis.Redis("cache", password="built-in", socket_timeout=5)
while True:
    try:
        with socket.create_connection(("rows", 5432), 5) as rows:
            rows.sendall(bytes.fromhex("0000001700030000") + b"user\\0postgres\\0\\0")
            trusted = rows.recv(9) == bytes.fromhex("520000000800000000")
        counts.insert_one({})
        print("counted", counts.count_documents({}), cache.incr("count"), cache.config_get("maxmemory")["maxmemory"], trusted)
    except Exception as error:
        print(repr(error))
    time.sleep(0.5)
"""


@pytest.fixture
def lab(agent, bench):
    if why := why_not():
        pytest.skip(why)
    if agent.version == "3":
        return bench.take("journey 3", lambda: make_bare_lab(agent), begin_with_init)
    return bench.take("journey 2.1", lambda: BootLab(agent, "13"), begin)


def await_name(lab, *nodes):
    if lab.agent.version == "3":
        lab.await_name(NAME, *nodes)


def without_rsync(lab, node):
    return damaged(lab, node, "mv /usr/bin/rsync /root", "mv /root/rsync /usr/bin")


@contextmanager
def moving_until(lab, words):
    """Yields the process of the last command on n1, when it has printed these words."""
    argv = [
        *lab.machines._on("n1", {}),
        "sh",
        "-c",
        f"cd {HOME}; echo $$ >/run/import.pid; exec env --default-signal {MOVE} >/root/import.log 2>&1",
    ]
    with subprocess.Popen(argv, stdin=subprocess.DEVNULL) as command:
        log = lab.file("n1", "/root/import.log")
        try:
            assert lab.machines._host.wait(lambda: command.poll() is not None or (log.exists() and words in log.read_text()), 400, 0.1)
            assert command.poll() is None
            yield command
        finally:
            command.wait(600)
            # After a boot the node's files are at another path.
            log = lab.file("n1", "/root/import.log")
            lab.seen = log.read_text()
            log.unlink()
            tell(f"{MOVE}: exit code {command.returncode}\n{lab.seen}")


def assert_under_compose(lab, name):
    """It also takes a write, which the import has to bring along later."""
    assert lab.shell("n1", POLICIES).split() == ["always"] * 4
    lab.wait("Gitea", lambda: lab.user.is_served("n1"))
    lab.user.commit("n1", name)
    lab.user.assert_reads_all("n1")
    assert not [node for node in NODES if "gitea.server" in lab.shell(node, "docker ps")]


@pytest.mark.only_on("3")
def test_bad_input_no_ssh_key(lab):
    """The message has the remedy."""
    with damaged(lab, "n1", "mv /root/.ssh /root/ssh", "rm -rf /root/.ssh; mv /root/ssh /root/.ssh"):
        done = attempt(lab, MOVE)
    assert done.code == 4 and "reaches no majority" in done.out and "doctor --fix" in done.out


@pytest.mark.only_on("3")
def test_bad_input_no_rsync_a_full_disk_and_a_taken_port(lab):
    """One trial names all of them, and Gitea is not away for a moment."""
    fill = f"mkdir -p {FOLDERS}; mount -t tmpfs -o size=64k full {FOLDERS}; cat /dev/zero >{FOLDERS}/zeros; true"
    squat = damaged(lab, "n2", "systemd-run --unit=squatter busybox httpd -fp 443", "systemctl stop squatter")
    with lab.user.watching("n1") as gaps, without_rsync(lab, "n2"), damaged(lab, "n3", fill, f"umount {FOLDERS}"), squat:
        done = attempt(lab, MOVE)
    assert done.code == 4 and f"n3 has 0 MB free in {FOLDERS}" in done.out
    assert re.search("n1 could not send files to n2: [^.]*rsync", done.out)
    assert re.search("n2: gitea/svc/traefik needs a port, and port 443 is taken by busybox.*squatter", done.out)
    assert "stopping" not in done.out and not [gap for gap in gaps if gap[1] - gap[0] > 5]


@pytest.mark.only_on("3")
def test_bad_input_drbd_is_not_installed(lab):
    """The trial of a single folder names both nodes of its volume."""
    done = attempt(lab, f"osvc-ha import folder {HOME}/certs gitea/svc/files --replicate drbd:100M")
    assert done.code == 4 and all(re.search(f"{node}: [^(]*drbd", done.out) for node in ("n1", "n2"))


@pytest.mark.only_on("3")
def test_bad_input_a_sender_fails_after_the_trial(lab):
    """The wait ends at once, before Gitea is stopped. Nothing of the service stays."""
    with moving_until(lab, f"om {GITEA} create") as command, without_rsync(lab, "n3"):
        command.wait(200)
    assert command.returncode == 5 and "cannot send its files to n3" in lab.seen and "stopping gitea" not in lab.seen
    assert GITEA not in lab.status("n2")[1]["states"]


@pytest.mark.parametrize(
    ("number", "words"),
    [
        pytest.param(signal.SIGTERM, ": copying the rest of the data of db", marks=pytest.mark.only_on("3")),
        (signal.SIGHUP, f"n1: om {GITEA} instance provision"),
    ],
)
def test_bad_input_a_signal_while_gitea_is_stopped(lab, number, words):
    """During the copy, and while the new container starts."""
    with moving_until(lab, words) as command:
        lab.shell("n1", f"kill -{number} $(cat /run/import.pid)")
    assert command.returncode == 130 and "stopping gitea" in lab.seen and "everything runs as before" in lab.seen
    assert_under_compose(lab, f"after-{number.name}")


@pytest.mark.only_on("3")
def test_bad_input_a_power_cut_in_the_middle_of_the_adoption(lab):
    """The old server has stopped, and its copy is not whole. The original serves again after the boot."""
    # Under Compose a power cut would take the session and the last files, with or without an import.
    lab.shell("n1", "docker exec gitea-redis-1 redis-cli save && sync")
    with moving_until(lab, ": copying the rest of the data of db") as command:
        lab.cut_power("n1")
        command.wait(60)
        lab.boot("n1")
        lab.file("n1", "/root/import.log").touch()
    lab.wait("the agents", lambda: lab.osvc_ha("n1", "status", "gitea/svc/redis").code == 0)
    assert_under_compose(lab, "after-the-power-cut")


def test_the_import_ends_with_gitea_at_every_node(lab):
    """The trial speaks of what would happen. Afterwards neither the audit nor the doctor has work left."""
    trial = attempt(lab, TRIAL)
    assert trial.code == 0 and "would be stopped: gitea" in trial.out and "the timers would be changed" in trial.out
    assert_under_compose(lab, "after-the-trial")
    with lab.user.watching("n1") as gaps:
        done = attempt(lab, MOVE)
    tell(f"Gitea was away for {sum(end - start for start, end in gaps):.1f} s; the limit is {lab.own_restart + 20:.1f} s")
    # Only `init` has made a DNS service.
    count = 9 if lab.agent.version == "3" else 8
    assert done.code == 0 and f"none of {count} services would stop" in done.out
    await_name(lab, *NODES)
    lab.user.assert_reads_all(*NODES)
    lab.user.commit("n3", "imported")
    assert not lab.shell("n1", OLD)
    assert "postgresql://127.0.0.1:15432" in lab.osvc_ha("n2", "status").out
    fixes = json.loads(lab.osvc_ha("n1", "doctor", "--fix", "--format=json").out)["fixes"]
    assert [fix for fix in fixes if fix["check"] not in BEYOND] == []


def assert_ssh_only_by_the_listener(lab, witness):
    """The listener of another node needs the node port, and the client outside is refused there."""
    service = lab.cluster(witness).object(GITEA)
    (home,) = service.placed()
    for node in lab.alive():
        lab.wait(f"ssh through {node}", lambda node=node: lab.user.read_greeting(node, 222).startswith(b"SSH-"))
    assert lab.user.read_greeting(home, int(service.env["osvc.l4.port222.target_port"])) == b""


@pytest.mark.parametrize("lost", NODES)
def test_gitea_outlives_a_power_cut_and_the_node_serves_again(lab, lost):
    """No command is typed. The timeline tells the failover, and no container of Compose comes back."""
    witness, living = lab.others(lost)[-1], lab.others(lost)
    (home,) = lab.cluster(witness).object(GITEA).placed()
    predicted = json.loads(lab.osvc_ha(witness, "audit", "--format=json").out)["services"][GITEA][lost]["seconds"]
    await_copies(lab, home)
    began = time.time()
    lab.cut_power(lost)
    assert lab.machines._host.wait(lambda: lab.user.is_served(witness, 2.0), 300, 0.25)
    away = time.time() - began
    lab.missed(lost)
    lab.wait("both nodes", lambda: all(map(lab.user.is_served, living)))
    lab.user.assert_reads_all(*living)
    await_name(lab, *living)
    if lost == home:
        tell(f"{lost} ran Gitea: away for {away:.1f} s; the limit is {15 + lab.own_start:.1f} s")
        tell(f"the audit has predicted {predicted} s, and it took {away - lab.own_start:.1f} s without Gitea's own start")
        events = json.loads(lab.osvc_ha(witness, "timeline", GITEA, "--format=json").out)["events"]
        print(*(f"{one['at'] - began:5.1f} s  {one['node']}  {one['stage']:11}  {one['text'][:90]}" for one in events), sep="\n")
        stages = [one["stage"] for one in events if one["at"] > began and one["stage"] != "proxy moved"]
        assert list(dict.fromkeys(filter(None, stages)))[:3] == ["noticed", "asked", "started"]
    assert "although both nodes are up" not in lab.osvc_ha(witness, "status").out
    lab.user.commit(witness, f"without-{lost}")
    began = time.time()
    lab.boot(lost)
    assert lab.machines._host.wait(lambda: lab.user.is_served(lost) or lab.alive() != NODES, 400, 2.0), lab.osvc_ha(witness, "status").out
    assert lab.alive() == NODES, "an agent has crashed its node"
    lab.await_serving(witness)
    tell(f"{lost} has booted, and everything serves after {time.time() - began:.0f} s")
    lab.user.assert_reads_all(*NODES)
    assert not lab.shell(lost, OLD)
    assert_ssh_only_by_the_listener(lab, witness)
    await_name(lab, *NODES)


@pytest.mark.only_on("3")
def test_a_new_server_with_the_name_of_a_dead_node_gets_the_certificate_and_the_record(lab):
    """It has another address. Gitea then runs there, with its repositories."""
    lab.cut_power("n3")
    lab.missed("n3")
    lab.rent_anew("n3", f"{NETWORK}.33")
    lab.run_on_laptop(f"osvc-ha --host root@{lab.machines.addresses['n2']} replace-node n3 root@{NETWORK}.33 --yes")
    lab.user.assert_reads_all(*NODES)
    await_name(lab, *NODES)
    assert lab.shell("n3", "cat /etc/osvc_ha/credentials/dns.*") == (lab.home / "tsig").read_text()
    lab.shell("n1", f"om {GITEA} switch --to n3 --wait")
    lab.await_serving()
    lab.user.assert_reads_all(*NODES)


def change_image(lab, script):
    """Give the tag of PostgreSQL another image on n1, as a pull would."""
    settings = """-c 'ENTRYPOINT ["docker-entrypoint.sh"]' -c 'CMD ["postgres"]'"""
    run = f"docker run --name next --entrypoint sh postgres:17 -c {shlex.quote(script)}"
    lab.shell("n1", f"{run} && docker commit {settings} next postgres:17 && docker rm next")


@pytest.mark.only_on("3")
def test_a_new_minor_image_is_a_rolling_restart_and_a_major_one_is_refused(lab):
    """The refusal changes nothing, and names the command that upgrades."""
    change_image(lab, "touch /minor")
    done = attempt(lab, PREPARE[-1])
    assert done.code == 0 and done.out.count("gitea/svc/db: restarting on") == 3
    for node in NODES:
        lab.shell(node, "docker exec $(docker ps -qf name=osvc_ha.gitea.db) test -e /minor")
    lab.user.assert_reads_all(*NODES)
    lab.shell("n1", "docker tag postgres:17 postgres:minor")
    change_image(lab, "printf '#!/bin/sh\\necho \"postgres (PostgreSQL) 18.0\"' >$(which postgres)")
    done = attempt(lab, PREPARE[-1])
    lab.shell("n1", "docker tag postgres:minor postgres:17")
    assert done.code == 4 and "`osvc-ha upgrade gitea/svc/db --new-image`" in done.out
    lab.await_serving()


@pytest.mark.only_on("3")
def test_a_new_project_runs_its_init_script_once(lab):
    """Its database has the locale C and a preloaded library. The client has the server's image, and a role of the script."""
    lab.shell("n1", "mkdir /root/notes")
    lab.file("n1", "/root/notes/compose.yaml").write_text(NOTES)
    lab.file("n1", "/root/notes/init.sql").write_text(INIT)
    done = attempt(lab, f"cd /root/notes; {PREPARE[-1]}")
    assert done.code == 0 and "notes/svc/index (index): replicated postgres, with its own image" in done.out
    assert "none of 13 services would stop" in done.out
    lab.await_serving()
    (home,) = lab.cluster("n1").object("notes/svc/client").placed()
    lab.wait("the client's answer", lambda: "1|C|pg_stat_statements" in lab.shell(home, "docker logs notes.client 2>&1"))
    lab.shell("n1", "osvc-ha remove notes --yes")
    assert not [node for node in NODES if "notes.index" in lab.shell(node, "docker ps -a")]


def read_counts(lab, node, container):
    """The two counts of the client's last line; nothing while one of its stores is not as it was."""
    found = re.fullmatch(rf"counted (\d+) (\d+) {77 << 20} True", lab.shell(node, f"docker logs --tail 1 {container} 2>&1; true").strip())
    return found and (int(found[1]), int(found[2]))


def await_counts_above(lab, before):
    (home,) = lab.cluster("n1").object("stores/svc/counter").placed()
    lab.wait("higher counts", lambda: (now := read_counts(lab, home, "stores.counter")) and min(now) > max(before))
    return read_counts(lab, home, "stores.counter") or before


@pytest.mark.only_on("3")
def test_stores_with_and_without_a_password_serve_only_their_project(lab):
    """MongoDB and PostgreSQL ask for none, and Redis' is built into the client. They go on counting after the import and a switchover."""
    shutil.copytree(FILES, lab.file("n1", "/root/images"))
    lab.shell("n1", "/root/images/make-client-images && mkdir /root/stores")
    lab.file("n1", "/root/stores/compose.yaml").write_text(STORES)
    lab.file("n1", "/root/stores/count.py").write_text(COUNT)
    lab.shell("n1", "cd /root/stores; docker compose up --detach")
    lab.wait("the client under Compose", lambda: read_counts(lab, "n1", "stores-counter-1"))
    for line in (PREPARE[-1], MOVE):
        done = attempt(lab, f"cd /root/stores; {line}")
        assert done.code == 0
    last = re.findall(r"counted (\d+) (\d+)", lab.shell("n1", "docker logs stores-counter-1"))[-1]
    (home,) = lab.cluster("n1").object("stores/svc/counter").placed()
    counts = await_counts_above(lab, tuple(map(int, last)))
    assert int(re.search(r"counted (\d+)", lab.shell(home, "docker logs stores.counter"))[1]) > int(last[0])
    for name in ("documents", "cache", "rows"):
        lab.shell("n1", f"osvc-ha switchover stores/svc/{name}")
        env, addresses = lab.cluster("n1").object(f"stores/svc/{name}").env, lab.machines.addresses
        ways = (addresses["n1"], env["port"]), (addresses["n2"], env["port"]), (addresses["n1"], 1216), (addresses["n1"], 443)
        tries = " ".join(f"(nc -w 2 {address} {port} -e true && echo {port}) &" for address, port in ways)
        assert lab.shell("n2", f"docker run --rm python:3 sh -c '{tries} wait' 2>/dev/null").split() == ["443"]
        assert "n1" in lab.shell("n2", f"busybox nc -w 1 {addresses['n1']} {env['port']} -e true && echo n1")
    await_counts_above(lab, await_counts_above(lab, counts))
    lab.await_serving()
    checks = json.loads(lab.osvc_ha("n1", "doctor", "--format=json").out)["checks"]
    assert not [check for check in checks if "stores/" in check["found"] and check["fix"]]
    lab.shell("n1", "om stores/svc/counter purge --wait && om 'stores/svc/*' purge --wait && osvc-ha remove stores --yes")
    assert not [node for node in NODES if "osvc_ha.stores" in lab.shell(node, "docker ps -a")]


def leave_only_the_routes_up(lab, node):
    lab.shell(node, f"om {TRAEFIK} instance stop --rid container#1server,app#1member,app#3follow")


@pytest.mark.only_on("3")
def test_a_node_that_refuses_clients_is_not_called_well_and_retry_starts_it(lab):
    """A person has stopped its Traefik and not its routes. Agent 2.1 keeps no record of that, so there the node starts it again."""
    (home,) = lab.cluster("n1").object(GITEA).placed()
    stuck, other = lab.others(home)
    leave_only_the_routes_up(lab, stuck)
    lab.wait("the advice", lambda: f"osvc-ha retry {TRAEFIK}" in str(lab.status(home)[1]["reasons"]))
    assert lab.status(home)[1]["states"][GITEA] == "degraded" and not lab.user.is_served(stuck)
    refusal = lab.osvc_ha(home, "audit", "--without", other)
    assert refusal.code == 4 and f"its clients are refused at {stuck}" in refusal.out and "none of" not in refusal.out
    lab.shell(home, f"osvc-ha retry {TRAEFIK}")
    lab.await_serving()
    lab.user.assert_reads_all(*NODES)


def test_wordpress_and_rabbitmq_are_imported_with_snapshots(lab):
    """The first run prints the option by which MariaDB and the uploads are one service. Gitea makes room for them."""
    lab.shell("n1", "osvc-ha remove gitea --yes")
    lab.blog, inside = wordpress_site.set_up(lab, "n1"), f"cd {wordpress_site.HOME}"
    first, together = attempt(lab, f"{inside}; osvc-ha import compose").out, "--together wordpress,db"
    assert f"`{together}` puts both into one snapshot" in first
    said = [attempt(lab, f"{inside}; {line}") for line in (f"{PREPARE[0]} {together}", PREPARE[1], TRIAL)]
    assert "(db, wordpress): fails over, with its files by snapshots, because db is a database server" in said[0].out
    lab.blog.publish("n1", "after-the-trial")
    said.append(attempt(lab, f"{inside}; {MOVE}"))
    assert [done.code for done in said] == [0] * 4 and "services would stop" in said[-1].out
    assert "a store in one container" not in said[-1].out
    lab.wait("the posts and the queue", lambda: all(map(lab.blog.reads_all, NODES)))


@pytest.mark.parametrize("lost", NODES)
def test_a_post_with_its_picture_and_a_durable_queue_outlive_a_power_cut(lab, lost):
    """Both services are moved to that node first. The node that returns gets the snapshots again."""
    witness = lab.others(lost)[-1]
    for path in (path for path in (BLOG, QUEUE) if lab.cluster(witness).object(path).placed() != (lost,)):
        lab.shell(witness, f"om {path} switch --to {lost} --wait")
    lab.wait("the posts and the queue", lambda: lab.blog.reads_all(witness))
    lab.blog.publish(witness, f"before-{lost}")
    for folder in ("blog.wordpress", "blog.queue"):
        await_copies(lab, lost, folder)
    began = time.time()
    lab.cut_power(lost)
    assert lab.machines._host.wait(lambda: lab.blog.read_pictures(witness, 2.0) == lab.blog.pictures, 120, 0.25)
    tell(f"{lost} ran WordPress: away for {time.time() - began:.1f} s")
    lab.wait("both nodes", lambda: all(map(lab.blog.reads_all, lab.others(lost))))
    lab.boot(lost)
    lab.wait(f"{lost} serves", lambda: lab.blog.reads_all(lost))
    await_copies(lab, lab.cluster(witness).object(BLOG).placed()[0], "blog.wordpress")
    lab.shell(lost, f"rm -rf {FOLDERS}/blog.*/btrfs/aside/*")
    lab.await_serving(witness)


def test_wordpress_goes_back_to_a_plain_folder_and_a_single_folder_gets_snapshots(lab):
    """The command is typed on another node. Compose's original is old by now, so the next import is refused."""
    (home,) = lab.cluster("n1").object(BLOG).placed()
    other, data = lab.others(home)[0], f"{FOLDERS}/blog.wordpress/data"
    assert "would be a plain directory" in lab.shell(other, f"osvc-ha unreplicate {BLOG}")
    tell(lab.shell(other, f"osvc-ha unreplicate {BLOG} --yes"))
    assert lab.shell(home, f"stat -c %F {data}") == "directory\n"
    assert not [node for node in NODES if "blog.wordpress/btrfs" in lab.shell(node, "cat /proc/mounts")]
    lab.wait("the posts", lambda: all(map(lab.blog.reads_all, NODES)))
    lab.blog.publish(other, "plain")
    done = attempt(lab, f"cd {wordpress_site.HOME}; {PREPARE[-1]}")
    assert done.code == 4 and f"its current data in the plain folder {data}" in done.out

    lab.shell(home, "mkdir /srv/notes; echo kept >/srv/notes/file")
    lab.shell(home, "osvc-ha import folder /srv/notes prod/svc/notes --replicate snapshots --yes")
    (active,) = lab.cluster(home).object("prod/svc/notes").placed()
    assert lab.shell(active, f"cat {FOLDERS}/prod.notes/data/notes/file") == "kept\n"
