"""An import whose networks span the nodes: what forms a service, what stays, and what the summary says."""

import json
from ipaddress import IPv4Network

import pytest

from osvc_ha.admin.audit.findings import make_report
from osvc_ha.admin.audit.forecast import Forecast
from osvc_ha.admin.audit.knowledge import Knowledge
from osvc_ha.admin.audit.profiles import read_profile
from osvc_ha.cluster.networks import Port, read_table
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.project.translate.network import choose_subnet
from osvc_ha.project.translate.services import refuse_deploy
from tests.support.calls.command_line import bare_node, osvc_ha  # noqa: F401
from tests.support.sites.compose_project import bind, cluster_with, convert_resolved, importer, make_files, project, written  # noqa: F401

SOCKET = {"type": "bind", "source": "/var/run/docker.sock", "target": "/var/run/docker.sock"}
TRAEFIK = {"image": "traefik:v3.3", "command": ["--providers.docker"], "volumes": [SOCKET]}


def span(services, cluster=None, /, **choices):
    always = {name: {"restart": "always", **fields} for name, fields in services.items()}
    return convert_resolved(always, cluster, **{"replicate": ("auto",), **choices})


def after(**conditions):
    return {"depends_on": {name: {"condition": f"service_{word}"} for name, word in conditions.items()}}


def port(published, protocol="tcp", **more):
    return {"ports": [{"published": str(published), "target": 80, "protocol": protocol, **more}]}


def fates(result):
    return {line.partition("(")[2].partition(")")[0]: line.partition("): ")[2] for line in result.places()}


def section(result, name):
    return next(keys for config in result.configs.values() for keys in config.values() if keys.get("name") == f"shop.{name}")


def said(result, key):
    return next(entry.how for entry in result.report if entry.key == key)


def test_only_a_folder_or_a_namespace_joins_containers():
    """Names and depends_on give an order, and the same nodes."""
    result = span(
        {
            "web": {"environment": {"API": "http://api"}, **after(api="healthy", setup="completed_successfully")},
            "api": {"volumes": [bind("data")]},
            "worker": {"volumes": [bind("data/jobs")]},
            "setup": {"restart": "no"},
            "vpn": {},
            "torrent": {"network_mode": "service:vpn", "networks": {}},
        }
    )
    assert sorted(fates(result)) == ["api, worker", "setup", "vpn, torrent", "web"]
    trigger = section(result, "web")["blocking_pre_start"]
    assert trigger.endswith("--after=shop/svc/api:shop.api:healthy --after=shop/svc/setup:shop.setup:completed")
    assert section(result, "setup")["detach"] == "false" and "torrent" not in result.network.members
    nodes = {path.rpartition("/")[2]: config["env"]["nodes"] for path, config in result.configs.items()}
    assert nodes["web"] == nodes["api"] != nodes["setup"]


def test_a_circle_of_containers_is_named():
    """Compose refuses it too, but a JSON file has not been checked."""
    with pytest.raises(ConfigError, match="wait for each other"):
        span({"a": after(b="started"), "b": after(a="started")})


def test_a_monitor_pins_nothing_and_needs_nothing():
    """Its file names every container, and one of them stays."""
    names = [f"app{number}" for number in range(5)]
    make_files({"targets.yml": " ".join(f"{name}:80" for name in (*names, "fan"))})
    monitor = {"volumes": [bind("targets.yml", "/targets.yml", read_only=True)]}
    found = fates(span({**{name: {} for name in names}, "monitor": monitor, "fan": {"devices": ["/dev/fan"]}}))
    assert found.pop("fan").startswith("stays on n1, because fan uses a device; `--movable fan`") and set(found.values()) == {"fails over"}


def test_what_needs_a_container_that_stays_is_not_said_to_fail_over():
    """The audit follows the same ties, also through a third service."""
    result = span({"web": after(api="started"), "api": {"environment": {"GPU": "gpu:9000"}}, "gpu": {"gpus": [{}]}, "blog": {}})
    assert fates(result)["web"] == fates(result)["api"] == "moves, but does not work without gpu on n1"
    cluster = cluster_with(result)
    known = Knowledge({path: read_profile(service) for path, service in cluster.objects.items()})
    assert make_report(Forecast(cluster, known), "n1").harmed == ["shop/svc/api", "shop/svc/gpu", "shop/svc/web"]


@pytest.mark.parametrize("source", [".", "data", "data/a"])
def test_an_editor_or_a_backup_pins_only_itself(source):
    """The report says what it will no longer see."""
    mounts = [SOCKET, bind(source, read_only=True)] if source == "data/a" else [bind(source)]
    result = span({"a": {"volumes": [bind("data/a")]}, "b": {"volumes": [bind("data/b")]}, "tool": {"volumes": mounts}})
    assert [fate.partition(",")[0] for fate in fates(result).values()] == ["fails over", "fails over", "stays on n1"]
    assert any(entry.key.startswith("services.tool") and "no longer see the current data of a" in entry.how for entry in result.report)


def test_programs_that_share_a_tree_stay_together_until_one_is_set_apart():
    """Most folders of the project are outside of that tree."""
    services = {
        name: {"volumes": [bind(f"config/{name}", "/config"), bind(folder)]}
        for name, folder in (("index", "media"), ("films", "media/films"), ("fetch", "media/new"))
    }
    assert list(fates(span(services))) == ["fetch, films, index"]
    assert [fate.partition(",")[0] for fate in fates(span(services, apart=("index",))).values()] == ["fails over"] * 2 + ["stays on n1"]


def test_a_container_with_a_replicated_folder_is_not_led_back_to_the_original():
    """Not by an option, and not by new containers that make it look like their editor."""
    app = {"app": {"volumes": [bind("data")]}}
    cluster, more = cluster_with(span(app)), {name: {"volumes": [bind(f"data/{name}")]} for name in "ab"}
    for result in (span(app, cluster, everywhere=("app",)), span({**app, **more}, cluster)):
        with pytest.raises(UnsafePlan, match="app has its current /data in shop/svc/app"):
            refuse_deploy(result, cluster)


def test_read_only_folders_are_carried_or_pin():
    """Another node would start the container without them."""
    services = {"front": {"volumes": [bind("conf.d", read_only=True)]}, "films": {"volumes": [bind("/mnt/films", read_only=True)]}}
    result = span(services)
    assert "source=/var/lib/osvc_ha/mounts/shop.front/conf-d-" in section(result, "front")["run_args"]
    assert fates(result)["films"].startswith("stays on n1, because films reads /mnt/films")
    assert fates(span(services, movable=("films",)))["films"] == "fails over"


def test_published_ports_are_served_by_every_node():
    """A port on loopback stays there, and a range cannot move."""
    result = span({"game": port(27015, "udp"), "admin": port(9000, host_ip="127.0.0.1"), "range": port("7000-7010")})
    env = result.configs["shop/svc/admin"]["env"]
    assert (env["osvc.l4.port9000.bind"], env["osvc.nodes_only.containers"]) == ("127.0.0.1", "bound")
    assert result.network.members["game"].ports == (Port("udp", 27015, 80),)
    assert "--publish" not in section(result, "game")["run_args"]
    assert "publish a single port" in fates(result)["range"]
    cluster = cluster_with(result)
    other = result._replace(network=result.network._replace(path="other/svc/network"))
    with pytest.raises(UnsafePlan, match="forwards the UDP port 27015"):
        refuse_deploy(other, cluster)


def test_traefik_runs_on_every_node_although_it_calls_a_container():
    """Its helper runs beside it, on its copy. A container without a rule gets the one that it had under Compose."""
    services = {
        "traefik": {**TRAEFIK, "volumes": [SOCKET, bind("logs", "/logs")]},
        "rotate": {"volumes": [bind("logs")]},
        "login": {},
        "my_web": {"labels": {"traefik.http.middlewares.in.forwardauth.address": "http://login:80"}},
    }
    kept = span(services)
    assert "rotate writes to one of its folders" in said(kept, "services.traefik") and "is served by traefik" in fates(kept)["my_web"]
    result = span(services, everywhere=("auto",))
    assert fates(result)["traefik"] == fates(result)["rotate"] == "runs on every node" and fates(result)["my_web"] == "fails over"
    assert "source=/var/lib/osvc_ha/traefik/shop.traefik/compose/logs-" in section(result, "rotate")["run_args"]
    assert "traefik.http.routers.my-web-shop.rule=Host(`my-web-shop`)" in section(result, "my_web")["run_args"]
    assert f"--dns={result.network.table.resolver}" in result.proxy.config["container#1server"]["run_args"]


def test_a_proxy_that_finds_the_containers_by_name_fails_over():
    """That holds for a Traefik without labels too."""
    proxies = {"caddy": {"image": "caddy:2", **port(80)}, "traefik": {"image": "traefik:v3", "command": ["--providers.file"], **port(81)}}
    assert set(fates(span({**proxies, "web": {}})).values()) == {"fails over"}


def test_a_new_container_changes_no_other_service_and_no_address():
    """It comes first by its name."""
    first = span({"web": {}, "worker": {}})
    second = span({"admin": {}, "web": {}, "worker": {}}, cluster_with(first), services=first.choices.services)
    assert all(second.configs[path] == first.configs[path] for path in ("shop/svc/web", "shop/svc/worker"))
    assert read_table(cluster_with(second).objects["shop/svc/network"]) == second.network.table


def test_the_subnet_avoids_what_is_in_use():
    """A route of the VPN, and another project. One that is asked for is refused then."""
    first = span({"web": {}})
    taken = first.network.table.subnet
    vpn = first.project._replace(routes={IPv4Network(f"{taken[256]}/24"): "wg0"})
    assert choose_subnet(vpn, first.choices, cluster_with()) != taken == choose_subnet(vpn, first.choices, cluster_with(first))
    with pytest.raises(ConfigError, match="of the interface wg0"):
        choose_subnet(vpn, first.choices._replace(subnet=str(taken)), cluster_with())
    with pytest.raises(ConfigError, match="of shop/svc/network"):
        choose_subnet(first.project, first.choices._replace(namespace="other", subnet=str(taken)), cluster_with(first))
    with pytest.raises(UnsafePlan, match="stop shop/svc/web first"):
        refuse_deploy(span({"web": {}}, cluster_with(first), subnet="10.9.0.0/20"), cluster_with(first))


def test_the_summary_of_sixty_containers_fits_on_a_screen(run):
    """It names the options that free most of them, and the reason of each one that stays all the same."""
    services = {f"app{number}": {"volumes": [f"./data/{number}:/data"], "restart": "always"} for number in range(56)}
    services.update(
        exporter={"volumes": ["/proc:/host:ro"]},
        dashboard={"volumes": ["/var/run/docker.sock:/var/run/docker.sock"]},
        editor={"volumes": [".:/project"]},
        ddns={"network_mode": "host"},
    )
    defaults = json.loads(run(services, "--dry-run", "--format=json").out)["containers"]
    assert defaults == {"move": 57, "stores": 0, "everywhere": 1, "stay": 2}
    lines = run(services, "--replicate=no", "--everywhere=no", "--movable=no").out.splitlines()
    assert len(lines) < 24 and "containers: 0 moving, 0 replicated, 0 on every node, 60 staying on n1" in lines
    assert [line.split(":")[0] for line in lines if line.startswith("  ")][1:] == ["  ddns", "  editor"]
    options = lines[-1].split("`")[1].split()[3:]
    assert options == ["--replicate", "auto", "--everywhere", "auto", "--movable", "auto"]
    assert json.loads(run(services, *options, "--format=json").out)["containers"] == {"move": 57, "stores": 0, "everywhere": 1, "stay": 2}


def test_a_database_and_its_files_are_offered_one_snapshot(run):
    """Afterwards their folders could not be joined."""
    services = {
        "blog": {"volumes": ["./files:/files"], "depends_on": ["db"]},
        "db": {"image": "mariadb:11", "volumes": ["./db:/var/lib/mysql"]},
    }
    assert "`--together blog,db` puts both into one snapshot" in run(services, "--replicate=snapshots").out
    assert "shop/svc/blog (db, blog): fails over, with its files by snapshots" in run(services, "--together=blog,db").out
