"""A program for any release: ``stored_records.py write|read FOLDER KIND...``.

Each kind is written and read by the release's own functions, and a read asserts the values. The sec objects are files in FOLDER.
"""

import importlib
import json
import sys
from dataclasses import asdict
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import osvc_ha
from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.host import Host

HOST = Host()
PASSWORD = "kept-Secret-0f-a-release"


def find_module(*names):
    """Import the first of these that the release has. An editable install would also offer today's."""
    for name in names:
        place = Path(osvc_ha.__file__).parent / name.replace(".", "/")
        if place.with_suffix(".py").exists() or (place / "__init__.py").exists():
            return importlib.import_module(f"osvc_ha.{name}")
    raise ModuleNotFoundError(names[0])


def keep_secs_in(folder):
    """Let files stand in for the agent's sec objects."""
    sec = find_module("agents.service_login").Sec

    def locate(own, key):
        return folder / "sec" / own.path / key

    def store(orders, path, values):
        for key, value in values.items():
            sec(path, HOST).put(key, value)

    sec.__init__ = lambda own, path, host: setattr(own, "path", path)
    sec.read_plain = lambda own, key: HOST.read(locate(own, key)) or ""
    sec.put = lambda own, key, value, word="": HOST.replace(locate(own, key), value)
    return SimpleNamespace(host=HOST, quietly=lambda: SimpleNamespace(store=partial(store, None)))


def check_labels(folder, writes):
    module = find_module("agents.sources.last_labels", "sources.last_labels", "memory")
    recall = getattr(module, "recall_labels", None) or module.recalled
    peer = Node("n2", True, labels={"osvc_ha_address": "10.0.0.2"}) if writes else Node("n2", False)
    cluster = Cluster("id", "lab", "n1", {"n1": Node("n1", True), "n2": peer}, {})
    assert recall(cluster, HOST, folder / "clusters").nodes["n2"].address == "10.0.0.2"


def check_keywords(folder, writes):
    module = find_module("agents.last_keywords")
    module.DIRECTORY = folder / "keywords"
    memory = module.Memory(find_module("systems.haproxy").SYSTEM, "prod/svc/ingress", "app#1", HOST)
    given = {"path": "prod/svc/ingress", "config_file": "/etc/own.cfg"}
    if writes:
        memory.keep(given)
    assert memory.in_force({**given, "config_file": "no/absolute/path", "mistake": "1"})[0] == given


def check_tuning(folder, writes):
    """A setting that leaves the service gets back the value that the server had before it."""
    server = {"maxmemory": "0" if writes else "1gb"}
    tuner = find_module("machine.tuner").Tuner(folder, HOST)
    tuner.read = lambda names: ("process", dict(server))
    tuner.write = lambda name, value: server.update({name: value}) or ""
    tuner.apply(find_module("planner.types").Step("tune" if writes else "untune", "maxmemory", "", payload="1gb"))
    assert server == {"maxmemory": "1gb" if writes else "0"}


def check_last_backup(folder, writes):
    history = find_module("machine.backup_history", "backups.history")
    config = SimpleNamespace(directory=str(folder / "data"))
    task = history.Task(ended=1790000000.5, seconds=3, name="monday", node="n1")
    if writes:
        (folder / "data").mkdir()
        history.write(config, "backup", task, HOST)
    assert history.read(config, "backup", HOST) == task


def check_folder(folder, writes):
    """The writer is interrupted in a commit, and the reader completes it."""
    state = find_module("systems.folder.state")
    given = {"path": "prod/svc/files", "directory": str(folder / "files"), "runtime_dir": str(folder / "run")}
    config = find_module("systems.folder.config").parse(given)
    disk = find_module("systems.folder.client.disk").Disk(config, HOST)
    term = state.Term(3, "n1", "nonce")
    first = state.Copy(term, 7, {"before": state.FINAL})
    second = first._replace(serial=8)
    if writes:
        HOST.replace(config.data / "old", "1")
        HOST.replace(disk.incoming / "staged/new", "2")
        disk.write(state.Record(first, term))
        disk._replay = lambda: None
        disk.commit(disk.read(), second, HOST.now(), disk.incoming / "staged", ["old"])
    assert disk.read()[:2] == (first, term)
    if not writes:
        with disk.opened() as record:
            assert (record.copy, HOST.names(config.data)) == (second, ("new",))


def check_login(folder, writes):
    logins = find_module("plugins.logins", "logins", "systems.application.client.logins")
    keep_secs_in(folder)
    login = logins.Login("prod/svc/shop:db", PASSWORD, 1, "digest", True)
    if writes:
        text = logins.LOGIN_FORMAT.dump(login) if hasattr(logins, "LOGIN_FORMAT") else json.dumps(asdict(login))
        logins.service_login.Sec("prod/sec/shop-db", HOST).put(logins.RECORD, text)
    else:
        assert logins.read_login(SimpleNamespace(sec="prod/sec/shop-db"), HOST) == login


def check_job(folder, writes):
    jobs = find_module("agents.jobs.files", "jobs.files")
    jobs.DIRECTORY = folder / "node"
    jobs.JOBS = folder / "node/jobs"
    job = jobs.Job("follow", "/run/watch.log", {"argv": ["watch"]}, {"NAME": "value"})
    if writes:
        jobs.write_job("follow@a", job, HOST)
    assert jobs.read_job("follow@a", HOST)[:4] == job[:4]


def check_alerts(folder, writes):
    stored = find_module("node.alerts.stored", "alerts.stored")
    ledgers = find_module("node.alerts.ledger", "alerts.ledger")
    settings = stored.Settings(("ntfy://localhost/topic",), "http://localhost/ping")
    ledger = ledgers.Ledger(4, "n1", {"lost n3": "n1"}, {"mark": (ledgers.Event("n3 is lost", True, 5.0),)})
    if writes:
        HOST.replace(folder / "alerts", stored.format_settings(settings))
        HOST.replace(folder / "told", ledgers.format_ledger(ledger))
    assert stored.parse_settings(HOST.read(folder / "alerts")) == settings
    assert ledgers.parse_ledger(HOST.read(folder / "told")) == ledger


def store_project(record, orders):
    """Store the record of a deploy."""
    records = find_module("project.records", "projects.records")
    describe = getattr(records, "write_record", None) or records.RECORD_FORMAT.describe
    records.store_values(record.name, records.OF_DEPLOYS, {records.DEPLOYED: describe(record)}, orders)


def check_project(folder, writes):
    records = find_module("project.records", "projects.records")
    backups = find_module("project.backup.settings", "projects.settings")
    warnings = find_module("project.backup.warnings", "projects.warnings")
    orders = keep_secs_in(folder)
    types = find_module("project.plan.record", "projects.records")
    place = types.Place("shop_db", "db", "/data", "shop/svc/db", "", True, "patroni", "sha256:1", "999:999", ("base",))
    image = types.Image("postgres:17", "sha256:1", "", "shop/svc/db")
    files = {"/srv/shop/.env": (f"KEY={PASSWORD}\n", 0o600, "0:0")}
    record = types.Record("shop", "n1", "/srv/shop", "/srv/shop/opensvc", ["/srv/shop/compose.yml"], [], files, ["db"], [place], [image])
    settings = backups.Settings(PASSWORD, "sftp:n4:/backups", {"NAME": "value"}, 3, ("n2", "n3"), "nightly")
    cluster = Cluster("id", "lab", "n1", {"n1": Node("n1", True)}, {})
    if writes:
        store_project(record, orders)
        backups.store_settings("shop", settings, orders)
        with warnings.recording_task("shop", "backup", "monday", cluster, HOST):
            pass
    found = records.read_record("shop", HOST)
    assert (found.places, found.images, list(found.containers)) == ([place], [image], ["db"])
    assert {path: tuple(file) for path, file in found.files.items()} == files
    assert backups.find_settings("shop", HOST) == settings
    assert warnings.judge_backups("shop", cluster, HOST).backup.name == "monday"


def check_version(folder, writes):
    versions = find_module("project.apply.versions", "projects.versions")
    orders = keep_secs_in(folder)
    version = versions.Version(
        "shop/svc/web", {"env": {"a": "1"}}, {"shop/sec/web": {"KEY": PASSWORD}}, {"web": "sha256:2"}, {"n1": ["c"]}, 5
    )
    if writes:
        # No node is there to keep the images.
        versions._keep_images = lambda *_: None
        orders.attempt = print
        orders.read = lambda: SimpleNamespace(alive=tuple)
        versions.keep_versions([version], orders, SimpleNamespace(note=lambda undo: None))
    assert versions.find_earlier(version.path, HOST)[:6] == version[:6]


if __name__ == "__main__":
    for kind in sys.argv[3:]:
        globals()[f"check_{kind}"](Path(sys.argv[2]), writes=sys.argv[1] == "write")
