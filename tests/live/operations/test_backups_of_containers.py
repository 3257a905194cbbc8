"""A container may write anything into its server's folder. A backup reads nothing else for it, and loads nothing of it as root."""

import os
import shutil
import tarfile
from pathlib import Path
from types import SimpleNamespace

import pytest
from redis import Redis

from osvc_ha.host import Host
from osvc_ha.lab.mongo_program import find_mongod
from osvc_ha.lab.programs import why_missing
from osvc_ha.machine import scratch
from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.plugins.backups.files import take_cold
from osvc_ha.plugins.sentinel.connections import Peer
from osvc_ha.systems.mongo import backup as mongo_backup
from osvc_ha.systems.mongo.client import backups as mongo_backups
from osvc_ha.systems.mongo.client import link
from osvc_ha.systems.redis import backup as redis_backup
from osvc_ha.systems.redis.client import backups

pytestmark = pytest.mark.skipif(bool(os.geteuid()), reason="needs root")
HOST, ADDRESS = Host(), f"127.39.{os.getpid() % 250}.1"


@pytest.fixture
def config(tmp_path):
    (tmp_path / "store/server").mkdir(parents=True)
    return SimpleNamespace(path="shop/svc/store", directory=str(tmp_path / "store"), launch=False, in_container=True, image="", user="")


def verify_as_nobody(verify, config, keyword, program, file):
    """The server refuses to start under any other account."""
    with scratch.folder(HOST) as folder:
        HOST.replace(folder / "start", f'#!/bin/sh\ntest "$(id -un)" = nobody && exec {program} "$@"\n', 0o755)
        setattr(config, keyword, str(folder / "start"))
        return verify(config, file, folder, HOST)


def test_redis_is_saved_only_from_its_folder_and_verified_as_nobody(config, tmp_path, monkeypatch):
    """Its redis.conf names the dump, and the modules that the scratch server loads."""
    server, file = Path(config.directory, "server"), tmp_path / "backup"
    monkeypatch.setattr(backups, "server_peer", lambda *_: Peer(ADDRESS, 6379))
    desired = SimpleNamespace(config=config, local="n1", server_at=str)
    argv = "redis-server", "--bind", ADDRESS, "--protected-mode", "no", "--dir", str(tmp_path)
    with scratch.server(argv, server, lambda: (ADDRESS, 6379) in HOST.listening(), HOST):
        (server / "dump.rdb").symlink_to(tmp_path / "dump.rdb")
        with pytest.raises(ApplyError, match="without a symbolic link"):
            backups.save(desired, file, HOST)
    (server / "dump.rdb").unlink()
    with scratch.server(argv[:-2], server, lambda: (ADDRESS, 6379) in HOST.listening(), HOST):
        Redis(ADDRESS).set("order", 7)
        backups.save(desired, file, HOST)
    assert verify_as_nobody(redis_backup.verify, config, "redis_server", shutil.which("redis-server"), file) == "1 keys"
    with pytest.raises(ApplyError, match="nobody cannot enter"), scratch.folder(HOST, tmp_path) as closed:
        tmp_path.chmod(0o700)
        redis_backup.verify(config, file, closed, HOST)


def test_mongodb_is_verified_as_nobody(config, tmp_path):
    """The scratch server replays whatever the container's oplog has."""
    if why := why_missing("mongodump"):
        pytest.skip(why)
    if HOST.run(["setpriv", "--reuid=nobody", "test", "-x", str(find_mongod())]).code:
        pytest.skip("mongod is in a private folder")
    peer, file = link.Peer(ADDRESS, 27017), tmp_path / "backup"
    argv = str(find_mongod()), "--dbpath=.", "--nounixsocket", f"--bind_ip={ADDRESS}", "--replSet=shop"
    with scratch.server(argv, tmp_path, lambda: (ADDRESS, 27017) in HOST.listening(), HOST), link.session(peer, 60) as talk:
        talk.ask("replSetInitiate", {"_id": "shop", "members": [{"_id": 0, "host": str(peer)}]})
        assert HOST.wait(lambda: talk.ask("hello")["isWritablePrimary"], 60)
        talk.ask("insert", "orders", "shop", documents=[{"_id": 7}])
        mongo_backups._run(config, "mongodump", peer, file, HOST, "--oplog")
    assert verify_as_nobody(mongo_backup.verify, config, "mongod", find_mongod(), file) == "1 documents in 1 collections"


def test_neither_a_restore_nor_a_cold_backup_follows_a_link(config, tmp_path):
    """The restore would hand the link's target to the container."""
    file, stopped = Path(config.directory, "server/redis.conf"), SimpleNamespace(failover=SimpleNamespace(servers=None))
    file.write_text("port 1\n")
    backups.restore(config, None, tmp_path / "first", HOST)
    with tarfile.open(take_cold(stopped, config, None, tmp_path / "saved", HOST)) as packed:
        assert packed.extractfile("store/./server/redis.conf").read() == b"port 1\n"
    file.symlink_to(file.rename(tmp_path / "private"))
    with pytest.raises(ApplyError, match="without a symbolic link"):
        backups.restore(config, None, tmp_path / "second", HOST)
    with pytest.raises(UnsafePlan, match="is a symbolic link"):
        take_cold(stopped, config, None, tmp_path / "saved", HOST)
