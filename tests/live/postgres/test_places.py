"""What is served is on the volume, whatever a configuration that came along says."""

from __future__ import annotations

import os
import shutil
import subprocess
import time
from dataclasses import replace
from pathlib import Path

import pytest

from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Status
from osvc_ha.systems.postgres.client.asking import as_owner, environment
from tests.support.stores.postgres_server import PATIENCE

PAGE = Path(__file__).parents[3] / "docs" / "systems" / "postgres.md"


@pytest.fixture
def moves(server, monkeypatch) -> None:
    """The service has a second node, to which it may move."""
    alone = server.cluster
    here = alone.objects[server.path]
    pair = replace(alone, objects={server.path: replace(here, scope=(*here.scope, "n2"))})
    monkeypatch.setattr(type(server), "cluster", pair)


@pytest.fixture
def debian(server) -> Path:
    """The files of Debian's own cluster: its configuration is in a folder of its own, and names places of this node."""
    main, etc = server.home / "main", server.home / "etc"
    subprocess.run(["cp", "-a", str(server.directory), str(main)], check=True, timeout=PATIENCE)
    (etc / "conf.d").mkdir(parents=True)
    for name in ("postgresql.conf", "pg_hba.conf", "pg_ident.conf"):
        (main / name).rename(etc / name)
    with open(etc / "postgresql.conf", "a") as sink:
        sink.write(f"data_directory = '{main}'\nhba_file = '{etc}/pg_hba.conf'\nident_file = '{etc}/pg_ident.conf'\n")
        sink.write(f"external_pid_file = '{server.home}/main.pid'\ninclude_dir = 'conf.d'\n")
    return etc


def run_from_page(server, *programs: str) -> None:
    """The commands of the manual, with the places of this test."""
    places = {
        "/srv/prod.pg": server.home,
        "/var/lib/postgresql/15/main": server.home / "main",
        "/etc/postgresql/15/main": server.home / "etc",
    }
    lines = [
        line.strip() for line in PAGE.read_text(encoding="utf-8").splitlines() if line.startswith(tuple(f"    {one} " for one in programs))
    ]
    assert len(lines) >= len(programs)
    for line in lines:
        for place, here in places.items():
            line = line.replace(place, str(here))
        subprocess.run(["bash", "-c", line], check=True, timeout=PATIENCE)


def test_debians_cluster_comes_to_the_volume_as_the_manual_says(server, debian) -> None:
    """Without the last command the local directory would be served; with it, what is on the volume is."""
    run_from_page(server, "mv", "cp")
    with pytest.raises(UnsafePlan, match=f"data_directory = '{server.home}/main', not {server.directory}; comment that line out"):
        server.start()
    assert server.health().status is Status.DOWN
    run_from_page(server, "sed")
    server.start()
    assert server.ask("show data_directory") == str(server.directory)
    assert server.health().lines == ()


def test_debians_configuration_is_missed_by_name_and_may_stay_where_it_is(server, debian) -> None:
    """The keyword config_file: its settings count, and its data_directory does not."""
    shutil.rmtree(server.directory)
    (server.home / "main").rename(server.directory)
    with pytest.raises(UnsafePlan, match=r"postgresql.conf does not exist; Debian keeps it in /etc/postgresql/\d+/main: .*config_file"):
        server.start()
    server.keywords["config_file"] = str(debian / "postgresql.conf")
    server.start()
    assert server.ask("show data_directory") == str(server.directory)
    assert server.ask("show hba_file") == str(debian / "pg_hba.conf")
    assert server.health().status is Status.UP


def test_a_server_that_serves_another_directory_is_found_and_ended(server, debian) -> None:
    """Started by hand, its configuration sent it elsewhere: it is neither up nor down, and a stop reaches it."""
    run_from_page(server, "mv", "cp")
    config = server.config
    argv = [f"{config.programs}/postgres", "-D", config.directory, "-p", str(config.port), "-k", config.socket_dir]
    shutil.copy(debian / "postgresql.conf", server.home / "main")
    shutil.copy(debian / "pg_hba.conf", server.home / "main")
    (server.home / "socket").mkdir()
    shutil.chown(server.home / "socket", config.user)
    server.host.launch(
        [*as_owner(config), *argv, "-c", f"listen_addresses={server.address}"], server.home / "by-hand.log", environment(config)
    )
    words = f"serves {server.home}/main, not {server.directory}"
    assert server.host.wait(lambda: any(words in line for line in server.health().lines), PATIENCE)
    assert server.health().status is Status.WARN
    with pytest.raises(UnsafePlan, match=words):
        server.start()
    pid = server.pid
    server.stop()
    assert not server.host.alive(pid) and server.health().status is Status.DOWN


def test_an_included_file_counts_and_another_name_of_the_volume_does_not(server) -> None:
    """PostgreSQL reads its own files; a link to the volume is the volume."""
    other = server.home / "other"
    other.symlink_to(server.directory)
    server.say_in_config("include 'more.conf'")
    more = server.directory / "more.conf"
    more.write_text(f"data_directory = '{other}'\n")
    server.start()
    assert server.ask("show data_directory") == str(server.directory)
    more.write_text("data_directory = '/var/lib/postgresql/elsewhere'\n")
    # The server knows a file's time to the second, and may have started in this one.
    os.utime(more, (time.time() + 1,) * 2)
    warning, unread = server.health().lines
    assert f"changes in {more} are not in force" in unread
    assert "the next start would be refused: " in warning and "/var/lib/postgresql/elsewhere" in warning
    server.stop()
    with pytest.raises(UnsafePlan, match="data_directory = '/var/lib/postgresql/elsewhere'"):
        server.start()


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root to mount")
@pytest.mark.parametrize("name", ["pg_wal", "pg_tblspc/4711", "base"])
def test_data_behind_a_link_out_of_the_volume_is_refused(running, moves, name) -> None:
    """Half of the data would stay on the node when the volume moves."""
    running.stop()
    memory = running.home / "memory"
    memory.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200M", "pgtest", str(memory)], check=True)
    try:
        link, target = running.directory / name, memory / "kept"
        if link.exists():
            subprocess.run(["cp", "-a", str(link), str(target)], check=True, timeout=PATIENCE)
            shutil.rmtree(link)
        else:
            target.mkdir()
        link.symlink_to(target)
        with pytest.raises(UnsafePlan, match=f"{link} is a link to {target}, which stays on n1 when the volume moves"):
            running.start()
    finally:
        subprocess.run(["umount", str(memory)], check=True)
    # As on the node that it moves to.
    with pytest.raises(UnsafePlan, match=f"{link} is a link to {target}, which does not exist on n1"):
        running.start()


def test_files_of_this_node_alone_are_said(server, moves) -> None:
    """They are no data, and a service that keeps them alike everywhere goes on; but whoever does not know should."""
    hba = Path("/dev/shm") / f"osvc_ha-{os.getpid()}.conf"
    shutil.copy(server.directory / "pg_hba.conf", hba)
    hba.chmod(0o644)
    try:
        server.say_in_config(f"hba_file = '{hba}'")
        server.start()
        health = server.health()
    finally:
        hba.unlink()
    assert health.status is Status.UP
    assert f"not on the volume, and another node may have different ones, or none: hba_file={hba}" in health.lines[0]
