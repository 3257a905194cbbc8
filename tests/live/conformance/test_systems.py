"""Every system starts and ends by the exec runner, and refuses a wrong keyword and a missing program."""

import pytest

from tests.support.calls.contract import BASIC, SUBJECTS, broken, lacking

pytestmark = pytest.mark.timeout(300)


@pytest.mark.parametrize("name", SUBJECTS)
def test_the_basic_contract_is_kept(name: str) -> None:
    """Also for a system that was added today."""
    if lacking(name):
        pytest.skip(lacking(name))
    assert broken(name, BASIC) == {}
