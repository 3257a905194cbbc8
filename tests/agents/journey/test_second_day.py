"""Gitea and a small site go through docs/second-day.md: logs, updates, backups, the loss of all nodes, and the way back to Compose.

Each test begins where the last has ended. n4 is the server off-site.
"""

import json
import os
import pty
import re
import subprocess
import time
from contextlib import contextmanager

import pytest

from osvc_ha.cluster.agent_words import spelled
from tests.support.calls.pasted import NODES, blocks, lines
from tests.support.clusters.boot_lab import BootLab
from tests.support.sites import small_site
from tests.support.sites.gitea_site import HOME, NAME, PASSWORD, USER
from tests.support.sites.journey import MOVE, PREPARE, attempt, begin, damaged, tell, why_not
from tests.support.sites.small_site import FILES, FRONT, choose_version, list_failures, read_page, requesting

pytestmark = pytest.mark.timeout(1800)
GITEA, IMAGE = "gitea/svc/server", "docker.gitea.com/gitea:1.25.4"
UPDATE, ROLLBACK = lines("second-day", "Updates")
SCHEDULE, BACKUP, LIST, VERIFY, KEEP_PASSWORD, OFF_SITE = lines("second-day", "Backups")
IN_PLACE, AS_COPY, FROM_OFF_SITE = lines("second-day", "Restore")
REPOSITORY = "/var/backups/osvc_ha/projects/gitea"
VAULT = "usermod -d /home/backup -s /bin/sh backup; install -d -o backup /home/backup /home/backup/.ssh"


def import_gitea(lab):
    begin(lab)
    assert attempt(lab, MOVE).code == 0


@pytest.fixture
def lab(agent, bench):
    if why := why_not():
        pytest.skip(why)
    return bench.take(f"second day {agent.version}", lambda: BootLab(agent, "13"), import_gitea)


def run(lab, line, node="n2"):
    """The output of a command that has to succeed. n2 has neither the project's directory nor, at first, its containers."""
    done = attempt(lab, line, node)
    assert done.code == 0
    return done.out


def find_node(lab, path, witness="n2"):
    (node,) = lab.cluster(witness).object(path).placed()
    return node


@contextmanager
def running(lab, node, line):
    """Yields a command that goes on beside the test. Its output is in ``command.log``."""
    argv = [*lab.machines._on(node, {}), "sh", "-c", f"echo $$ >/run/command.pid; exec {line} >/root/command.log 2>&1"]
    lab.shell(node, ": >/root/command.log")
    with subprocess.Popen(argv, stdin=subprocess.DEVNULL) as command:
        command.log = lab.file(node, "/root/command.log")
        try:
            yield command
        finally:
            lab.machines.run(node, ["sh", "-c", "kill $(cat /run/command.pid)"] if command.poll() is None else ["true"])
            command.wait(600)
            tell(f"{line}: exit code {command.returncode}\n{command.log.read_text()[-3000:]}")


def await_words(lab, command, words):
    assert lab.machines._host.wait(lambda: words in command.log.read_text() or command.poll() is not None, 300, 0.05)
    assert words in command.log.read_text()


def return_node(lab, node):
    lab.boot(node)
    lab.wait(f"the agent of {node}", lambda: node in lab.cluster(lab.others(node)[0]).alive())
    lab.await_serving(lab.others(node)[0])


def clone(lab, node):
    """Every object of the repository, as git on a node gets it by HTTPS."""
    url = f"https://{USER}:{PASSWORD}@{NAME}/{USER}/notes.git"
    git = f"git -c http.sslVerify=false -c http.curloptResolve={NAME}:443:{lab.machines.addresses[node]}"
    return lab.shell(node, f"cd $(mktemp -d) && {git} clone -q {url} . && git fsck --strict && git rev-list --objects --all")


def test_status_logs_and_exec_work_from_another_node(lab):
    """A command gets a terminal if its user has one, and its exit code comes back."""
    lab.await_serving()
    status, logs, version, count = (run(lab, line) for line in lines("second-day", "Logs and commands"))
    assert re.search(rf"gitea.server +n1 +{IMAGE} +healthy", status) and "is not used" not in status
    assert "gitea.server n1 | " in logs and "gitea version 1.25.4" in version and re.search(r"^ +1$", count, re.M)
    assert attempt(lab, f"osvc-ha exec {GITEA} sh -c 'test -t 0 || exit 7'", "n2").code == 7
    terminal, inside = pty.openpty()
    argv = [*lab.machines._on("n2", {}), "osvc-ha", "exec", "gitea", "server", "tty"]
    assert subprocess.run(argv, stdin=inside, stdout=inside, check=False).returncode == 0
    assert b"/dev/pts/" in os.read(terminal, 1000)
    lab.shell("n2", "osvc-ha switchover gitea/svc/db --to n3 --yes")
    assert run(lab, "osvc-ha exec gitea db psql -U gitea -Atc 'SELECT pg_is_in_recovery()'") == "f\n"


def test_a_store_has_the_variables_of_its_old_container(lab):
    """The leader is on another node. No command line there has the password."""
    script = 'psql -U "$POSTGRES_USER" -Atc "SELECT current_user"; echo "$POSTGRES_PASSWORD"; sleep 60'
    with running(lab, "n2", f"osvc-ha exec gitea db sh -c '{script}'") as command:
        lab.wait("the password", lambda: len(command.log.read_text().split()) == 2)
        user, password = command.log.read_text().split()
        assert user == "gitea" and f"={password}" in lab.shell("n1", f"cat {HOME}/.env")
        assert [node for node in NODES if password in lab.shell(node, "ps -eww -o args")] == []
    assert run(lab, "osvc-ha exec --user postgres gitea db psql -U gitea -Atc 'SELECT 7'") == "7\n"


def test_a_project_is_restarted_stopped_and_started(lab):
    """The second stop finds nothing to do. The second start finds a member that is stopped, as on a node that has missed the first."""
    restart, stop, start = lines("second-day", "Stop and start")
    node = find_node(lab, GITEA)
    inspect = "docker inspect --format '{{.Id}} {{.State.StartedAt}}' gitea.server"
    container, started = lab.shell(node, inspect).split()
    run(lab, restart)
    after = lab.shell(node, inspect).split()
    assert container in after and started not in after
    lab.await_serving()
    assert {line.split()[0] for line in run(lab, "osvc-ha logs gitea server").splitlines()} == {"gitea.server"}
    for _ in range(2):
        run(lab, stop)
        assert [node for node in NODES if "gitea" in lab.shell(node, "docker ps --format '{{.Names}}'")] == []
    run(lab, start)
    lab.shell("n3", spelled(lab.agent.version, "stop_instance", path="gitea/svc/redis"))
    lab.wait("the stop", lambda: "n3" not in lab.cluster("n2").object("gitea/svc/redis").placed())
    run(lab, start)
    lab.await_serving()
    lab.user.assert_reads_all(*NODES)


def test_a_second_project_is_deployed(lab):
    """Gitea's Traefik serves its route. Its log has escape codes, and no terminal gets them."""
    small_site.set_up(lab)
    assert attempt(lab, f"cd {small_site.HOME}; {PREPARE[0]} && {PREPARE[1]} && {MOVE}").code == 0
    lab.wait("the site", lambda: {read_page(lab, node, port) for node in NODES for port in (FRONT, FILES, 443)} == {"1"})
    assert re.fullmatch(r"site.front n\d \| version 1\\x1b]0;title\\x07\n", run(lab, "osvc-ha logs site/svc/front"))


def test_an_update_without_a_folder_and_its_rollback_fail_no_request(lab):
    """100 requests a second come through each node's listener and Traefik. A secret changes too, and comes back."""
    node = find_node(lab, "site/svc/front")
    choose_version(lab, "front", "2")
    lab.shell("n1", f"echo TOKEN=second-Secret-0f-the-site >{small_site.HOME}/.env")
    assert "site/svc/front: the new container starts beside the old one" in run(lab, "osvc-ha update site")
    for line, version, secret in (("osvc-ha update site --yes", "2", "second"), ("osvc-ha rollback site --yes", "1", "first")):
        with requesting(lab, NODES, (FRONT, 443)) as answers:
            assert "is not undone" in run(lab, line)
        assert list_failures(answers) == [] and answers[-1][1] == version
        assert run(lab, "osvc-ha exec site front sh -c 'echo ${TOKEN%%-*}'") == f"{secret}\n"
        assert find_node(lab, "site/svc/front") == node and "site.front_" not in lab.shell(node, "docker ps -a")
    lab.await_serving()


@pytest.mark.parametrize(("version", "words"), [("sick", "is unhealthy (its last lines: no database)"), ("dead", "exit code 3")])
def test_bad_input_an_image_that_never_serves(lab, version, words):
    """Without a folder no request fails, and the container stays the same one. With a folder the old version serves again."""
    before = run(lab, "osvc-ha exec site front cat /proc/1/stat").split()[21]
    choose_version(lab, "front", version)
    with requesting(lab, NODES, (FRONT, 443)) as answers:
        done = attempt(lab, "osvc-ha update site --yes", "n2")
    assert done.code == 5 and words in done.out and "everything runs as before" in done.out and list_failures(answers) == []
    assert run(lab, "osvc-ha exec site front cat /proc/1/stat").split()[21] == before
    choose_version(lab, "files", version)
    lab.shell("n1", f"echo TOKEN=first-Secret-0f-the-site >{small_site.HOME}/.env")
    done = attempt(lab, "osvc-ha update site --yes", "n2")
    assert done.code == 5 and words in done.out
    lab.wait("the old version", lambda: {read_page(lab, node, FILES) for node in NODES} == {"1"})
    for name in ("front", "files"):
        choose_version(lab, name, "1")
    lab.await_serving()


def test_an_application_from_the_template_takes_the_same_verbs(lab):
    """Only n1 has its later images. It has no health check of Docker."""
    path, port = "prod/svc/shop", 8083
    for node in lab.others("n1"):
        small_site.build_image(lab, node, "1")
    run(lab, f"osvc-ha create app {path} --env image=site:1 --env port={port} --yes", "n1")
    lab.wait("the shop", lambda: {read_page(lab, node, port) for node in NODES} == {"1"})
    with requesting(lab, NODES, (port,)) as answers:
        run(lab, f"osvc-ha update {path} --image site:2 --yes", "n1")
        assert attempt(lab, f"osvc-ha update {path} --image site:dead --yes").code == 5
        assert run(lab, f"osvc-ha exec {path} cat /www/index.html") == "2"
        run(lab, f"osvc-ha rollback {path} --yes")
    assert list_failures(answers) == [] and answers[-1][1] == "1" and "version 2" in run(lab, f"osvc-ha logs {path}")
    run(lab, f"osvc-ha remove {path} --yes")
    assert path not in lab.cluster("n2").objects and not any("prod.shop" in lab.shell(node, "docker network ls") for node in NODES)


def change_gitea(lab, script):
    settings = """-c 'ENTRYPOINT ["/usr/bin/entrypoint"]' -c 'CMD ["web"]'"""
    lab.shell(
        "n1", f"docker run --name next --entrypoint sh {IMAGE} -c '{script}' && docker commit {settings} next {IMAGE}; docker rm next"
    )


def test_gitea_is_updated_on_its_node_and_a_bad_update_takes_itself_back(lab):
    """It does not run on its first node. The log still has what the failed container has said."""
    lab.shell("n1", f"om {GITEA} switch --to n3 --wait")
    lab.wait("Gitea", lambda: lab.user.is_served("n2"))
    change_gitea(lab, "touch /newer")
    for line, code in ((UPDATE, 0), (ROLLBACK, 1)):
        with lab.user.watching("n2") as gaps:
            run(lab, line)
            lab.wait("Gitea", lambda: lab.user.is_served("n2"))
        tell(f"Gitea was away for {sum(end - start for start, end in gaps):.1f} s; a restart under Compose takes {lab.own_restart:.1f} s")
        assert find_node(lab, GITEA) == "n3" and attempt(lab, "osvc-ha exec gitea server test -e /newer").code == code
    change_gitea(lab, 'printf "#!/bin/sh\\necho broken on purpose; exit 9" >/usr/bin/entrypoint')
    assert attempt(lab, "osvc-ha update gitea --yes").code == 5
    lab.wait("Gitea", lambda: all(map(lab.user.is_served, NODES)))
    logs = run(lab, f"osvc-ha logs {GITEA} --tail 5000 | grep -E 'broken|Shutting down'")
    assert "gitea.server n1 | " in logs and "gitea.server n3 | broken on purpose" in logs
    lab.await_serving()


def test_a_power_cut_gives_one_message_and_the_log_goes_on(lab):
    """The node of Gitea is lost during an update of it. Its return gives one more message."""
    change_gitea(lab, "touch /newest")
    with small_site.receiving(lab) as (url, messages):
        lab.file("n1", "/root/urls.txt").write_text(f"{url}\n")
        run(lab, "cd /root; " + " && ".join(line for line in lines("monitoring", "Messages") if "--ping" not in line), "n1")
        assert len(messages) == 1
        with running(lab, "n2", "osvc-ha logs gitea --follow --tail 0") as logs, running(lab, "n1", "osvc-ha update gitea --yes") as update:
            await_words(lab, update, "the old container stops first")
            began = time.time()
            lab.cut_power("n3")
            assert update.wait(600) == 5
            lab.wait("Gitea", lambda: lab.user.is_served("n2"))
            await_words(lab, logs, f"gitea.server {find_node(lab, GITEA)} | ")
        assert attempt(lab, "osvc-ha exec gitea server test -e /newest").code == 1
        return_node(lab, "n3")
        lab.wait("the second message", lambda: len(messages) > 2)
        tell("\n".join(f"{at - began:5.1f} s: {text}" for at, text in messages[1:]))
        assert [bool(re.search(f"n3 is {word}", text)) for word, (_, text) in zip(("lost", "back"), messages[1:])] == [True, True]
        assert len(messages) == 3
    run(lab, "osvc-ha alerts --off --yes")
    for command in re.findall(r"> (om .*)  # on n3", lab.osvc_ha("n1", "status").out):
        lab.shell("n3", command)
    lab.user.assert_reads_all(*NODES)


def test_a_backup_is_scheduled_listed_and_verified(lab):
    """The import has made a schedule. The audit asks for one, and then for a repository off-site. The agents run it on one node."""
    assert SCHEDULE not in attempt(lab, "osvc-ha audit").out
    run(lab, "osvc-ha backup gitea --schedule none")
    assert SCHEDULE in attempt(lab, "osvc-ha audit").out
    run(lab, "osvc-ha backup site --schedule @1m --keep 1")
    lab.wait("a scheduled backup", lambda: "last good backup" in lab.osvc_ha("n3", "status", "site").out)
    run(lab, "osvc-ha backup site --schedule none")
    _, taken, listed, verified, _ = (run(lab, line) for line in (SCHEDULE, BACKUP, LIST, VERIFY, KEEP_PASSWORD))
    assert re.search(r"\d+T\d+Z", taken)[0] in listed and "restores: db: 2 databases" in verified
    audit = attempt(lab, "osvc-ha audit").out
    assert "gitea --repository" in audit and "gitea/svc/db: it has no scheduled backup" not in audit


def test_bad_input_repositories(lab):
    """One is full, locked by a process that has died, unreachable, or has another password. The status warns until a backup works."""
    restic = f"restic -r {REPOSITORY} --password-file /root/backup-password"
    lab.shell(
        "n2", f'mkfifo /run/never; timeout -s KILL 8 {restic} backup --stdin <>/run/never; test -n "$({restic} list locks --no-lock)"'
    )
    run(lab, f"{BACKUP} --keep 1 && {BACKUP} && {BACKUP} --keep 7")
    assert not lab.shell("n2", f"{restic} list locks --no-lock --quiet").strip()
    fill = f"cp -a {REPOSITORY} /root/full; mount -t tmpfs -o size=$(du -sk /root/full | cut -f1)k full {REPOSITORY}"
    fill += f"; cp -a /root/full/. {REPOSITORY}"
    with damaged(lab, "n2", f"{fill}; cat /dev/zero >{REPOSITORY}/zeros; true", f"umount {REPOSITORY}; rm -r /root/full"):
        done = attempt(lab, BACKUP, "n3")
    assert done.code == 5 and "make room there" in done.out and "gitea: the backup failed" in lab.osvc_ha("n3", "status").out
    done = attempt(lab, "osvc-ha backup gitea --repository sftp:backup@127.0.0.1:/nowhere")
    assert done.code == 3 and "sftp:backup@127.0.0.1" in done.out and "message_type" not in done.out
    done = attempt(lab, "echo other >/root/other; osvc-ha backup gitea --password-file /root/other")
    assert done.code == 2 and "it has another password" in done.out
    run(lab, BACKUP)
    assert "backup failed" not in lab.osvc_ha("n3", "status").out


def test_bad_input_a_failover_during_a_backup(lab):
    """The backup fails, nothing stays paused, and the next one works while that node is still down."""
    lab.shell("n1", f"om {GITEA} switch --to n3 --wait")
    with running(lab, "n1", BACKUP) as backup:
        await_words(lab, backup, "saving")
        lab.wait("restic", lambda: lab.machines.run("n3", ["pgrep", "restic"]).code == 0)
        lab.cut_power("n3")
        assert backup.wait(300) == 5
    lab.wait("Gitea", lambda: lab.user.is_served("n2"))
    lab.user.commit("n2", "without-n3")
    assert "that node is down, so it lacks this backup" in run(lab, BACKUP)
    return_node(lab, "n3")


def test_a_restore_in_place_needs_yes_and_keeps_what_it_replaces(lab):
    """It loses a node on its way, which catches up when it returns."""
    lab.user.commit("n1", "after-the-backup")
    assert "nothing was changed" in run(lab, IN_PLACE.removesuffix(" --yes"))
    lab.user.assert_reads_all("n3")
    lab.user.files.pop()
    with running(lab, "n1", IN_PLACE) as restore:
        await_words(lab, restore, "(restore) is stored")
        lab.cut_power("n3")
        assert restore.wait(900) == 0
    lab.user.assert_reads_all("n2")
    return_node(lab, "n3")
    # The client still has the MAC address from before the boot.
    lab.wait("Gitea", lambda: lab.user.is_served("n3"))
    lab.user.assert_reads_all(*NODES)
    assert "after-the-backup" in lab.shell("n1", "grep -rahom1 after-the-backup /var/lib/osvc_ha/removed | sort -u")
    lab.await_serving()


def test_a_copy_under_another_name_is_removed_without_a_trace(lab):
    """The original serves meanwhile. The copy's data stays, and that of the site is deleted."""
    run(lab, AS_COPY)
    assert run(lab, "osvc-ha exec trial db psql -U gitea -Atc 'SELECT count(*) FROM issue'") == f"{len(lab.user.files)}\n"
    lab.user.assert_reads_all(*NODES)
    (remove,) = lines("second-day", "Remove a project")
    assert "would keep" in run(lab, remove.removesuffix(" --yes"))
    assert len(re.findall(r"n\d keeps /var/lib/osvc_ha/removed/trial-\w+, \d{2,}.\d MB", run(lab, remove))) == 3
    run(lab, "osvc-ha remove site --delete-data --yes")
    places = "find /etc/osvc_ha /var/lib/osvc_ha /var/backups /var/lib/docker/osvc-ha-logs -maxdepth 3 -not -path '*/removed/trial*'"
    # The number of the last revision stays, so that no node brings an earlier one back.
    places += " -not -path '/var/lib/osvc_ha/projects/*'"
    names = f"om '**' ls; docker ps --format {{{{.Names}}}}; docker network ls; nft list ruleset; {places}; true"

    def list_traces():
        lab.seen = [line for node in NODES for line in re.findall(r".*\b(?:trial|site)[./].*", lab.shell(node, names))]
        return lab.seen

    lab.wait("the agents forget them", lambda: not list_traces())
    assert not [node for node in NODES if lab.shell(node, "cd /var/lib/osvc_ha/projects; find trial site -mindepth 2")]
    lab.await_serving()


def let_into_vault(lab):
    """What the owner of any SFTP server does, and the first login of each node."""
    keys = "".join(lab.shell(node, "cat /root/.ssh/*.pub") for node in NODES)
    lab.file("n4", "/home/backup/.ssh/authorized_keys").write_text(keys)
    for node in NODES:
        lab.shell(node, f"echo {lab.machines.addresses['n4']} vault >>/etc/hosts; ssh-keyscan vault >>/root/.ssh/known_hosts")


def test_a_new_cluster_gets_everything_from_off_site(lab):
    """All three nodes are wiped. Only the password is kept, and the user's session still works."""
    lab.unpack("n4")
    lab.shell("n4", VAULT)
    let_into_vault(lab)
    lab.user.commit("n1", "off-site")
    run(lab, f"{OFF_SITE} && {BACKUP}")
    assert "gitea --repository" not in attempt(lab, "osvc-ha audit").out
    lab.original, password = clone(lab, "n2"), lab.file("n2", "/root/backup-password").read_text()
    lab.cut_power(*NODES)
    for node in NODES:
        lab.machines.wipe(node)
    lab.start()
    lab.paste(blocks(lab.agent.version), "4. For a Compose project")
    let_into_vault(lab)
    lab.file("n2", "/root/backup-password").write_text(password)
    run(lab, FROM_OFF_SITE)
    lab.wait("Gitea", lambda: all(map(lab.user.is_served, NODES)))
    lab.user.assert_reads_all(*NODES)
    assert clone(lab, "n3") == lab.original
    assert json.loads(run(lab, f"{BACKUP} --format=json 2>/dev/null", "n3"))["backup"]
    assert "backup gitea --" not in attempt(lab, "osvc-ha audit").out


def test_gitea_goes_on_under_compose_with_its_current_data(lab):
    """It has moved, and has taken a write since the restore. Compose can stop and start it, and nothing of ours is left in it."""
    lab.shell("n1", f"om {GITEA} switch --to n3 --wait")
    lab.wait("Gitea", lambda: lab.user.is_served("n1"))
    lab.user.commit("n1", "last")
    before = clone(lab, "n1")
    run(lab, *lines("second-day", "Back to Compose"), "n1")
    lab.shell("n2", f"cd {HOME} && docker compose restart && docker compose up --detach --wait")
    lab.wait("Gitea", lambda: lab.user.is_served("n2"))
    lab.user.assert_reads_all("n2")
    assert clone(lab, "n2") == before
    lab.user.commit("n2", "under-compose")
    assert "osvc_ha" not in lab.shell("n2", f"cd {HOME} && docker compose exec db psql -U gitea -c '\\du'")
    assert not [path for path in lab.cluster("n1").objects if path.startswith("gitea/")]
    assert not re.search(r":(222|6379|15432) .*haproxy", "".join(lab.shell(node, "ss -Hltnp") for node in NODES))
