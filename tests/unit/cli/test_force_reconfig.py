"""What `mongo force-reconfig` refuses before it asks a server."""

import pytest

from tests.support.calls.command_line import Command


@pytest.mark.parametrize(
    ("survivors", "words"), (("n1", "'n1' is not host:port"), (",", "contains no member"), ("n1:0", "'n1:0' is not host:port"))
)
def test_survivors_are_named_as_the_set_names_them(osvc_ha: Command, survivors: str, words: str) -> None:
    """A survivor is a host and a port; anything else is a mistake, and is said before anything is asked."""
    done = osvc_ha("mongo", "force-reconfig", "--survivors", survivors, "--set", "path=prod/svc/grp")
    assert done.code == 2 and words in done.err
