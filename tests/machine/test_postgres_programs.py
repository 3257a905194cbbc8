"""`programs = auto`."""

from osvc_ha.machine import postgres_programs
from osvc_ha.machine.postgres_programs import programs_for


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
