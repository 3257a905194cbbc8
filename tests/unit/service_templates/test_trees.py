"""The service templates: every value is documented and used, every keyword is right, and both agents understand them."""

from __future__ import annotations

import re
import shlex
from pathlib import Path
from typing import Any

import pytest

from osvc_ha import PROGRAM
from osvc_ha.admin.doctor.unused import READ
from osvc_ha.agents import v3
from osvc_ha.agents.om import sections_in
from osvc_ha.cluster.label_reader import listeners_of
from osvc_ha.cluster.label_sources import sources_of
from osvc_ha.cluster.types import Object
from osvc_ha.lab.conformance.bench import list_volatile_keywords
from osvc_ha.planner.registry import load_system

# Where resources are that we are told of: fs#1volume of 2.1 is app#1volume of 3. The COMMANDS are no systems.
OURS = ("app#", "fs#1volume")
COMMANDS = ("app#0login", "app#0active")
# Variables that are there by chance: agent 2.1 would take them for the value of that name.
USUAL = {
    "PATH",
    "HOME",
    "USER",
    "USERNAME",
    "LOGNAME",
    "SHELL",
    "LANG",
    "TERM",
    "PWD",
    "HOST",
    "HOSTNAME",
    "GROUPS",
    "EDITOR",
    "PYTHONPATH",
}
LABEL = "osvc."
# What the first configuration of a server in a container has to hold.
FIRST = {
    "app": "engine directory subnets haproxy",
    "http-traefik": " ".join({one.name for one in load_system("traefikd").keywords} - {"path", "traefik", "ready_timeout"}),
    "redis": "group sentinel_port username password_file sentinel_username sentinel_password_file tls tls_ca tls_cert tls_key",
    "mongodb": "replica_set domain allow_addresses bind keyfile username password_file tls tls_ca tls_cert_key oplog_mb",
}
# The door that a service has as it is created: its port, the server's, the check, the group, and where Sentinel is.
DOORS = {
    "app": (6380, 16380, "tcp", "cache", 26379),
    "redis": (6379, 6380, "redis", "cache", 26380),
    "mongodb": (17017, 6380, "mongo-primary", "cache", 26379),
    "postgres-patroni": (15432, 6380, "patroni", "cache", 26379),
    "postgres-drbd": (15432, 6380, "postgres", "cache", 26379),
}
# What nobody can guess: an operator gives it when the service is made.
GIVEN = {"traefik": {"domain": "ha.example.com"}, "dns": {"domain": "ha.example.com"}, "volumes": {"device": "n1:/v0"}}


def is_system(name: str) -> bool:
    """Is this section a resource of one of our systems?"""
    return name.startswith(OURS) and name not in COMMANDS


def test_agent_3_is_told_how_to_call_us(template: Any) -> None:
    """Each verb names the resource's own system; without exit codes and deadlines the agent would misread, or wait for ever.

    It is the very section that the conformance suite tries inside the agent.
    """
    for rid in filter(is_system, template.sections if template.version == "3" else ()):
        section, system = template.sections[rid], template.system_of(rid)
        told = v3.section(system, PROGRAM)
        if rid == "app#0folder":
            # It stops the containers first.
            section = {**section, "stop": section["stop"].partition("; exec ")[2].rstrip("'")}
        assert {key: section.get(key) for key in told} == told
        assert section["post_unprovision"].startswith(f"{PROGRAM} resource {system} unprovision")
        # Where there is no such program, a shell says so; `om exec` would say up or down.
        assert section["check"] == f"/bin/sh -c 'exec /usr/share/osvc-ha/bin/osvc-ha resource {system} status'"
        assert section["retcodes"] == "0:up 1:down 2:warn 3:n/a 5:undef 126:undef 127:undef"
        assert {f"{verb}_timeout" for verb in ("start", "stop", "check", "info")} <= set(told)


def test_the_defaults_are_accepted(template: Any) -> None:
    """What the agents hand over when nothing was changed can be parsed."""
    for rid in (name for name in template.sections if template.system_of(name)):
        system = load_system(template.system_of(rid))
        given = {key: template.evaluated(value) for key, value in template.given(rid).items()}
        given = {**GIVEN.get(system.name, {}), **{key: value for key, value in given.items() if value}}
        if any(keyword.name == "path" for keyword in system.keywords):
            given["path"] = "prod/svc/redis"
        system.parse(given)


def test_triggers_name_keywords_that_exist(template: Any) -> None:
    """First configurations are written, and data is removed, with the keywords that the member has."""
    for rid, section in template.sections.items():
        for trigger in (
            value for key, value in section.items() if key.endswith(("provision", "pre_start")) and "osvc-ha resource" in value
        ):
            # Another command may stand before it.
            words = shlex.split(trigger[trigger.rindex("osvc-ha resource") :])
            system = load_system(words[2])
            pairs = dict(word.partition("=")[::2] for word in words if "=" in word)
            assert set(pairs) <= {keyword.name for keyword in system.keywords}, rid
            if template.name == "app":
                assert pairs.items() <= template.given("app#1application").items()
            elif rid.startswith("container#"):
                member = template.given("app#1member")
                assert pairs.pop("launch") == "false"
                assert pairs == {key: member[key] for key in pairs}
                assert {"port", "directory"} <= set(pairs)


def test_the_templates_of_a_release_are_still_understood(released: list[Any]) -> None:
    """Services keep the text that they were made from. Agent 3's files name every keyword as ours, so an unknown one fails."""
    assert len(released) > 10
    for template in released:
        test_the_defaults_are_accepted(template)
        test_triggers_name_keywords_that_exist(template)


def test_redis_and_mongodb_take_every_value_of_the_former_templates(released: list[Any]) -> None:
    """So a service of redis-sentinel.conf or mongodb-replicaset.conf can be made anew, as the upgrade to agent 3 requires."""
    successors = {"redis-sentinel": "redis", "mongodb-replicaset": "mongodb"}
    former = [template for template in released if template.name in successors]
    assert len(former) == 4
    for template in former:
        file = Path(__file__).parents[3] / "service_templates" / template.version / f"{successors[template.name]}.conf"
        today = sections_in(file.read_text(encoding="utf-8"), file.name)
        assert template.env.keys() <= today["env"].keys()
        assert template.sections.keys() <= today.keys()


def test_a_first_configuration_is_written_as_the_member_would(template: Any) -> None:
    """What only the first configuration can carry is in the trigger: names, passwords, TLS, what the server starts with."""
    first = {rid: section for rid, section in template.sections.items() if rid[:9] == "container" and "blocking_pre_provision" in section}
    assert len(first) == (1 if template.name in FIRST else 0)
    for section in first.values():
        named = {word.partition("=")[0] for word in shlex.split(section["blocking_pre_provision"]) if "=" in word}
        assert section["blocking_pre_start"] == "{blocking_pre_provision}", "a start writes it too"
        assert set(FIRST[template.name].split()) <= named


def test_every_value_is_used_and_documented(template: Any, documented: str) -> None:
    """Each key of [env] changes something, and the template's page says its default and what it is."""
    used = "\n".join(value for section in template.sections.values() for value in section.values())
    for key, default in template.env.items():
        if not key.startswith(LABEL):
            assert f"{{env.{key}}}" in used or key in READ, key
            assert re.search(rf"^\| `{key}` \| {re.escape(f'`{default}`') if default else ''} ?\| ", documented, re.MULTILINE), key
    for key in set(re.findall(r"^\| `(\w+)` \|", documented, re.MULTILINE)) - {"agent"}:
        assert key in template.env, f"{key} is documented, and not there"


def test_no_value_is_cut_or_taken_from_the_environment(template: Any) -> None:
    """Agent 3 cuts a value at a # or ; that follows a space; agent 2.1 prefers a variable of the value's name."""
    for section in template.sections.values():
        assert not [value for value in section.values() if " #" in value or " ;" in value]
    assert not {key.upper() for key in template.env} & USUAL


def test_the_labels_make_one_listener(template: Any) -> None:
    """A server gets a door as it is created, with its ports and its group in the labels, and nothing to complain about."""
    owner = Object("prod/svc/cache", (), {}, config={"env": {**template.env, "port": "6380", "sentinel_port": "26380"}})
    sources, problems = sources_of(owner)
    listeners = [one for source in sources for one in listeners_of(source, (), problems)]
    assert problems == []
    told = [(one.port, one.target_port, one.check.name, one.group, one.sentinel_port) for one in listeners]
    assert told == [DOORS[name] for name in DOORS if name == template.name]


def test_the_manuals_values_for_no_password_leave_the_listener(template: Any) -> None:
    """An empty osvc.l4.auth is no mistake."""
    page = (Path(__file__).parents[3] / "docs/templates.md").read_text(encoding="utf-8")
    for row in re.findall(rf"^\| {template.name}\.conf \| `(.+)` \|$", page, re.MULTILINE):
        values = dict(re.findall(r"--env ([\w.]+)=(\S*)", row))
        assert values.keys() <= template.env.keys()
        sources, problems = sources_of(Object("prod/svc/db", (), {}, config={"env": {**template.env, **values}}))
        listeners = [one for source in sources for one in listeners_of(source, (), problems)]
        assert ([one.auth for one in listeners], problems) == ([""], [])


@pytest.mark.parametrize("tls", (False, True))
def test_a_door_is_checked_as_its_servers_speak(template: Any, tls: bool) -> None:
    """With tls=true they hear nobody without TLS, and that goes for HAProxy's checks too, which show the service's certificate."""
    owner = Object("prod/svc/db", (), {}, config={"env": {**template.env, "tls": str(tls).lower()}})
    found = [one for source in sources_of(owner)[0] for one in listeners_of(source, (), [])]
    cert = "/etc/osvc_ha/credentials/prod.db.pem" if tls and template.name == "redis" else ""
    asks = tls and template.name in ("mongodb", "redis", "postgres-patroni")
    assert [(one.check_tls, one.check_cert) for one in found] == ([(asks, cert)] if template.name in DOORS else [])


CONTAINERS = {
    "http-traefik": {"container#1server": ""},
    "redis": {"container#1sentinel": "/sentinel", "container#2server": "/server"},
    "mongodb": {"container#1server": ""},
}


def test_containers_start_parked_and_one_form_excludes_the_other(template: Any) -> None:
    """Processes and containers never run both, and a container has its folder under the same path."""
    folders = CONTAINERS.get(template.name, {})
    assert {rid for rid in template.sections if rid.startswith("container#") and template.name != "app"} == set(folders)
    for rid, folder in folders.items():
        section = template.sections[rid]
        assert section["disable"] == template.given("app#1member")["launch"] == "{env.processes}"
        assert f"{{env.directory}}{folder}:{{env.directory}}{folder}:rw" in section["volume_mounts"]


def test_redis_in_a_container_starts_as_a_replica_of_nobody(template: Any) -> None:
    """Its configuration may say that it is the master, as it was in an earlier life; mongod asks its set."""
    told = {rid: "--replicaof 127.0.0.1 1" in section.get("command", "") for rid, section in template.sections.items()}
    assert [rid for rid, true in told.items() if true] == (["container#2server"] if template.name == "redis" else [])


def test_a_missing_or_broken_driver_is_said_on_agent_21(template: Any) -> None:
    """The guard looks for every driver that the template uses, and for what they import first; a start imports them."""
    if template.version == "2.1" and any(map(template.system_of, template.sections)):
        guard = template.sections["app#0drivers"]
        used = {section["type"] for section in template.sections.values() if section.get("type", "").startswith("ha")}
        assert set(re.findall(r"/(?:app|disk|fs)/(\w+)\.py", guard["check"])) == used
        assert "/osvc_ha/agents/v2.py" in guard["check"]
        imported = re.findall(r"from site_opensvc\.drivers\.resource\.(\w+) import (\w+(?:, \w+)*)", guard["start"])
        found = {f"{group}/{name}" for group, names in imported for name in names.split(", ")}
        assert found == set(re.findall(r"/((?:app|disk|fs)/\w+)\.py", guard["check"]))


def test_what_dies_is_missed_within_a_minute(template: Any) -> None:
    """The agents restart what they look at, by themselves every ten minutes; and `monitor` would have agent 3 give up the instance.

    The node process tells the agent of an application's deaths at once.
    """
    restarted = [rid for rid, section in template.sections.items() if section.get("restart", "0") != "0"]
    schedule = ("@10m" if template.name == "app" else "@1m") + {"2.1": "", "3": " * 1-53"}[template.version]
    assert template.sections["DEFAULT"].get("status_schedule") == (schedule if restarted else None)
    assert not [rid for rid, section in template.sections.items() if "monitor" in section and not rid.startswith("ip#")]


def test_no_start_waits_for_a_dead_node(template: Any) -> None:
    """Before a start, agent 3 asks each node for a flag by ssh. A folder on DRBD is only provisioned with one."""
    has_flag = "flag" in (section.get("type") for section in template.sections.values())
    assert template.version != "3" or has_flag == (template.name == "folder-drbd")


def test_what_a_boot_has_to_remove_is_in_run(template: Any) -> None:
    """The conformance case power_cut counts on that. A resource that is `warn` for an old file keeps the agent from starting the others."""
    for rid in filter(template.system_of, template.sections):
        given = template.given(rid)
        for name in given.keys() & list_volatile_keywords(template.system_of(rid)):
            assert template.evaluated(given[name]).startswith("/run/"), f"{rid}.{name}"


def test_no_type_is_a_reference(template: Any) -> None:
    """Agent 2.1 would start such a resource, and then fail to evaluate the service's config."""
    assert not [rid for rid, section in template.sections.items() if "{" in section.get("type", "")]
