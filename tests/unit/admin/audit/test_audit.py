"""`osvc-ha audit` on a cluster from the templates, with one weakness at a time."""

import json
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from osvc_ha.admin.audit.findings import LINK, make_report
from osvc_ha.admin.audit.forecast import Forecast
from osvc_ha.admin.audit.gather import find_lacking_here
from osvc_ha.admin.audit.knowledge import from_configs
from osvc_ha.admin.operations.folders import merge_folder
from osvc_ha.agents.om import sections_in
from osvc_ha.cli import tree
from osvc_ha.cluster.imported import PROJECT
from osvc_ha.cluster.snapshot import snapshot_of
from osvc_ha.cluster.types import Cluster, Instance, Node, Object

NODES = ("n1", "n2", "n3")
BACKUPS = {"backup_schedule": "02:00-04:00", "backup_command": "/bin/ship"}
SHOP, PG = "prod/svc/shop", "prod/svc/pg"
RULE = "--label traefik.http.routers.shop.rule="


class World:
    """The application runs on n1, PostgreSQL leads on n2, and Redis on n3."""

    def __init__(self, agent):
        self.agent, self.objects = agent, {}
        self.quorum = True
        self.nodes = {name: Node(name, True, labels={"osvc_ha_address": f"10.0.0.{name[1]}"}) for name in NODES}
        leaders = {PG: "n2", "prod/svc/redis": "n3"}
        self.known = {"takeover": 8, "leaders": leaders, "objects": (), "lacks": dict.fromkeys(NODES, ())}
        for name, template in {"ingress": "l4-ingress", "etcd": "etcd", "pg": "postgres-patroni", "redis": "redis"}.items():
            self.add(name, template, **BACKUPS, pgbackrest_config="/etc/pgbackrest.conf")
        self.add("shop", "app", image="example/shop:1", **{"osvc.bind.db": "pg", "osvc.bind.redis": "redis"})

    def add(self, name, template, scope=NODES, **env):
        config = sections_in((Path(__file__).parents[4] / f"service_templates/{self.agent}/{template}.conf").read_text(), template)
        config["env"].update(env)
        topology = config["DEFAULT"].get("topology", "failover")
        instances = {node: Instance(node, "up" if topology == "flex" or node == scope[0] else "down") for node in scope}
        self.objects[f"prod/svc/{name}"] = Object(f"prod/svc/{name}", scope, instances, topology, "ha", config)

    def set(self, *changes):
        """Each is `service section.keyword=value`."""
        for change in changes:
            name, _, pair = change.partition(" ")
            section, keyword = pair.partition("=")[0].split(".", 1)
            self.objects[f"prod/svc/{name}"].config[section][keyword] = pair.partition("=")[2]
        return self

    def read(self):
        cluster = Cluster("id", "lab", "n1", self.nodes, self.objects, self.agent, self.quorum)
        return cluster, from_configs(cluster)._replace(**self.known)

    def report(self):
        return make_report(Forecast(*self.read()))

    def row(self, path=SHOP):
        return [effect.outcome for effect in self.report().effects[path].values()]

    def said(self):
        return "\n".join(f"{finding.sentence} > {finding.remedy}" for finding in self.report().findings)


@pytest.fixture(params=["2.1", "3"])
def world(request):
    return World(request.param)


@pytest.fixture
def audit(world, tmp_path, capsys):
    def run(*words, **fields):
        cluster, known = world.read()
        (tmp_path / "cluster.json").write_text(json.dumps({**snapshot_of(cluster), "audit": known.document(), **fields}))
        with pytest.raises(SystemExit) as end:
            tree.run(["audit", f"--snapshot={tmp_path}/cluster.json", *words])
        return end.value.code, "".join(capsys.readouterr())

    return run


def test_the_templates_have_no_weakness(world):
    """The application waits for each of its stores."""
    assert world.said() == ""
    assert list(map(str, world.report().effects[SHOP].values())) == ["moves, 16 s", "goes on, waits 7 s", "goes on, waits 3 s", "goes on"]


def test_only_the_guard_keeps_a_broken_link_from_starting_a_second_copy(world):
    """It needs quorum. With a node down, the last link is the majority."""
    world.set("shop env.container_mounts=/srv/up:/up")
    assert world.row()[-1] == "goes on"
    world.quorum = False
    assert world.row()[-1] == "loses data" and "node.split_action=reboot" in world.said()
    world.quorum = True
    world.nodes["n3"] = Node("n3", False)
    assert world.row()[-1] == "stops"


def test_a_backup_container_with_the_image_of_postgresql_is_no_store(world):
    """Its command runs a client, so it has no data to lose."""
    assert world.set("shop env.image=postgres:17", "shop container#1main.command=-c 'pg_dump -h db shop'").said() == ""


@pytest.mark.parametrize(
    ("changes", "fault", "outcome", "said"),
    [
        (["shop env.container_mounts=/srv/up:/up"], "n1", "loses data", "without its data in /srv/up"),
        (["shop env.container_args=--mount type=volume,src=up,dst=/up"], "n1", "loses data", "without its data in up"),
        (["shop env.image=postgres:17"], "n1", "loses data", "is a store in one container"),
        (["shop DEFAULT.parents=redis", "redis DEFAULT.flex_min={#nodes}"], "n1", "stops", "waits for its parent prod/svc/redis"),
        (["shop DEFAULT.parents=redis@n1"], "n1", "stops", "waits for its parent"),
        (["shop env.container_args=-e URL=redis://:pw@10.0.0.3:6379/0"], "n3", "stops", "connects to 10.0.0.3"),
        (["shop env.container_args=-e DB_HOST=n2"], "n2", "stops", "connects to n2"),
        ([f"shop env.container_args={RULE}Host(`shop.n2.example.com`)"], "n2", "stops", "points to one node"),
        (["ingress env.relay_port=0"], LINK, "stops", "env.relay_port=1216"),
        (["pg env.synchronous=false"], "n2", "loses data", "env.synchronous=true"),
    ],
)
def test_a_single_point_of_failure_is_named_with_its_fault(world, changes, fault, outcome, said):
    """No other fault is blamed."""
    row = world.set(*changes).report().effects[SHOP]
    assert {name: effect.outcome for name, effect in row.items() if effect.harms} == {fault: outcome} and said in world.said()


@pytest.mark.parametrize(
    ("change", "said"),
    [
        ("shop env.container_args=--restart=always", "starts a second copy"),
        ("shop container#1main.run_args=--network web", "gets no network"),
        ("shop container#1main.secrets_environment=KEY=keys/api", "om prod/sec/keys create"),
        ("shop container#1main.rm=false", "container#1main.rm=true"),
        ("shop env.image=registry:5000/shop", "no fixed tag"),
        ("shop env.image=localhost/shop:1", "is only built"),
        ("shop container#1main.run_args=--net bridge -p 127.0.0.1:18080:80", "only on 127.0.0.1"),
        ("shop env.container_mounts=/var/run/docker.sock:/var/run/docker.sock", "the engine's socket"),
        ("shop env.container_args=--label traefik.http.routers.shop.middlewares=office@file", "a file of Traefik"),
        ("shop env.container_args=--label traefik.http.middlewares.a.ipallowlist.ipstrategy.depth=1", "reads the client's address"),
        (f"shop env.container_args={RULE}ClientIP(`10.0.0.0/8`)", "reads the client's address"),
        (f"shop env.container_args={RULE}Host(`shop.example.com`)", "out of DNS"),
        ("shop env.container_args=-e 'A", "close the quote"),
        ("shop env.osvc.bind.db.databse=a", "no such option"),
        ("redis env.backup_command=", "exists only in /var/backups/osvc_ha"),
        ("pg env.backup_schedule=@0", "no scheduled backup"),
    ],
)
def test_a_risk_is_named(world, change, said):
    """One fault alone stops nothing more."""
    assert said in world.set(change).said() and world.report().harmed == []


def test_patroni_needs_a_repository_only_where_it_can_save_no_file(world):
    """Its files have to leave the node, as those of the other stores. A repository is elsewhere already."""
    assert world.set("pg env.backup_command=").said() == ""
    assert "exists only in /var/backups/osvc_ha" in world.set("pg env.pgbackrest_config=").said()
    assert world.set("pg env.backup_command=/bin/ship").said() == ""
    assert "pgBackRest has no repository" in world.set("pg env.launch=false").said()


@pytest.mark.parametrize(
    "change",
    [
        "shop DEFAULT.parents=redis redis@{nodename}",
        "shop env.container_mounts=/etc/shop:/etc/shop:ro /run/shop:/run",
        "shop env.container_args=-e URL=mongodb://a:b@n1:27017,n2:27017/shop --health-cmd true",
    ],
)
def test_what_only_looks_like_a_weakness_is_not_named(world, change):
    """A false alarm would keep a script from patching a node."""
    assert world.set(change).said() == ""


def test_an_empty_object_does_not_end_the_finding_about_its_variables(world):
    """The remedy adds each key."""
    add = {"2.1": "om prod/sec/keys add --key", "3": "om prod/sec/keys key add --name"}[world.agent]
    world.set("shop container#1main.secrets_environment=KEY=keys/api keys/more*")
    assert f"> om prod/sec/keys create && {add} api --from FILE && {add} KEY --from FILE" in world.said()
    world.known.update(objects=("prod/sec/keys",), lacking_keys=("prod/sec/keys api",))
    assert world.said() == f"{SHOP}: prod/sec/keys has no key api, so the service starts without that variable > {add} api --from FILE"


@pytest.mark.parametrize(("nodes", "named"), [(NODES, False), (NODES[:2], True)])
def test_only_an_instance_on_every_node_sees_all_containers(world, nodes, named):
    """A flex service on fewer nodes does not."""
    world.set("shop env.container_mounts=/var/run/docker.sock:/var/run/docker.sock")
    world.objects[SHOP] = replace(world.objects[SHOP], scope=nodes, topology="flex", instances={n: Instance(n, "up") for n in nodes})
    assert ("the engine's socket" in world.said()) == named


def test_a_built_image_of_a_project_is_no_risk(world):
    """Each node gets it from the others."""
    assert not world.set(f"shop env.{PROJECT}=shop", "shop env.image=localhost/shop:1").report().findings


@pytest.mark.parametrize("change", ["env.image=example/shop", "env.container_args=-e DB_HOST=n2"])
def test_an_imported_service_is_changed_in_its_project(world, change):
    """The next import would undo a command of om."""
    (finding,) = world.set(f"shop env.{PROJECT}=shop", f"shop {change}").report().findings
    assert finding.remedy.startswith("osvc-ha update prod --yes  # after this change of the project")


def test_a_parent_that_is_lost_with_its_only_node_holds_nothing_up(world):
    """The agents forget it."""
    world.add("pinned", "app", ("n1",), port="8081")
    assert world.set("shop DEFAULT.parents=pinned").row()[0] == "moves"


def test_a_service_that_gets_more_nodes_keeps_its_own_first(world):
    """The order to provision would start a second copy on n1."""
    world.add("pinned", "app", ("n3",), port="8081")
    assert "'nodes=n3 n1 n2' && om prod/svc/pinned provision" in world.said()


def test_a_service_with_data_on_its_only_node_is_not_told_to_move(world):
    """It would start empty elsewhere."""
    world.add("wiki", "app", ("n1",), port="8081", container_mounts="/srv/wiki:/data")
    assert "replicate the data: docs/folders.md" in world.said() and "clusternodes" not in world.said()


PIECES = ["-v", "--mount", "--label", "--net", "src=", "traefik.http.routers.a.middlewares=", "{env.image}", "n1", "shop", *" /:@,='{"]
PLACES = [
    "env.container_args",
    "env.container_mounts",
    "env.image",
    "env.osvc.bind.db",
    "DEFAULT.parents",
    "container#1main.secrets_environment",
]


@given(st.sampled_from(PLACES), st.lists(st.sampled_from(PIECES)).map("".join))
def test_no_value_of_one_service_spoils_the_audit_of_another(place, value):
    """Both agents accept nearly any text."""
    assert World("3").set(f"shop {place}={value}").row(PG) == ["goes on", "moves", "goes on", "goes on"]


def test_a_health_check_that_nobody_acts_on_is_named(world):
    """So are the bindings."""
    del world.set("shop env.container_args=--health-cmd true").objects[SHOP].config["app#1application"]
    assert "nothing acts on the health check" in world.said() and "nothing acts on its bindings" in world.said()


def test_a_folder_on_a_volume_moves_with_its_service(world):
    """The volume is a service of its own."""
    world.add("files", "volume-glusterfs", mount="/srv/files")
    assert world.set("shop env.container_mounts=/srv/files/up:/up").row()[0] == "moves"


def test_a_server_in_snapshots_moves_and_files_beside_a_store_may_lag(world):
    """The shop has a binding to PostgreSQL."""
    world.add("files", "folder-snapshots")
    world.objects[SHOP].config.update(merge_folder(world.objects[SHOP].config, world.objects.pop("prod/svc/files").config))
    world.set("shop env.folder=/srv/shop", "shop env.image=mariadb:11", "shop env.container_mounts=/srv/shop/data/db:/var/lib/mysql")
    assert world.row()[0] == "moves" and "a store in one container" not in world.said()
    assert "by snapshots, so a power cut loses" in world.said() and f"its files follow seconds behind {PG}" in world.said()
    last_line = "none of 5 services would stop when one node or one link fails; a power cut loses the last seconds of 1; risks remain"
    assert world.report().summary == last_line


def test_an_application_stops_with_what_it_needs(world):
    """Through PostgreSQL it needs etcd. Its login service and the DNS service have one node."""
    world.add("etcd", "etcd", ("n3",))
    world.add("dns", "dns", ("n3",))
    world.add("sso", "app", ("n2",), port="8081", container_args=f"{RULE}Host(`sso.example.com`)")
    world.set("shop env.container_args=--label traefik.http.middlewares.a.forwardauth.address=https://sso.example.com/auth")
    assert world.row() == ["moves", "stops", "stops", "goes on"] and "prod/svc/dns" in world.report().harmed


def test_a_middleware_is_lost_when_its_service_moves_to_another_node(world):
    """Each Traefik knows only the labels of its own node's containers."""
    world.add("sso", "app", ("n1", "n3"), port="8081", container_args="--label traefik.http.middlewares.sso.compress=true")
    assert world.set("shop env.container_args=--label traefik.http.routers.shop.middlewares=sso@docker").row()[0] == "stops"


def test_what_a_node_lacks_is_named(world, tmp_path, host):
    """A certificate exists on one node only, and so does a file of the application."""
    needs = (f"file {tmp_path}", f"file {tmp_path}/shop.ini", f"file {tmp_path}/cert.pem")
    world.known["lacks"].update(dict.fromkeys(("n2", "n3"), tuple(find_lacking_here(needs, host))))
    world.known["warnings"] = {"prod/svc/http": ("add that to trustedIPs",)}
    world.add("http", "http-traefik", tls_cert=f"{tmp_path}/cert.pem")
    assert world.set(f"shop env.container_mounts={tmp_path}:/a:ro {tmp_path}/shop.ini:/b:ro").row()[0] == "stops"
    assert f"n3 lacks the file {tmp_path}/cert.pem > tar -cP {tmp_path}/cert.pem | ssh " in world.said() and "trustedIPs" in world.said()


def test_a_node_may_be_stopped_only_while_the_others_are_ready(world, audit):
    """A drain loses no commit of an asynchronous leader. A node that was not examined is no reason for a yes."""
    world.set("pg env.synchronous=false")
    assert [audit("--without", node)[0] for node in (*NODES, "n9")] == [0, 0, 0, 2]
    world.objects["prod/svc/redis"].instances["n2"] = Instance("n2", "warn")
    assert [audit("--without", node)[0] for node in NODES] == [4, 0, 4]
    world.known["lacks"] = {}
    assert audit("--without", "n2")[0] == 3
    world.nodes["n3"] = replace(world.nodes["n3"], alive=False)
    assert "only 1 of the cluster's 3 votes" in audit("--without", "n2")[1]


@pytest.mark.parametrize(
    ("known", "change", "said"),
    [
        ({"down": (SHOP,)}, "shop env.port=1", "it does not serve now"),
        ({"refusing": {SHOP: NODES}}, "shop env.port=1", "it does not serve now"),
        ({"refusing": {SHOP: ("n3",)}}, "shop env.port=1", "its clients are refused at n3"),
        ({}, "shop env.osvc.bind.db=gone", "already now, it needs prod/svc/gone"),
    ],
)
def test_the_audit_begins_from_what_does_not_serve_now(world, audit, known, change, said):
    """It does not say that nothing would stop, and no further node may be stopped."""
    world.set(change).known.update(known)
    code, printed = audit()
    assert code == 1 and said in printed and "1 of 5 services do not serve every client now" in printed and "none of" not in printed
    assert audit("--without", "n2")[0] == 4


def test_the_node_that_refuses_clients_may_be_stopped(world, audit):
    """A reboot may be its repair."""
    world.known["refusing"] = {SHOP: ("n3",)}
    assert audit("--without", "n3")[0] == 0


def test_a_finding_that_many_services_share_is_printed_once(world, audit):
    """Its remedy is one command for all of them. JSON keeps one finding a service."""
    for number in range(20):
        world.add(f"app{number}", "app", port=str(8100 + number), image="example/app:1")
        world.set(f"app{number} container#1main.rm=false")
    (remedy,) = (line[4:] for line in audit()[1].splitlines() if line.startswith("  > "))
    called = subprocess.run(["sh", "-c", f"om() {{ echo $1; }}; {remedy}"], capture_output=True, text=True, check=True).stdout
    assert len(set(called.split())) == len(json.loads(audit("--format=json")[1])["findings"]) == 20


def test_a_flag_costs_agent_3_its_wait_for_the_dead_node(world):
    """Services from earlier templates have one."""
    world.objects[SHOP].config["fs#1"] = {"type": "flag"}
    assert world.report().effects[SHOP]["n1"].seconds == {"2.1": 16, "3": 26}[world.agent]


@pytest.mark.parametrize(
    ("change", "seconds"), [("node_silence=auto", 7), ("node_silence=", 22), ("node_silence=0", 22), ("synchronous=false", 22)]
)
def test_patroni_without_node_silence_waits_for_its_ttl(world, change, seconds):
    """An empty value turns it off, and so does `auto` without synchronous commits. Redis' default is on."""
    effects = world.set(f"pg env.{change}", "redis env.node_silence=").report().effects
    assert (effects[PG]["n2"].seconds, effects["prod/svc/redis"]["n3"].seconds) == (seconds, 3)


def test_a_snapshot_gives_the_same_audit_and_has_no_secret(world, audit, tmp_path):
    """An older snapshot is audited as far as it goes, and a damaged one is refused."""
    world.set("shop env.container_args=-v up:/up -e URL=amqp://hunter2 -e DB=redis://:hunter2@n3")
    code, printed = audit("--format=json")
    assert code == 1 and json.loads(printed) == json.loads(json.dumps(world.report().document()))
    assert "hunter2" not in (tmp_path / "cluster.json").read_text()
    assert "has only a part of each config" in audit(audit=None)[1]
    code, printed = audit(audit={"profiles": {SHOP: {"folders": 7}}})
    assert code == 3 and "folders should be" in printed


@pytest.mark.parametrize("world", ["3"], indirect=True)
def test_a_browser_shows_the_page_with_names_as_text(world, audit, tmp_path):
    """The page needs no other file, and replaces none."""
    world.set("shop env.container_mounts=/srv/<i>up:/up")
    page = tmp_path / "audit.html"
    assert [audit(f"--html={page}")[0] for _ in range(2)] == [1, 2]
    browser = ["chromium", "--headless", "--no-sandbox", f"--user-data-dir={tmp_path}", "--dump-dom", page.as_uri()]
    shown = subprocess.run(browser, capture_output=True, text=True, check=True).stdout
    assert "loses data → n2" in shown and shown.count('class="node"') == 3 and "&lt;i&gt;up" in shown
    assert not [word for word in ("<i>", "src=", "href=", "<script") if word in shown]


@pytest.mark.parametrize(("available", "warned"), [(899, True), (900, False)])
def test_a_standby_without_the_memory_for_what_it_would_start_is_a_risk(available, warned):
    """Only the services that would go to that node count, and a store has its members already."""
    world = World("3")
    world.add("wiki", "app", image="example/wiki:1")
    world.add("blog", "app", ("n1", "n3", "n2"), image="example/blog:1")
    used = {SHOP: 500, "prod/svc/wiki": 400, "prod/svc/blog": 300, PG: 700}
    world.known["memory"] = {"n1": {"available": 1, **used}, "n2": {"available": available}, "n3": {"available": 300}}
    said = f"{SHOP}, prod/svc/wiki without n1: their containers use 900 MB now, and n2 has 899 MB available"
    assert [finding.sentence for finding in world.report().findings if " MB " in finding.cause] == ([said] if warned else [])
