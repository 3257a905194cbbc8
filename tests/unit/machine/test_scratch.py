"""The account under which a backup is verified."""

import os

import pytest

from osvc_ha.machine.scratch import lend_folder
from osvc_ha.planner.errors import ApplyError


@pytest.mark.skipif(os.geteuid() != 0, reason="another account needs root")
def test_in_a_folder_of_root_only_the_data_of_a_trusted_server_is_loaded(tmp_path, host):
    """A container's data is refused there, because it would be loaded as root."""
    tmp_path.chmod(0o700)
    home = tmp_path / "scratch"
    home.mkdir()
    assert lend_folder(home, "daemon", True, host) == ""
    with pytest.raises(ApplyError, match=r"the account nobody cannot enter .*--scratch"):
        lend_folder(home, "daemon", False, host)
