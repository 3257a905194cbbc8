"""What PgBouncer's version changes."""

import pytest

from osvc_ha.planner.types import Verb
from osvc_ha.systems.pgbouncer.config import INI, parse
from osvc_ha.systems.pgbouncer.plan import notes
from osvc_ha.systems.pgbouncer.state import Actual, Desired, files


@pytest.mark.parametrize(
    ("version", "keywords", "mode", "prepared", "warns"),
    [
        ((1, 18), {"pool_mode": "auto"}, "session", None, False),
        ((), {"pool_mode": "auto"}, "session", None, False),
        ((1, 21), {"pool_mode": "auto"}, "transaction", "200", False),
        ((1, 24), {"options": "max_prepared_statements=9"}, "transaction", "9", False),
        ((1, 18), {}, "transaction", None, True),
        ((1, 18), {"pool_mode": "auto", "options": "pool_mode=statement"}, "statement", None, True),
        ((1, 18), {"options": "max_prepared_statements=0"}, "transaction", None, False),
    ],
)
def test_prepared_statements_work_or_the_status_says_so(version, keywords, mode, prepared, warns):
    """An old PgBouncer gets no setting that it does not know."""
    actual = Actual(7, {}, "secret", version=version)
    desired = Desired(Verb.START, parse({"path": "prod/svc/pooler", "password_file": "/etc/secret", **keywords}), "10.0.0.1")
    settings = dict(line.partition(" = ")[::2] for line in files(actual, desired)[INI].splitlines())
    assert (settings["pool_mode"], settings.get("max_prepared_statements")) == (mode, prepared)
    assert ["prepared statements" in one for one in notes(actual, desired)] == ([True] if warns else [])
