"""A schedule means what it means to cron."""

from datetime import datetime, timedelta

import pytest

from osvc_ha.cluster.cron import Moment, advance_clock, parse_cron
from osvc_ha.planner.errors import ConfigError

# A Friday.
NEW_YEAR = datetime(2027, 1, 1)  # noqa: DTZ001
DAY = 1440


def describe(minutes):
    time = NEW_YEAR + timedelta(minutes=minutes)
    return Moment(time.minute, time.hour, time.day, time.month, time.isoweekday() % 7)


def list_runs(text, clock):
    """The clock shows these minutes, one after the other."""
    cron = parse_cron(text)
    last, *later = clock
    runs = []
    for now in later:
        is_due, last = advance_clock(cron, last, now, describe)
        if is_due:
            runs.append(f"{NEW_YEAR + timedelta(minutes=now):%d %H:%M}")
    return runs


@pytest.mark.parametrize(
    ("text", "runs"),
    [
        ("30 3 * * sun", ["03 03:30", "10 03:30"]),
        ("30 3 * * 7", ["03 03:30", "10 03:30"]),
        ("@weekly", ["03 00:00", "10 00:00"]),
        ("*/25 4 2 JAN *", ["02 04:00", "02 04:25", "02 04:50"]),
        ("5 1-6/4,23 9 * *", ["09 01:05", "09 05:05", "09 23:05"]),
        ("0 9 2 * mon", ["02 09:00", "04 09:00"]),
        ("0 9 */2 * mon-wed", ["05 09:00"]),
        ("0 9 29 2 *", []),
    ],
)
def test_the_runs_of_ten_days(text, runs):
    """A day and a weekday are alternatives, unless one of them begins with a star."""
    assert list_runs(text, range(10 * DAY)) == runs


def test_summer_time_neither_drops_nor_repeats_a_run():
    """An hourly job follows the hours that really pass."""
    spring = [*range(120), *range(180, 300)]
    autumn = [*range(180), *range(120, 300)]
    assert list_runs("30 2 * * *", spring) == ["01 03:00"]
    assert list_runs("30 2 * * *", autumn) == ["01 02:30"]
    assert list_runs("30 * * * *", autumn).count("01 02:30") == 2


def test_a_clock_that_was_days_ahead_holds_no_run_back():
    """The clock is corrected on the first day."""
    assert list_runs("30 2 * * *", [9 * DAY, *range(DAY)]) == ["01 02:30"]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "is no schedule"),
        ("@reboot", "is no schedule"),
        ("0 0 3 * * *", "is no schedule"),
        ("60 * * * *", '"60" is no minute; write .* from 0 to 59'),
        ("*/0 * * * *", "is no minute"),
        ("5/2 * * * *", "is no minute"),
        ("0 22-3 * * *", "is no hour"),
        ("0 0 1, * *", "is no day"),
        ("0 0 * * {a}", "is no weekday"),
        ("0 0 30 feb *", "would never run"),
    ],
)
def test_a_wrong_schedule_is_refused(text, said):
    """The error names the field and its values."""
    with pytest.raises(ConfigError, match=said):
        parse_cron(text)
