"""What a person sees of a container's log, and what a node keeps of it."""

import os

import pytest
from hypothesis import given
from hypothesis import strategies as st

from osvc_ha.machine.engine.values import ContainerDetails
from osvc_ha.machine.kept_logs import keep_log, list_kept_logs
from osvc_ha.project.logs import clean_line, read_time


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("\x1b[31mfehlgeschlagen\x1b[0m\tü\n", "fehlgeschlagen\tü"),
        ("\x1b]52;c;cm0=\x07", r"\x1b]52;c;cm0=\x07"),
        ("ok\rforged\x1b[2K", r"ok\rforged\x1b[2K"),
        ("\x9b2J\u202e!", r"\x9b2J\u202e!"),
    ],
)
def test_colours_go_and_other_escape_codes_are_written_out(text, shown):
    """A container must not write to the clipboard, or over another line."""
    assert clean_line(text) == shown


@given(st.text())
def test_no_control_character_reaches_the_terminal(text):
    """Except for a tab."""
    assert clean_line(text).replace("\t", "").isprintable()


def test_lines_of_nodes_in_other_time_zones_are_ordered():
    """Podman writes local times."""
    times = "2030-01-01T12:00:00.5Z", "2030-01-01T17:30:00.500000000+05:30", "2030-01-01T08:30:00.50-03:30"
    assert {read_time(f"{time} words") for time in times} == {1893499200_500000000}


def test_the_last_three_logs_outlive_their_containers(tmp_path):
    """Each also has the lines that came after it was kept."""
    for number in range(5):
        log = tmp_path / f"containers/{number}/{number}-json.log"
        log.parent.mkdir(parents=True)
        log.touch()
        keep_log(ContainerDetails(str(number), "shop.web", log_file=str(log)))
        log.write_text(f"last words of {number}")
        os.utime(log, (number, number))
        log.unlink()
    assert [file.read_text() for file in list_kept_logs(tmp_path, "shop.web")] == [f"last words of {number}" for number in (2, 3, 4)]
