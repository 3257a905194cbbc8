"""A store with an image is saved while it serves, and goes on in a plain container."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event

import pytest

from osvc_ha.agents.sources.cluster import Source
from osvc_ha.planner.errors import HaError
from osvc_ha.plugins.adoption import OldServer
from osvc_ha.plugins.saving import load_saving
from tests.support.clusters.operated import PATIENCE
from tests.support.nodes.private_engine import why_no_engine
from tests.support.stores.patroni_images import (
    ADOPTION,
    adopt,
    adopt_container,
    assert_logins,
    await_container,
    await_leader,
    connect,
    read_config,
    start_adopted,
)

pytestmark = [pytest.mark.timeout(600), pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())]
SAVING = load_saving("patroni")
SECOND_ADDRESS = "address add 172.18.0.2/32 dev lo"
# The rows of `broken` cannot be loaded again.
UNLOGGED = """
CREATE UNLOGGED TABLE visits (session int REFERENCES sessions, share float8, twice float8 GENERATED ALWAYS AS (2 * share) STORED);
CREATE UNLOGGED TABLE broken AS SELECT 0 AS n; ALTER TABLE broken ADD CHECK (n > 0) NOT VALID;
ALTER SEQUENCE sessions_n_seq RESTART;
"""
SESSIONS = "SELECT string_agg(n || coalesce(encode(convert_to(word, 'SQL_ASCII'), 'hex'), '-'), ' ' ORDER BY n) FROM sessions"


class Copier:
    """A Saver that copies with rsync. copied: is called after the first layer. resumed: after the moment."""

    def __init__(self, lab, name, copied=lambda: None, resumed=lambda: None):
        self.host, self.copied, self.resumed, self.pauses = lab.host, copied, resumed, []
        self.scratch, self.folder = lab.run.directory / f"{name}.scratch", lab.run.directory / name
        self.scratch.mkdir()

    def add(self, folder, excluded=()):
        done = self.host.run(["rsync", "-a", *(f"--exclude=/{path}" for path in excluded), f"{folder}/", str(self.folder)], PATIENCE)
        assert done.code in (0, 24), done
        if not self.pauses:
            self.copied()

    @contextmanager
    def moment(self):
        began = self.host.monotonic()
        yield
        self.pauses.append(self.host.monotonic() - began)
        self.resumed()


def save(lab, node, saver):
    config, cluster = read_config(lab, node), Source(lab.snapshot, node, lab.host).read()
    assert SAVING.source(config, cluster, lab.host) == node
    return SAVING.save(config, cluster, saver, lab.host)


def save_under_load(lab, node):
    """Returns the Copier, the facts, and how many rows were acknowledged before the moment."""
    ended, began = Event(), Event()

    def write():
        with connect(lab, node, "shop", "weak", "shop") as session:
            while not ended.is_set():
                session.execute("INSERT INTO load SELECT FROM generate_series(1, 10)")
                began.set()

    with connect(lab, node, "shop", "weak", "shop") as session, ThreadPoolExecutor() as pool:
        session.execute("CREATE TABLE load (n serial PRIMARY KEY); CREATE TABLE marks (word text)")
        session.execute(UNLOGGED)
        counted = []

        def write_before():
            # Without the slot, these checkpoints could remove the first WAL file.
            for _ in range(2):
                session.execute("INSERT INTO load DEFAULT VALUES; SELECT pg_switch_wal()")
                session.execute("CHECKPOINT")
            session.execute("INSERT INTO marks VALUES ('before')")
            session.execute("INSERT INTO sessions (word) VALUES (E'caf\\351\\n'), (NULL); INSERT INTO visits VALUES (1, 0.1)")
            counted.extend(session.execute("SELECT count(*) FROM load").fetchone())

        def write_after():
            session.execute("INSERT INTO marks VALUES ('after'); DELETE FROM visits; DELETE FROM sessions")

        saver = Copier(lab, "saved", write_before, write_after)
        writer = pool.submit(write)
        try:
            assert began.wait(PATIENCE)
            facts = save(lab, node, saver)
        finally:
            ended.set()
        writer.result()
    return saver, facts, counted[0]


def test_a_saved_store_goes_on_in_a_plain_container_and_is_adopted_again(lab, engine):
    """A failover fails a save. The next one has each write up to its moment, the project's logins and settings, and nothing of ours."""
    adopt(lab, engine)
    lab.start(*lab.nodes)
    with pytest.raises(HaError, match="after a restart or a failover, repeat the backup"):
        save(lab, "n1", Copier(lab, "failed", lambda: lab.stop("n1")))
    await_leader(lab, "n2")
    for database in ("shop", "second"):
        with connect(lab, "n2", "osvc_ha", lab.password_file.read_text(), database) as session:
            session.execute("CREATE TABLE ours AS SELECT 1 AS n; GRANT SELECT ON ours TO osvc_ha_replicator")
            session.execute("ALTER SYSTEM SET lock_timeout = '77s'")
    saver, facts, rows = save_under_load(lab, "n2")
    assert len(saver.pauses) == 1 and saver.pauses[0] < 1
    lab.stop("n2")

    image, folder = engine.must("image", "inspect", "--format={{.Id}}", "postgres:old"), saver.folder
    assert lab.host.run(["chown", "-R", "4711:4711", str(folder)]).code == 0
    holds = SAVING.release(image, folder, facts, (), lab.host)
    assert holds.startswith("3 databases, ") and "but not the rows of the unlogged 'broken in shop" in holds
    assert not [*folder.glob("*unlogged*"), *lab.directory("n2").rglob("*unlogged*")]
    assert not [file for file in folder.iterdir() if "patroni" in file.name or "backup" in file.name or "base.conf" in file.name]
    assert lab.host.run(["chown", "-R", "70:70", str(folder)]).code == 0
    engine.must("run", "--detach", "--name=plain", "--network=none", f"--volume={folder}:/var/lib/postgresql/data", image, "postgres")
    await_container(engine, "plain")
    assert "was shut down at" in engine.attempt("logs", "plain").stderr

    def ask(statement, *options):
        return engine.must("exec", "plain", "psql", "-XAtw", "-Ushop", *options, "-c", statement)

    for statement, answer in {
        "TABLE marks": "before",
        SESSIONS: "1636166e90a 2-",
        "TABLE visits": "1|0.1|0.2",
        f"SELECT count(*) >= {rows} FROM load": "t",
        "SELECT tableowner FROM pg_tables WHERE tablename = 'ours'": "shop",
        "SELECT rolname FROM pg_roles WHERE rolname LIKE 'osvc%' UNION SELECT slot_name FROM pg_replication_slots": "",
        f"SELECT name FROM pg_settings WHERE setting LIKE '%{lab.run.directory}%'": "",
        "SHOW synchronous_standby_names": "",
        "SHOW lock_timeout": "77s",
        "SHOW listen_addresses": "*",
    }.items():
        assert ask(statement) == answer, statement
    assert ask("TABLE orders", "-h127.0.0.1") == "7"
    # The container has only its loopback, on which a second address stands for another container.
    engine.must("run", "--rm", "--network=container:plain", "--cap-add=NET_ADMIN", "--entrypoint=ip", image, *SECOND_ADDRESS.split())
    for user, password, words in (("reader", "reads", "7"), ("shop", "wrong", "authentication failed"), ("barred", "barred", "rejects")):
        done = engine.attempt(
            "exec", f"--env=PGPASSWORD={password}", "plain", "psql", "-Ath172.18.0.2", f"-U{user}", "-cTABLE orders", "shop"
        )
        assert done.stdout.strip() == words or words in done.stderr

    ADOPTION.discard(read_config(lab, "n1"), Source(lab.snapshot, "n1", lab.host).read(), lab.host)
    lab.nodes = lab.scope = ("n1",)
    lab.publish()
    adopt_container(lab, engine, folder, OldServer((engine.program, "exec", "-i", "plain"), "shop", "weak", ["172.18.0.0/16"]), "stop")
    start_adopted(lab)
    assert_logins(lab, "n1")
    with connect(lab, "n1", "shop", "weak", "shop") as session:
        session.execute("INSERT INTO sessions DEFAULT VALUES")
        assert session.execute(SESSIONS).fetchone() == ("1636166e90a 2- 3-",)
