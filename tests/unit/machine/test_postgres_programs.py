"""`programs = auto`."""

from osvc_ha.machine import postgres_programs
from osvc_ha.machine.postgres_programs import programs_for, skip_wrapper


def test_data_keeps_its_version_and_new_data_gets_the_newest(tmp_path, monkeypatch):
    """A version of which only the client is installed does not count, and a directory that is named wins."""
    monkeypatch.setattr(postgres_programs, "PLACES", (f"{tmp_path}/{{}}/bin",))
    monkeypatch.setenv("PATH", "")
    for version, program in (("9", "postgres"), ("15", "postgres"), ("17", "postgres"), ("18", "psql")):
        (tmp_path / version / "bin").mkdir(parents=True)
        (tmp_path / version / "bin" / program).touch()
    assert programs_for("auto", tmp_path) == f"{tmp_path}/17/bin"
    for version in ("15", "16"):
        (tmp_path / "PG_VERSION").write_text(f"{version}\n")
        assert programs_for("auto", tmp_path) == f"{tmp_path}/{version}/bin"
    assert programs_for("/opt/pg/bin", tmp_path) == "/opt/pg/bin"


def test_the_newest_psql_runs_in_place_of_the_wrapper(tmp_path, monkeypatch):
    """Any other psql stays, and so does the wrapper where it has nothing to run."""
    monkeypatch.setattr(postgres_programs, "PLACES", (f"{tmp_path}/{{}}/bin",))
    monkeypatch.setenv("PATH", str(tmp_path))
    (tmp_path / "pg_wrapper").touch(0o755)
    (tmp_path / "psql").symlink_to("pg_wrapper")
    assert skip_wrapper("psql") == "psql"
    for version in ("9", "17"):
        (tmp_path / version / "bin").mkdir(parents=True)
        (tmp_path / version / "bin" / "psql").touch(0o755)
    assert skip_wrapper("psql") == f"{tmp_path}/17/bin/psql"
    assert skip_wrapper(f"{tmp_path}/9/bin/psql") == f"{tmp_path}/9/bin/psql"
