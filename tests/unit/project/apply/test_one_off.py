"""What `osvc-ha run` makes of an imported container, and where."""

from dataclasses import replace

import pytest

from osvc_ha.cluster.containers import options_in
from osvc_ha.cluster.networks import ONE_OFFS
from osvc_ha.cluster.one_offs import Wishes, spell_one_off
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.project.apply import one_off
from tests.support.sites.compose_project import bind, cluster_with, convert_resolved, project  # noqa: F401

WEB = {
    "entrypoint": ["python", "manage.py"],
    "command": ["runserver"],
    "ports": [{"published": "80", "target": 80, "protocol": "tcp"}],
    "labels": {"traefik.http.routers.web.rule": "Host(`a.test`)", "team": "shop"},
    "healthcheck": {"test": ["CMD", "true"], "interval": "1s"},
    "privileged": True,
}


def read_keys(fields):
    return convert_resolved({"web": fields}).configs["shop/svc/web"]["container#1web"]


@pytest.mark.parametrize(
    ("wishes", "entrypoint", "words"),
    [
        (Wishes(), "python", ["manage.py", "runserver"]),
        (Wishes(["migrate"]), "python", ["manage.py", "migrate"]),
        (Wishes(entrypoint=["sh"]), "sh", []),
        (Wishes(["ls"], entrypoint=["sh", "-c"]), "sh", ["-c", "ls"]),
        (Wishes(["ls"], entrypoint=[]), "", ["ls"]),
    ],
)
def test_command_and_entrypoint_are_replaced_as_by_compose(wishes, entrypoint, words):
    """A command keeps all words of the entrypoint, and a new entrypoint drops the container's command."""
    made = spell_one_off(read_keys(WEB), {}, {}, wishes)
    assert (options_in(made.options)["--entrypoint"][-1], made.command) == (entrypoint, ["shop:1", *words])


def test_an_earlier_import_does_not_guess_where_its_entrypoint_ends():
    """A guess would run another program."""
    keys = {"image": "shop:1", "name": "shop.web", "run_args": "--entrypoint=python", "command": "manage.py runserver"}
    with pytest.raises(ConfigError, match="add --entrypoint"):
        spell_one_off(keys, {}, {}, Wishes(["migrate"]))


def test_it_gets_no_client_and_shows_no_secret():
    """It has no port, route or health check, and only harmless variables are in its options."""
    made = spell_one_off(read_keys(WEB), {}, {"TOKEN": "hidden", "KEY": "old"}, Wishes(variables={"KEY": "hidden\ntoo", "PATH": "/app"}))
    options = options_in(made.options)
    assert not options.keys() & {"--publish", "--ip", "--mac-address", "--health-cmd", "--health-interval"}
    assert [label for label in options["--label"] if label.startswith(("traefik", "team"))] == ["team=shop", "traefik.enable=false"]
    assert "--privileged" in options
    assert options["--env"] == ["PATH=/app"]
    assert made.variables == {"TOKEN": "hidden", "KEY": "hidden\ntoo"}


def test_containers_in_other_networks_share_no_address():
    """The address decides whom a one-off container reaches."""
    table = convert_resolved({"a": {}, "b": {}, "c": {"networks": {"back": None}}}).network.table
    a, b, c = (table.list_one_off_addresses(table.members[name], "n2") for name in "abc")
    assert a == b
    assert sorted(a + c) == [f"{table.find_prefix('n2')}.{number}" for number in ONE_OFFS]


def test_it_runs_where_the_folder_is_active_or_not_at_all():
    """A stopped service without a folder may have it on this node."""
    result = convert_resolved({"web": {"volumes": [bind("data")]}, "api": {}}, replicate=("copies",))
    cluster = replace(cluster_with(result), local="n2")
    web = cluster.object("shop/svc/web")
    assert one_off.choose_node(web, cluster, "") == "n1"
    with pytest.raises(ConfigError, match="name one of n1"):
        one_off.choose_node(web, cluster, "n2")
    with pytest.raises(UnsafePlan, match="osvc-ha start shop/svc/web"):
        one_off.choose_node(replace(web, instances={}), cluster, "")
    assert one_off.choose_node(replace(cluster.object("shop/svc/api"), instances={}), cluster, "") == "n2"


def test_a_request_is_taken_once(tmp_path, monkeypatch):
    """Only root reads it meanwhile."""
    monkeypatch.setattr(one_off, "FOLDER", tmp_path)
    ticket = one_off.leave_request(Host(), one_off.Request("shop/svc/web", "shop.web", Wishes(variables={"A": "b"}), "n2"))
    assert (tmp_path / "requests" / ticket).stat().st_mode & 0o077 == 0
    assert one_off.take_request(ticket, Host()).wishes.variables == {"A": "b"}
    with pytest.raises(ConfigError, match="no such request"):
        one_off.take_request(ticket, Host())
