"""A database with PostGIS moves. The extension ships rows of its own, and only a superuser may create it."""

from pathlib import Path

import pytest

from osvc_ha.cluster.stores import KINDS
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from osvc_ha.machine.psql import Login
from tests.support.stores.store_moves import AS_POSTGRES, MARKS, NEW, OLD, Project, serving

PROGRAMS = Path("/usr/lib/postgresql/15/bin")
HAS_POSTGIS = Path("/usr/share/postgresql/15/extension/postgis.control").exists()
pytestmark = [*MARKS, pytest.mark.skipif(not HAS_POSTGIS, reason="not installed: postgresql-15-postgis-3")]


def write_start(address, superuser):
    initdb = f"{AS_POSTGRES} {PROGRAMS}/initdb -NE UTF8 -A trust -U {superuser} --locale C d"
    return f"{initdb}; exec {AS_POSTGRES} {PROGRAMS}/postgres -FD d -k '' -h {address}"


def ask(address, user, statements, database="shop"):
    return Login(f"{PROGRAMS}/psql", user, "", database).ask(address, KINDS["postgres"].clients.port, statements, Host(), 60)


def test_the_application_keeps_its_shapes_and_its_own_reference_system():
    """The official image of PostGIS creates these extensions in every database."""
    with serving(KINDS["postgres"], {OLD: write_start(OLD, "shop"), NEW: write_start(NEW, "postgres")}):
        wait_until("PostgreSQL", lambda: not any(Host().run([f"{PROGRAMS}/pg_isready", "-h", at]).code for at in (OLD, NEW)), 60)
        ask(OLD, "shop", "CREATE DATABASE shop", "postgres")
        ask(
            OLD,
            "shop",
            """CREATE EXTENSION postgis; CREATE EXTENSION postgis_topology;
            CREATE EXTENSION fuzzystrmatch; CREATE EXTENSION postgis_tiger_geocoder;
            INSERT INTO spatial_ref_sys (srid, proj4text) VALUES (990001, '+proj=utm +zone=33 +datum=WGS84');
            CREATE TABLE places (name text, at geometry(Point, 4326)); CREATE INDEX ON places USING gist (at);
            INSERT INTO places VALUES ('harbour', ST_Point(13.4, 52.5, 4326))""",
        )
        Project(KINDS["postgres"], "shop", "shop", ("env", f"PGHOST={OLD}", f"PATH={PROGRAMS}:/bin")).move()
        query = "SELECT name, ST_AsText(ST_Transform(at, 990001), 0) FROM places WHERE at && ST_MakeEnvelope(13, 52, 14, 53, 4326)"
        assert ask(NEW, "osvc_bind.shop.web.db.a", query) == ask(OLD, "shop", query) != ""
