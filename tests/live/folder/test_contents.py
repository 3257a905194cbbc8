"""Whatever an application does in its folder, the copy is whole and has nothing from outside. The tests share n1 and its standby n2."""

import os
import sys

import pytest

from osvc_ha.lab.processes import wait_until
from tests.support.folders import folder_programs
from tests.support.folders.folder_nodes import DATA, HOME, WHY_NOT, Nodes
from tests.support.folders.folder_operations import Application, describe_tree

pytestmark = [pytest.mark.timeout(400), pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT)]
RUN = f"{sys.executable} {folder_programs.__file__}"
# Runs /run/before once, just before rsync sends the entry that /run/awaited names.
RSYNC = f"""#!/bin/sh
for word; do case $word in --files-from=*) if grep -sqzxFf /run/awaited "${{word#*=}}"; then
    rm /run/awaited; (cd {DATA}; sh -e /run/before) >/run/before.log 2>&1; fi; esac; done
exec rsync "$@"
"""
# Runs /run/check on a standby whenever a copy has just been put in place.
SYNC = f"""#!/bin/sh
if test -e {HOME}/journal.json -a -e /run/check; then cd {DATA}; sh /run/check >>/run/checked 2>&1; fi; true
"""
SEEDS = range(int(os.environ.get("FOLDER_SEEDS", "1")))


@pytest.fixture(scope="module")
def shared():
    found = Nodes("interval=1", "rsync=/run/rsync")
    try:
        for name in found.names:
            found.file(name, "/run/rsync").write_text(RSYNC)
            found.file(name, "/run/sync").write_text(SYNC)
            found.sh(name, "chmod +x /run/rsync /run/sync; mount --bind /run/sync /bin/sync")
            found.sh(name, "mkdir -m 700 /var/outside; echo secret >/var/outside/file")
        found.do("n1", "start")
        found.machines.kill("n3")
        found.names = found.names[:2]
        found.do("n1", "start")
        yield found
    finally:
        found.machines.close()


@pytest.fixture
def nodes(shared):
    yield shared
    shared.sh("n2", "rm -f /run/check /run/checked")
    shared.write("n1", "find . -mindepth 1 -delete")


def write_at_once(nodes, script):
    """One copy gets all of these changes."""
    nodes.write("n1", f"p=$(pgrep -f 'client[.]sender'); kill -STOP $p; trap 'kill -CONT $p' EXIT; {script}")


def before_sending(nodes, name, script):
    nodes.file("n1", "/run/before").write_text(script)
    nodes.file("n1", "/run/awaited").write_text(f"./{name}")


def await_file(nodes, name):
    wait_until(f"{name} on n2", nodes.file("n2", f"{DATA}/{name}").exists, 90)


@pytest.mark.parametrize("seed", SEEDS)
def test_both_sides_are_equal_after_any_operations_and_a_planned_move(nodes, seed):
    """Some operations come during a copy, some between two, and some just before the stop."""
    for active, heir in (("n1", "n2"), ("n2", "n1")):
        application = Application(nodes.file(active, DATA), f"{seed} {active}")
        for count in (150, 25):
            application.work(count)
            nodes.copied(active)
        application.work(10)
        written = describe_tree(application.root)
        said = nodes.do(active, "stop")
        nodes.do(heir, "start")
        assert describe_tree(nodes.file(heir, DATA)) == written
        assert "lacks" not in said and not nodes.file(heir, f"{HOME}/aside").exists()


def test_a_write_through_one_hard_link_reaches_the_others(nodes):
    """With the next copy where both names are in the folder, and else at the stop."""
    nodes.write("n1", "echo 1 | tee part lone; ln part whole")
    nodes.copied("n1")
    nodes.write("n1", "echo 2 >>part; rm part")
    nodes.copied("n1")
    assert nodes.write("n2", "cat whole") == "1\n2\n"
    nodes.write("n1", "ln lone ../far; echo 2 >>../far; rm ../far")
    nodes.do("n1", "stop")
    nodes.do("n1", "start")
    assert nodes.write("n2", "cat lone") == "1\n2\n"


def test_each_copy_has_the_file_of_every_row(nodes):
    """Rows and files go while the database travels. One of them has come during the same copy."""
    nodes.write("n1", f"echo >1; echo >2; {RUN} make_database app.db; {RUN} run_sql 'INSERT INTO uploads VALUES (1), (2)'")
    nodes.copied("n1")
    nodes.file("n2", "/run/check").write_text(f"ls $({RUN} run_sql 'SELECT name FROM uploads') app.db")
    nodes.file("n1", "/run/later").write_text(f"{RUN} run_sql 'DELETE FROM uploads'; mv 1 moved; rm 2 3; touch done")
    insert = f"echo >3; {RUN} run_sql 'INSERT INTO uploads VALUES (3)'"
    before_sending(nodes, "first", f"{insert}; mv /run/later /run/before; echo ./app.db >/run/awaited")
    nodes.write("n1", "touch first")
    await_file(nodes, "done")
    nodes.copied("n1")
    checked = nodes.sh("n2", "cat /run/checked")
    assert "1\n2\n3\n" in checked and "No such file" not in checked
    assert nodes.write("n2", "ls").split() == ["app.db", "done", "first", "moved"]


def test_no_entry_stops_the_others(nodes):
    """The status names what is left out, until that is gone."""
    long = "x" * 255
    nodes.write("n1", f"{RUN} make_database {long}; {RUN} make_deep 1 1100; {RUN} make_deep 250 20; truncate -s 100T sparse; mkdir new")
    nodes.write("n1", "mv new moved; printf 'SQLite format 3\\0 and no more' >broken")
    busy = [nodes.machines.spawn("n1", [*RUN.split(), "keep_changing", f"{DATA}/{name}"]) for name in (long, "broken")]
    nodes.warns("n1", "all changes but those of 'broken' and 3 more: it changes all the time")
    nodes.write("n1", "touch later")
    for name in ("later", "moved", long):
        await_file(nodes, name)
    nodes.write("n1", "rm -r d* broken sparse x*")
    assert [program.wait(60) for program in busy] == [0, 0]
    nodes.copied("n1")
    assert "all changes but" not in nodes.do("n1", "status") and nodes.write("n2", "ls") == "later\nmoved\n"


def test_what_replaces_a_file_after_rsync_has_listed_it_is_not_read(nodes):
    """A link at either level, a pipe, and a device that would give zeros."""
    swap = "rm -r b c d e; ln -s /var/outside b; ln -s /var/outside/file c; mkfifo d; mknod e c 1 5; touch done"
    before_sending(nodes, "e", f"{RUN} run_when_opened a '{swap}'")
    nodes.file("n2", "/run/check").write_text("grep -r secret .; true")
    write_at_once(nodes, "mkdir b; echo public | tee a b/file c d e")
    await_file(nodes, "done")
    nodes.copied("n1")
    assert nodes.sh("n2", "cat /run/checked") == "" and nodes.write("n2", "ls -F").split() == ["a", "b@", "c@", "done"]
    assert "all changes but" not in nodes.do("n1", "status")


def test_no_user_of_a_standby_reaches_a_setuid_file(nodes):
    """On the active node an application may run as any user."""
    nodes.write("n1", "cp /bin/true tool; chmod 4755 tool")
    await_file(nodes, "tool")
    as_nobody = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "test", "-u", f"{DATA}/tool"]
    assert [nodes.machines.run(name, as_nobody).code for name in nodes.names] == [0, 1]


def test_a_start_is_refused_while_a_link_leads_a_mount_out_of_the_folder(nodes):
    """A link within the folder is allowed."""
    config = {"container#1": {"run_args": f"--mount=type=bind,source={DATA}/site/file,target=/file"}}
    nodes.write("n1", "ln -s /var/outside site")
    nodes.do("n1", "stop")
    refused = nodes.attempt("n1", "start", config=config)
    nodes.write("n1", "mkdir release; ln -sfn release site")
    nodes.do("n1", "start", config=config)
    assert refused.code and f"mounts {DATA}/site/file, where a symbolic link leads out" in refused.err


def test_an_import_copies_no_device_and_follows_no_link(nodes):
    """Not even one that takes the place of the whole original."""
    home = "/var/lib/osvc_ha/folders/prod.shop"
    nodes.sh("n1", "mkdir '/var/a [b]'; cd /var/a*]; echo 1 | tee ./-x ../one; ln ./-x y; mknod zero c 1 5; ln -s /var/outside out")
    nodes.sh("n1", f"cd /var/a*]; {RUN} fill_folder prod/svc/shop 'touch -r y ../t; echo 2 >y; touch -r ../t y' \"$PWD\" /var/one")
    for name, text in (("n1", "2"), ("n2", "1")):
        seen = nodes.sh(name, f"cd {home}; stat -c %a .; cd data/a*; LC_ALL=C ls -F; cat ./-x ../one; stat -c %h y")
        assert seen.split() == ["700", "-x", "out@", "y", text, "1", "2"]
    swap = "mv /var/a*] /var/gone; ln -s outside '/var/a [b]'"
    done = nodes.machines.run("n1", [*RUN.split(), "fill_folder", "prod/svc/shop", swap, "/var/a [b]"], 120)
    assert "a symbolic link leads there" in done.err and not nodes.sh("n1", f"find {home} -name file")


def test_traefiks_files_are_neither_read_nor_written_through_a_link(nodes):
    """A running Traefik has left a link where a directory arrives."""
    home = "/var/lib/osvc_ha/traefik/prod.traefik"
    nodes.sh("n1", "mkdir -p /var/certs/sub; cd /var/certs; echo own >sub/file; ln -s sub/file tls.yml; ln -s /var/outside out")
    for name in nodes.names:
        nodes.sh(name, f"mkdir -p {home}/compose/certs; ln -s /var/outside {home}/compose/certs/sub")
    assert "leads it out of /var/certs" in nodes.sh("n1", f"! {RUN} supply_traefik /var/certs out/file 2>&1")
    nodes.sh("n1", f"{RUN} supply_traefik /var/certs tls.yml")
    for name in nodes.names:
        seen = nodes.sh(name, f"cd {home}; test -s hop.key && cat dynamic/compose.yml compose/certs/sub/file /var/outside/file")
        assert seen.split() == ["own", "own", "secret"]


def test_acmes_store_reaches_every_node_with_its_mode(nodes):
    """Traefik skips a resolver whose store others may read. n2 has an older one of that kind."""
    store = "/var/lib/osvc_ha/traefik/prod.traefik/compose/certs/acme.json"
    nodes.sh("n1", "mkdir /var/acme; cd /var/acme; touch tls.yml; echo account >acme.json; chmod 600 acme.json")
    nodes.sh("n2", f"install -D -m 644 /dev/null {store}; touch -d yesterday {store}")
    nodes.sh("n1", f"{RUN} supply_traefik /var/acme tls.yml")
    assert [nodes.sh(name, f"stat -c %a {store}; cat {store}").split() for name in nodes.names] == [["600", "account"]] * 2
