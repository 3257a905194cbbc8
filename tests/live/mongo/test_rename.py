"""Data that comes from elsewhere, whose set knows its member by a name that is gone."""

import pytest
from click.testing import CliRunner

from osvc_ha.planner.errors import HaError
from osvc_ha.planner.types import Status, Verb
from osvc_ha.systems.mongo.commands import command
from tests.support.stores.mongods import NAME, ask


def test_a_set_goes_on_under_its_new_names(group):
    """Begun by hand under the third address, where nobody is later: the command that is told shows it, then does it, and n2 enters."""
    group.scope, group.placed = ("n1", "n2"), {"n1"}
    here, old = group.addresses["n1"], f"{group.addresses['n3']}:{group.port}"
    data = group.directory / "n1" / "data"
    data.mkdir(parents=True)
    argv = [
        group.program,
        "--replSet",
        NAME,
        "--dbpath",
        str(data),
        "--port",
        str(group.port),
        "--bind_ip",
        f"{here},{group.addresses['n3']}",
    ]
    then = group.run.start("mongod that was", [*argv, "--nounixsocket"])
    group.eventually(lambda: _answers(group))
    ask(here, group.port, "replSetInitiate", {"_id": NAME, "members": [{"_id": 0, "host": old}]})
    group.eventually(lambda: ask(here, group.port, "hello")["isWritablePrimary"])
    then.terminate(30)

    group.start("n1")
    health = group.status("n1")
    new = f"{here}:{group.port}"
    assert health.status is Status.WARN
    assert any(f"osvc-ha mongo rename --service prod/svc/{NAME} {old}={new}" in line for line in health.lines)
    group.placed.add("n2")
    with pytest.raises(HaError, match="osvc-ha mongo rename"):
        group.reconcile("n2", Verb.START)
    assert group.status("n2").status is Status.DOWN

    words = ["rename", f"{old}={new}", "--set", f"path=prod/svc/{NAME}", "--set", f"port={group.port}"]
    shown = CliRunner().invoke(command, words)
    assert shown.exit_code == 0 and "nothing was changed" in shown.output
    assert group.status("n1").status is Status.WARN
    done = CliRunner().invoke(command, [*words, "--yes"])
    assert done.exit_code == 0 and f"{new} is the primary" in done.output
    group.start("n2")
    group.eventually(lambda: group.votes() == {"n1": 1, "n2": 1})
    assert group.primary() == "n1"


def _answers(group):
    from pymongo.errors import PyMongoError

    try:
        return bool(ask(group.addresses["n1"], group.port, "hello"))
    except PyMongoError:
        return False
