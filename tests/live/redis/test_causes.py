"""A start that fails, and a replica that cannot catch up: the cause is named, and its advice works."""

import os
import re
import subprocess

import pytest

from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.planner.types import Status, Verb
from osvc_ha.systems.redis import SYSTEM

# A wait that missed the cause would outlast the test.
FOR_EVER = "86400"


@pytest.fixture
def alone(make_group):
    """One node with its first configurations, and nothing started."""
    group = make_group(1, min_replicas_to_write="0", ready_timeout=FOR_EVER)
    group.reconcile("n1", Verb.PROVISION)
    group.conf = group.directory / "n1" / "server" / "redis.conf"
    return group


def append(file, text):
    """As a person would."""
    file.write_bytes(file.read_bytes() + text.encode())


def test_a_damaged_append_only_file_ends_the_wait_and_is_repaired_by_the_advice(alone):
    """The server listens, loads, and ends. Its Sentinel is not left behind."""
    alone.start()
    for number in range(20):
        alone.server("n1", "SET", f"order{number}", "1")
    alone.reconcile("n1", Verb.STOP)
    append(alone.conf, "key-load-delay 30000\n")
    append(next(file for file in alone.conf.parent.rglob("*.aof") if "base" not in file.name), "?" * 4096)
    with pytest.raises(ApplyError, match="ended during its start: exit code 1: Bad file format reading the append only file") as error:
        alone.start()
    assert alone.status("n1").status is Status.DOWN
    assert alone.host.run(["sh", "-c", str(error.value).split("`")[1]]).code == 0
    alone.start()
    assert (alone.status("n1").status, alone.look().here.keys) == (Status.UP, 20)


def test_a_master_without_memory_is_not_said_to_take_writes(alone):
    """It still answers PING, so no proxy and no Sentinel notices."""
    alone.start()

    def takes_writes():
        return SYSTEM.reporting.group(alone.look(), SYSTEM.desired(alone.config("n1"), alone.cluster("n1"), Verb.FOLLOW)).takes_writes

    assert takes_writes()
    alone.server("n1", "CONFIG", "SET", "maxmemory", "1")
    assert not takes_writes()
    alone.server("n1", "CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    assert takes_writes()


def test_data_of_another_version_is_not_called_damaged(alone):
    """A newer format, Valkey's format, and a newer command. A repair would delete good data."""
    alone.start()
    alone.reconcile("n1", Verb.STOP)
    for pattern, start in (("*.base.rdb", b"REDIS0099"), ("*.base.rdb", b"VALKEY999"), ("*.incr.aof", b"*1\r\n$5\r\nLATER\r\n")):
        file = next(alone.conf.parent.rglob(pattern))
        whole = file.read_bytes()
        file.write_bytes(start + whole[len(start) :])
        with pytest.raises(ApplyError, match="is from a newer or different server") as error:
            alone.start()
        assert "--fix" not in str(error.value)
        file.write_bytes(whole)


def test_zeros_that_a_power_cut_left_are_cut_off(alone):
    """Also behind half a command, and when they are longer than one read."""
    alone.start()
    alone.server("n1", "SET", "order", "1")
    alone.reconcile("n1", Verb.STOP)
    append(next(alone.conf.parent.rglob("*.incr.aof")), "*3\r\n$3\r\nSE" + "\0" * 100_000)
    alone.start()
    assert (alone.status("n1").status, alone.look().here.keys) == (Status.UP, 1)


def test_a_renamed_command_is_refused_and_nothing_is_left_running(alone):
    """In redis.conf it is found before the start, and in an included file by the server's answer. FLUSHALL is not needed."""
    append(alone.conf, 'rename-command FLUSHALL ""\n')
    first = alone.conf.read_text()
    append(alone.conf, 'rename-command CONFIG ""\n')
    with pytest.raises(UnsafePlan, match="redis.conf has rename-command CONFIG"):
        alone.start()
    hardening = alone.conf.with_name("hardening.conf")
    hardening.write_text('rename-command CONFIG ""\n')
    alone.conf.write_text(f"{first}include {hardening}\n")
    with pytest.raises(ApplyError, match="unknown command.*CONFIG"):
        alone.start()
    assert alone.status("n1").status is Status.DOWN
    alone.conf.write_text(first)
    alone.start()


def test_a_full_disk_is_named_and_nothing_is_started_on_it(alone, monkeypatch):
    """Redis could not even log it."""
    monkeypatch.setattr(os, "statvfs", lambda path: os.statvfs_result((4096, 4096, 512, 0, 0, 9, 9, 9, 0, 255)))
    with pytest.raises(UnsafePlan, match=f"the disk of {alone.directory}/n1 is full"):
        alone.start()
    health = alone.status("n1")
    assert health.status is Status.DOWN and "is full" in health.lines[0]


def test_a_copy_that_overflows_the_buffer_is_named_on_both_sides(shared):
    """With the advised limit the replica gets in sync, and the sentences go."""
    shared.eventually(lambda: shared.server("n1", "EVAL", "for i = 1, 50 do redis.call('SET', 'key' .. i, i) end return 1", "0") == 1)
    shared.server("n1", "CONFIG", "SET", "rdb-key-save-delay", "60000")
    shared.reconcile("n3", Verb.STOP)
    shared.server("n1", "CONFIG", "SET", "client-output-buffer-limit", "replica 1mb 1mb 60")
    for file in (shared.directory / "n3" / "server").glob("*.rdb"):
        file.unlink()
    with pytest.raises(ApplyError, match="not ready within 1 s"):
        shared.reconcile("n3", Verb.START, ready_timeout="1")

    def says(node, words):
        shared.server("n1", "SET", "page", "x" * 300_000)
        return next((line for line in shared.status(node).lines if re.search(words, line)), "")

    shared.eventually(lambda: says("n3", "n3 has logged: .*n1 cuts a copy off .* client-output-buffer-limit"), 60)
    told = []
    shared.eventually(lambda: told.append(says("n1", "n3 is not in sync, and its master n1 has logged: .*output buffer")) or told[-1], 60)
    name, value = told[-1].split("`")[1].removeprefix("redis.").split(" = ")
    for node in shared.nodes:
        assert shared.server(node, "CONFIG", "SET", name, value) == "OK"
    shared.server("n1", "CONFIG", "SET", "rdb-key-save-delay", "0")
    shared.eventually(lambda: shared.look().servers["n3"].link_up, 60)
    assert not says("n1", "has logged") and not says("n3", "has logged")


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may mount a small disk")
def test_a_replica_whose_disk_has_no_room_for_the_copy_names_the_disk(group):
    """Redis deletes the part that it got, so the disk is not full when the status looks."""
    small = group.directory / "n3"
    small.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "none", small], check=True)
    try:
        group.placed = {"n1", "n2"}
        group.start("n1", "n2")
        group.server("n1", "SET", "film", os.urandom(1_500_000).hex())
        group.placed.add("n3")
        with pytest.raises(ApplyError):
            group.reconcile("n3", Verb.START, ready_timeout="3")
        group.eventually(lambda: "its disk is full before the copy from n1 is complete" in " ".join(group.status("n3").lines))
    finally:
        subprocess.run(["umount", "--lazy", small], check=True)
