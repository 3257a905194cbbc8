"""Images of Redis and MongoDB in real Docker, an old container of one, and its adoption. A test imports the fixtures that it uses."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from osvc_ha.agents.sources.cluster import Source
from osvc_ha.lab.mongo_program import find_mongod
from osvc_ha.lab.processes import listening, wait_until
from osvc_ha.planner.registry import load_system
from osvc_ha.plugins.adoption import OldServer, load_adoption
from tests.support.clusters.operated import PATIENCE
from tests.support.nodes.private_engine import running_engine

# Its command `answer` replies 42. A module finds Redis' functions by the first pointer of its context.
MODULE = """
static int (*reply)(void *, long long);
static int answer(void *context, void **words, int count) { return reply(context, 42); }
int RedisModule_OnLoad(void **context, void **words, int count) {
    int (*find)(const char *, void *) = context[0], (*name)(), (*create)();
    find("RedisModule_SetModuleAttribs", &name), find("RedisModule_CreateCommand", &create), find("RedisModule_ReplyWithLongLong", &reply);
    name(context, "lab", 1, 1);
    return count != 1 || create(context, "answer", answer, "readonly", 0, 0, 0);
}
"""


@pytest.fixture(scope="module")
def images():
    with running_engine() as engine:
        yield engine


@pytest.fixture
def engine(images):
    yield images
    images.remove_containers()


@pytest.fixture(scope="module")
def module(tmp_path_factory):
    file = tmp_path_factory.mktemp("module") / "lab.so"
    subprocess.run(["tcc", "-shared", "-o", file, "-"], input=MODULE, text=True, check=True)
    return str(file)


@pytest.fixture(scope="module")
def redis_image(images, module):
    return images.make_bare_image("redis:lab", shutil.which("redis-server"), module)


@pytest.fixture(scope="module")
def mongo_image(images):
    if not find_mongod():
        pytest.skip("mongod is not installed")
    tools = (shutil.which(name) or Path(sys.executable).with_name(name) for name in ("mongodump", "mongorestore"))
    return images.make_bare_image("mongo:lab", *map(os.path.realpath, (find_mongod(), *tools)))


def read_config(lab, node="n1"):
    return load_system(lab.system).parse(yaml.safe_load((lab.directory(node) / "settings.yaml").read_text())[lab.system])


def start_old_server(lab, engine, image, *command, login=("", "")):
    """It has a spare port of the first node."""
    at = lab.addresses["n1"], lab.spare_ports[0]
    where = "--bind_ip" if lab.system == "mongo" else "--bind", at[0], "--port", at[1]
    engine.must("run", "--detach", "--name=old", "--network=host", image, *command, *where)
    wait_until("the old server", lambda: listening(*at), PATIENCE)
    lab.own_passwords("ours")
    lab.give(lab.system, image=image, engine=engine.program, username="osvc_ha", settings=lab.run.directory / "settings")
    return OldServer((engine.program, "exec", "-i", "old"), *login, at=at, words=command)


def adopt(lab, engine, old, after_flush=lambda: None):
    """The old server is killed."""
    adoption = load_adoption(lab.system)
    survey = adoption.survey(read_config(lab), old, lab.host)
    lab.give(lab.system, **survey.values)
    for file, text in survey.files.items():
        Path(file).write_text(text)
    adoption.flush(old, lab.host)
    after_flush()
    engine.must("kill", "old")
    place, owner = adoption.make_place(read_config(lab), lab.host)
    for part in survey.parts or ["."]:
        engine.must("cp", f"old:{survey.data}/{part}", place)
    assert lab.host.run(["chown", "-R", owner, str(place)]).code == 0
    adoption.finish(read_config(lab), Source(lab.snapshot, "n1", lab.host).read(), survey, lab.host)
    engine.must("rm", "old")


def start_old_mongod(lab, engine, image, *options, **login):
    lab.give("mongo", mongod="mongod", keyfile=lab.write("keyfile", "a" * 40, 0o600))
    return start_old_server(lab, engine, image, "mongod", "--dbpath=/data", "--wiredTigerCacheSizeGB=0.25", *options, **login)
