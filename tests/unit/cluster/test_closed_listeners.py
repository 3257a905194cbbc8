"""Which listeners are closed, to whom, and what the commands say of that. tests/live/test_closed_members.py has the real firewall."""

import pytest

from osvc_ha.admin.doctor.planned import template_of
from osvc_ha.cli.url import tell_admitted
from osvc_ha.cluster.closed_listeners import restrict_listeners
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.host import Host
from osvc_ha.plugins.terminal import listing

STORE = "prod/svc/db"
OTHER = "a/svc/other"
ALLOW = "osvc.nodes_only.allow"
LISTENERS = "osvc.nodes_only.listeners"
NODES = {"n1": Node("n1", True), "n2": Node("n2", True, labels={"osvc_ha_address": "10.9.0.2"})}
SOURCES = ["10.0.0.1", "10.9.0.2", "n2"]


def make_cluster(services, template="redis", agent="3"):
    """services: path -> the values of its [env]."""
    config = template_of(template, Host(), agent)
    objects = {path: Object(path, ("n2",), {}, config={**config, "env": {**config["env"], **env}}) for path, env in services.items()}
    return Cluster("id", "lab", "n1", NODES, objects, agent=agent, resolved={"n1": "10.0.0.1"})


def list_closed(cluster):
    found, mistakes = restrict_listeners(cluster)
    return [(restriction.ports, restriction.sources) for restriction in found], mistakes


@pytest.mark.parametrize("agent", ["2.1", "3"])
@pytest.mark.parametrize(("template", "port"), [("redis", 6379), ("mongodb", 17017), ("postgres-patroni", 15432), ("postgres-drbd", 15432)])
def test_a_new_store_admits_only_the_nodes(agent, template, port):
    """A node whose label has another address than its name is admitted from both."""
    assert list_closed(make_cluster({STORE: {}}, template, agent)) == ([([port], SOURCES)], {})


@pytest.mark.parametrize(
    "env", [{LISTENERS: ""}, {LISTENERS: "false"}, {"osvc.nodes_only": "none"}, {"osvc.l4.bind": "127.0.0.1"}], ids=str
)
def test_an_earlier_an_opened_and_an_imported_store_get_no_rules(env, capsys):
    """Nor does `url` claim any."""
    cluster = make_cluster({STORE: env})
    tell_admitted(STORE, cluster)
    assert (list_closed(cluster), capsys.readouterr().err) == (([], {}), "")


def test_an_application_stays_open():
    """Its port is for visitors."""
    assert list_closed(make_cluster({STORE: {}}, "app")) == ([], {})


def test_a_wrong_value_opens_nothing():
    """It is named. After a wrong network the rules stay as they are."""
    closed, mistakes = list_closed(make_cluster({STORE: {LISTENERS: "flase"}}))
    assert closed == [([6379], SOURCES)] and "has flase, which counts as true" in mistakes[STORE]
    closed, mistakes = list_closed(make_cluster({STORE: {ALLOW: "10.8.0.1/16"}}))
    assert closed == [] and "write 10.8.0.0/16" in mistakes[STORE]


def test_a_second_store_on_a_taken_port_shuts_out_no_client_of_the_first():
    """Its path sorts first, but HAProxy keeps the port for the store that has it."""
    closed, mistakes = list_closed(make_cluster({STORE: {LISTENERS: ""}, OTHER: {}}))
    assert closed == [] and f"would close port 6379 for {STORE}:main too" in mistakes[OTHER]
    closed, _ = list_closed(make_cluster({STORE: {ALLOW: "10.8.0.0/16"}, OTHER: {}}))
    assert closed and all("10.8.0.0/16" in sources for _, sources in closed)


@pytest.mark.parametrize(("agent", "words"), [("2.1", "set --kw"), ("3", "config update --set")])
def test_create_and_url_say_who_is_admitted_and_how_to_admit_more(agent, words, capsys):
    """The command keeps the networks that are admitted already. Scripts find only the URL on stdout."""
    tell_admitted(STORE, make_cluster({STORE: {ALLOW: "10.8.0.0/16"}}, agent=agent))
    out, err = capsys.readouterr()
    assert not out and err.startswith("port 6379 accepts only: the nodes, bound applications, 10.8.0.0/16.")
    assert f"om {STORE} {words} env.{ALLOW}=10.8.0.0/16,NETWORK" in err


def test_status_and_labels_show_for_whom_a_listener_is():
    """An open listener has nothing in that column."""
    cluster = make_cluster({STORE: {ALLOW: "10.8.0.0/16"}, OTHER: {LISTENERS: "", "osvc.l4.port": "6380"}})
    table = listing.make_listener_table(listing.list_listener_rows(discover(cluster), cluster))
    titles, _, other, store = filter(None, table.lines(200))
    assert titles.endswith("only for") and other.endswith("env") and store.endswith("nodes 10.8.0.0/16")
