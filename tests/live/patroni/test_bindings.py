"""Applications get their own databases in PostgreSQL."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from osvc_ha.lab.processes import wait_until
from tests.support.sites.applications import Application

pytestmark = pytest.mark.timeout(500)


def sql(uri, statement):
    with psycopg.connect(uri, autocommit=True) as session:
        done = session.execute(statement)
        return done.fetchall() if done.description else None


def refusal(uri, statement="SELECT 1"):
    with pytest.raises(psycopg.Error) as caught:
        sql(uri, statement)
    return str(caught.value)


def test_each_application_has_its_own_database_from_its_start_to_its_purge(lab):
    """With the least rights, beside what a person has made, and through a rotation."""
    lab.begin("n1")
    lab.start_front_doors()
    shop, wiki = Application(lab, "shop", extensions="pg_trgm, uuid-ossp", share="report"), Application(lab, "wiki")
    first = shop.start()
    sql(first, "CREATE TABLE orders AS SELECT 7 AS n, uuid_generate_v4(), similarity('a', 'b')")
    assert "permission denied" in refusal(wiki.start().replace("/wiki", "/shop"))
    for statement in ("CREATE DATABASE more", "CREATE ROLE more", "TABLE pg_authid"):
        assert "permission denied" in refusal(first, statement)
    assert "is used by demo/svc/shop" in wiki.bind(database="shop").do("start").err
    assert "PostgreSQL on n1 lacks no_such" in wiki.bind(extensions="no_such").do("start").err
    report = Application(lab, "report", database="shop", read_only=True, drop_on_purge=True)
    assert sql(report.start(), "SELECT n FROM orders") == [(7,)]
    assert "permission denied" in refusal(report.uri, "RESET ROLE; DELETE FROM orders")
    report.purge()

    lab.sql("n1", 'CREATE DATABASE mine; CREATE ROLE "osvc_bind.demo.blog.db.a"')
    assert "was not made by a binding" in wiki.bind(database="mine", drop_on_purge=True).do("start").err
    wiki.purge()
    assert "that this binding did not make" in Application(lab, "blog").do("start").err

    assert "is used by demo/svc/wiki" in shop.bind(databases="unmade wiki").do("start").err
    assert "there is no role pg_none" in shop.bind(rights="pg_none").do("start").err
    stats = shop.bind(databases="stats", rights="createdb pg_monitor").start().replace("/shop", "/stats")
    sql(stats, "CREATE TABLE hours (); SHOW data_directory; RESET ROLE; CREATE TABLE days ()")
    sql(first, "RESET ROLE; CREATE TABLE own ()")
    second = shop.rotate()
    assert second == shop.rotate() != first and shop.sec.read_plain("password") in second
    assert sql(first, "SELECT n FROM orders") == sql(second, "SELECT n FROM orders") == [(7,)]
    shop.rotate("--finish")
    sql(second, "ALTER TABLE orders ADD more int; DROP TABLE own")
    assert "authentication failed" in refusal(first)
    stats = second.replace("/shop", "/stats")
    sql(stats, "DROP TABLE hours, days")
    sql(second, "CREATE DATABASE tenant")
    shop.bind().start()
    assert "permission denied" in refusal(stats) and "permission denied" in refusal(second, "CREATE DATABASE more")
    assert "pg_read_all_settings" in refusal(second, "SHOW data_directory")
    lab.sql("n1", f"""ALTER ROLE "{shop.sec.read_plain("user")}" PASSWORD 'lost'""")
    assert sql(shop.start(), "SELECT 1")

    shop.label({}).restart()
    assert "authentication failed" in refusal(second)
    third = shop.bind().start()
    assert sql(third, "SELECT n FROM orders") == [(7,)]

    shop.purge()
    assert "authentication failed" in refusal(third)
    assert sql(shop.bind(databases="stats", drop_on_purge=True).start(), "SELECT n FROM orders") == [(7,)]
    shop.purge()
    assert lab.sql("n1", "SELECT datname FROM pg_database WHERE oid > 16000 ORDER BY 1").split() == ["mine", "tenant", "wiki"]


@pytest.mark.long
def test_a_login_is_made_although_the_leader_changes_meanwhile(lab):
    """A lock holds the first try between its roles and its database, until the leader stops."""
    old, heir = lab.begin("n1", "n2")
    lab.await_complete()
    lab.start_front_doors()
    shop = Application(lab, "shop")
    admin = {"host": lab.addresses[old], "port": lab.ports["postgres"], "user": "postgres", "password": lab.password_file.read_text()}
    holder = psycopg.connect(**admin)
    holder.execute("LOCK pg_database IN SHARE MODE")
    with ThreadPoolExecutor() as pool:
        started = pool.submit(shop.start)
        waiting = "SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE 'CREATE DATABASE%'"
        wait_until("the first try", lambda: lab.sql(old, waiting), 60, 0.2)
        lab.stop(old)
    holder.close()
    assert sql(started.result(), "SELECT host(inet_server_addr()), current_database()") == [(lab.addresses[heir], "shop")]
