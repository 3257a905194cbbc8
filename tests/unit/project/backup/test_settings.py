"""The files that a person writes for a project's backups, and the nodes that get them."""

import pytest

from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.project.backup.restic import hide_login
from osvc_ha.project.backup.settings import Settings, change_settings, choose_nodes, read_variables
from osvc_ha.project.translate.renaming import name_project


def test_credentials_may_come_from_a_shell_or_from_windows():
    """With quotes, export, comments, a byte order mark and carriage returns."""
    text = "\ufeff# S3\r\nexport AWS_ACCESS_KEY_ID='a b'\r\n\r\n AWS_SECRET_ACCESS_KEY = x/y+z=  # new\r\nEMPTY=\"\"\r\n"
    assert read_variables(text) == {"AWS_ACCESS_KEY_ID": "a b", "AWS_SECRET_ACCESS_KEY": "x/y+z=", "EMPTY": ""}


def test_a_bad_line_is_named_and_not_shown():
    """It may be the secret."""
    with pytest.raises(ConfigError, match="line 2 is no NAME=VALUE") as raised:
        read_variables("A=1\nhunter2\n")
    assert "hunter2" not in str(raised.value)


def test_another_repository_does_not_get_the_logins_of_the_last():
    """The password of the backups stays."""
    old = Settings("password", "s3:one.example/bucket", {"AWS_SECRET_ACCESS_KEY": "secret"})
    assert change_settings(old, "s3:two.example/bucket", None, None, Host()) == Settings("password", "s3:two.example/bucket")


def test_no_message_has_the_password_of_a_url():
    """restic's REST server takes it there."""
    assert hide_login("rest:https://me:hunter2@vault/shop") == "rest:https://me@vault/shop"


@pytest.mark.parametrize(("before", "after"), [((), ("n2", "n3")), (("n1", "n3"), ("n1", "n3")), (("gone", "n3"), ("n3", "n2"))])
def test_two_nodes_have_a_repository(before, after):
    """They keep it. The project's home is the last choice."""
    cluster = Cluster(id="1", name="c", local="n1", nodes={name: Node(name, True) for name in ("n1", "n2", "n3")}, objects={})
    assert choose_nodes(Settings("password", nodes=before), "n1", cluster).nodes == after


@pytest.mark.parametrize("text", ["A=1", "A=1\nCOMPOSE_PROJECT_NAME=shop\n", " export COMPOSE_PROJECT_NAME = shop\nA=1\n\n"])
def test_a_copy_gets_one_name_for_compose(text):
    """With the old name, Compose would take the original's volumes."""
    assert name_project(text, "trial") == "A=1\nCOMPOSE_PROJECT_NAME=trial\n"
