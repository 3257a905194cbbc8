"""Every check: where all is well it says so, and where something is wrong it names it, with the command that mends it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from osvc_ha.admin.doctor import examine, exit_code, find_checks
from osvc_ha.admin.doctor.exposed import list_unasked
from osvc_ha.admin.doctor.facts import Boot, Facts, Heartbeat, Kept, Links, NodeFacts, NodePorts, Program, Run, Socket, Taken, Watcher
from osvc_ha.cluster.backup_verdict import Task
from osvc_ha.cluster.backup_verdict import Verdict as Backups
from osvc_ha.cluster.links import Link
from osvc_ha.cluster.node_ports import label_private
from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.host import Host
from osvc_ha.planner.expiry import Certificate
from osvc_ha.plugins.findings import Finding, Verdict

OK, WARN, FAIL, UNKNOWN = Verdict.OK, Verdict.WARN, Verdict.FAIL, Verdict.UNKNOWN
V2 = {"kind": "2.1"}
NODE = NodeFacts(version="v3.0.0", label="1.0", ready=10.0, split="disabled", clock=(0.0, 0.1))


def programs(role: str, *found: tuple[str, str], launched: bool = True) -> dict[str, Any]:
    """These programs have that role."""
    return {"programs": {role: tuple(Program(name, said, launched) for name, said in found)}}


NATIVE = {"prod/svc/redis": {"app#1": "haredis", "app#2": "hafollow"}}
HAS = {"n1": {"app#1", "app#2"}, "n2": {"sync#i0"}, "n3": {"app#2"}}
MISSING = {
    "agent": {**V2, "native": NATIVE, "resources": {name: {"prod/svc/redis": has} for name, has in HAS.items()}},
    "drivers": {"a.py": ""},
}

ARBITER: dict[str, Any] = {"members": ("n1", "n2"), "arbitrators": {"a": 5.0}}
UNIT = ("redis-server (process 7, unit redis-server.service)", "free it: systemctl disable --now redis-server")
MONGO_8 = programs("mongod", ("mongod", "db version v8.0.4"))
MONGO_7 = programs("mongod", ("mongod", "db version v7.0.5"))

FIRST = frozenset({"n1"})
DEAF = Finding(WARN, "HAProxy runs without `-S /run/x`", "systemctl edit haproxy")
NO_MODULE = Finding(FAIL, "the kernel of n1 has no module drbd", "modprobe drbd")

# Check, what is different, verdict, a part of what it finds, a part of the fix.
WRONG: list[tuple[str, dict[str, Any], Verdict, str, str]] = [
    ("agent", {"node": {"version": "v3.0.1"}}, WARN, "n2 v3.0.1", "upgrade"),
    ("agent", {"node": {"version": ""}}, WARN, "agent 3; its version is unknown on n2", "install a released agent"),
    ("installed", {"to_install": ("/x: missing", "/y: missing")}, FAIL, "/x: missing, and 1 more", "osvc-ha install"),
    ("drivers", {"agent": V2, "drivers": {"a.py": "", "b.py": "ImportError: no c"}}, FAIL, "b.py: ImportError: no c", "osvc-ha install"),
    ("drivers", {"agent": V2, "drivers": {"a.py": ""}, "old_daemon": "runs older ones"}, WARN, "runs older ones", "om daemon restart"),
    ("drivers", {"agent": V2, "drivers": None}, UNKNOWN, "does not answer", ""),
    ("drivers", MISSING, FAIL, "app#1 of prod/svc/redis is missing on n2, n3: the agent there cannot load the driver", "# on n2, n3"),
    ("drivers", MISSING, FAIL, "app#2 of prod/svc/redis is missing on n2", "om prod/svc/redis print status --refresh"),
    ("drivers", {**MISSING, "drivers": {"b.py": "ImportError: no c"}}, FAIL, "b.py: ImportError: no c; app#1", "# on n1, n2, n3"),
    ("drivers", {**MISSING, "drivers": None}, FAIL, "app#1 of prod/svc/redis is missing on n2", "osvc-ha install"),
    ("drivers", {"agent": {"native": NATIVE}}, FAIL, "agent 3 ignores app#1 of prod/svc/redis, app#2 of", "service_templates/3"),
    ("versions", {"node": {"label": "broken"}}, FAIL, "installed on n2, where the agent cannot import", "osvc-ha install  # on n2"),
    ("versions", {"node": {"label": ""}}, FAIL, "not installed on n2", "on n2"),
    ("versions", {"node": {"label": "0.9"}}, WARN, "n2 0.9", "osvc-ha install"),
    ("versions", {"agent": {"nodes": {"n1": NODE, "n2": NODE}}}, UNKNOWN, "no heartbeat from n3", ""),
    ("blackout", {"agent": {"rejoin": {}}}, WARN, "nothing acts in a split", "hook#osvc_ha_rejoin"),
    ("flex_min", {"agent": {"majorities": {"prod/svc/db": 2}}}, WARN, "prod/svc/db is not the majority", "flex_min=2"),
    ("config dates", {"now": 1000.0, "postdated": {"/a.conf": 4570.0, "/b.conf": 1100.0}}, WARN, "/a.conf is dated 60 min", "for 60 min"),
    ("pid file", {"boot": Boot(after=())}, WARN, "osvcd.pid empty", "ExecStartPre"),
    ("links", {"links": Links((Link("n2", None, 20, 20),))}, WARN, "n2 no answer", "osvc-ha status"),
    ("vpn", {"boot": Boot(after=(), vpns=("tailscaled.service",))}, WARN, "not ordered after tailscaled", "After=tailscaled"),
    ("ssh", {"boot": Boot(ssh={"n2": "Permission denied"})}, WARN, "does not reach n2: Permission denied", "ssh trust"),
    ("ssh", {"boot": Boot(ssh={"n2": "no such program"}, has_ssh=False)}, WARN, "does not reach n2", "apt-get install openssh"),
    ("certificate", {"boot": Boot(stored_names=FIRST, served_names=FIRST)}, WARN, "lacks n2, n3", "alt_names=n1 n2 n3"),
    ("accounts", {"missing_accounts": ("mongodb",)}, FAIL, "no account mongodb", "useradd --system mongodb"),
    ("other programs", {**programs("mongod", ("mongod", "")), "rowless": ("mongod",)}, FAIL, "mongod", ""),
    ("hook", {"agent": {"hook": {}}}, WARN, "missing", "osvc-ha install"),
    ("hook", {"agent": {"hook": {"events": "NodeStale,ForgetPeer"}}}, WARN, "NodeStale,ForgetPeer", "osvc-ha install"),
    ("follower", {"watchers": (Watcher("/w", 7, False, 990.0),)}, FAIL, "process 7 has died", "om"),
    ("follower", {"watchers": (Watcher("/w", 7, True, 500.0),)}, FAIL, "500 s ago", "kill 7"),
    ("follower", {"watchers": (Watcher("/w", 7, True, 0.0),)}, WARN, "not checked yet", "osvc-ha doctor"),
    ("follower", {"watchers": ()}, FAIL, "it is not running", "om mon"),
    ("follower", {"watchers": (), "agent": {"systems": ()}}, WARN, "not running on this node", "create"),
    ("follower", {"watchers": (Watcher("/w", 7, True, 999.0, ("redis is warn: x",)),)}, WARN, "redis is warn: x", "status"),
    ("quorum", {"agent": {"quorum": False}}, FAIL, "both sides run", "om cluster config update --set cluster.quorum=true"),
    ("quorum", {"agent": {**V2, "quorum": False}}, FAIL, "both sides run", "om cluster set --kw cluster.quorum=true"),
    ("quorum", {"agent": {"members": ("n1", "n2")}}, WARN, "no arbitrator", "arbitrator#1.uri"),
    ("quorum", {"agent": {**V2, "members": ("n1", "n2")}}, WARN, "no arbitrator", "arbitrator#1.secret"),
    ("quorum", {"agent": {**V2, **ARBITER}, "node": {"votes": {}}}, FAIL, "arbitrator#a has no vote: n2 ignores it", "arbitrator#a.secret"),
    ("quorum", {"agent": ARBITER, "node": {"votes": {"a": "down"}}}, FAIL, "arbitrator#a is down for n2", "# on n2"),
    ("ready period", {"agent": V2, "node": {"ready": 1.0}}, FAIL, "1 s on n2", "node.ready_period=7s"),
    ("ready period", {"agent": V2, "node": {"ready": 5.0}}, FAIL, "needs 7 s", "node.ready_period=7s"),
    ("ready period", {"node": {"ready": 1.5}}, FAIL, "could run twice", "node.ready_period=7s"),
    ("ready period", {"node": {"ready": 7.0}, "agent": {"arbitrators": {"a": 5.0}}}, FAIL, "needs 10 s", "node.ready_period=10s"),
    ("split action", {"node": {"label": ""}}, FAIL, "disabled on n2,", "osvc-ha install  # on n2"),
    ("split action", {"agent": ARBITER, "node": {"split": "reboot"}}, FAIL, "disabled on n1, n3", "osvc-ha install"),
    ("split action", {"node": {"split": "crash"}}, WARN, "crash on n2", "osvc-ha install"),
    ("split action", {"node": {"split": "reboot"}}, WARN, "reboot on n2", "osvc-ha install"),
    ("guard", {"unguarded": ("kernel.panic: is 0",)}, FAIL, "kernel.panic: is 0", "osvc-ha install"),
    ("frozen nodes", {"node": {"frozen": True, "held": True}}, WARN, "the guard holds n2", "osvc-ha status"),
    ("stonith", {"agent": {"stonith": ("n2",)}}, WARN, "[stonith#n2]", "om node stonith"),
    ("stonith", {"agent": {"fenced": ("root/svc/db",), "quorum": False}}, WARN, "root/svc/db", "cluster.quorum=true"),
    ("heartbeat", {"agent": {"heartbeats": {"hb#1": Heartbeat(5.0, 5.0)}}}, FAIL, "looks dead", "hb#1.timeout=15s"),
    ("heartbeat", {"agent": {"heartbeats": {"hb#1": Heartbeat(), "hb#2": Heartbeat(4.0, 2.0)}}}, WARN, "hb#2", "hb#2.timeout=6s"),
    ("heartbeat", {"agent": {"heartbeats": {}}}, FAIL, "none configured", "hb#1.type=unicast"),
    ("takeover", {"agent": {"systems": ("application",)}}, WARN, "before it starts the applications", "hb#1.interval=1s' && sleep"),
    (
        "takeover",
        {"agent": {"systems": ("application",)}, "slow_encryption": ("n2",)},
        WARN,
        "on n2 encrypts its heartbeats without PyCryptodome",
        "apt-get install",
    ),
    ("frozen nodes", {"node": {"frozen": True}}, WARN, "n2 frozen", "om node unfreeze"),
    ("clocks", {"node": {"clock": (3.0, float("inf"))}}, WARN, "n2 is at least 3.0 s ahead", "chronyc"),
    ("clocks", {"node": {"clock": (-61.0, -60.0)}}, FAIL, "n2 is at least 60.0 s behind", "chronyc"),
    ("clocks", {"node": {"clock": (-20.0, float("inf"))}}, UNKNOWN, "n2", "chronyc"),
    ("clocks", {"node": {"clock": None}}, UNKNOWN, "n2", "chronyc"),
    ("packages", {"agent": {"systems": ("dns",)}, "absent": {"dns": ("cloudflare",)}}, FAIL, "dns needs cloudflare", "osvc-ha[dns]"),
    ("agent ports", {"sockets": (Socket("*", 1215, "om"),)}, FAIL, "no program listens on port 10000", "om daemon restart"),
    ("agent ports", {"sockets": (Socket("*", 10000, "webmin"), Socket("*", 1215, "om"))}, FAIL, "used by webmin", "ss -lntp"),
    ("agent ports", {"sockets": None}, UNKNOWN, "cannot read which ports are in use", ""),
    ("listener ports", {"sockets": (Socket("10.0.0.1", 6379, "redis-server"),)}, FAIL, "used by redis-server on 10.0.0.1", "target_port"),
    ("listener ports", {"sockets": (Socket("*", 6379, "nc"),), "bind": ("10.0.0.9",)}, FAIL, "used by nc", "bind"),
    ("agent ports", {"agent": {"datagrams": frozenset({"hb#1"})}, "datagrams": frozenset({53})}, FAIL, "10000 (UDP)", "om daemon restart"),
    ("own name", {"own_name": ("127.0.1.1 n1", "sed -i x /etc/hosts")}, FAIL, "`127.0.1.1 n1`", "sed -i x /etc/hosts"),
    (
        "server ports",
        {"taken": (Taken(6379, "Redis", *UNIT, "prod/svc/c"),)},
        FAIL,
        "port 6379 of Redis in prod/svc/c",
        "systemctl disable",
    ),
    ("server ports", {"taken": (Taken(6379, "Redis", *UNIT),)}, WARN, "used by redis-server (process 7", "systemctl disable"),
    ("labels", {"shared_ports": ("service a: osvc.l4.port=80 is needed",)}, WARN, "osvc.l4.port=80", "osvc-ha labels"),
    ("labels", {"agent": {"withheld": ("prod/svc/far",)}}, FAIL, "config of prod/svc/far", "om daemon restart"),
    ("labels", {"labels": ("service a: osvc.l4.port=x is not a port",)}, FAIL, "osvc.l4.port=x", "osvc-ha labels"),
    (
        "haproxy",
        {"own": {"haproxy": DEAF}},
        WARN,
        "without `-S /run/x`",
        "systemctl edit haproxy",
    ),
    ("network", {"exposure": Finding(WARN, "a public network", "osvc-ha init")}, WARN, "a public network", "osvc-ha init"),
    (
        "drbd",
        {"own": {"drbd": NO_MODULE}},
        FAIL,
        "no module drbd",
        "modprobe drbd",
    ),
    ("podman", {"lists": True, "agent": {"services": False}}, FAIL, "cannot read this version's `inspect`", "docs/doctor.md"),
    ("podman", {"lists": True, "agent": {"podman": ("prod/svc/c",)}}, FAIL, "as prod/svc/c does", "type=docker"),
    ("expiry", {"certificates": (Certificate("shop", -2, -1, "1969-12-31", b"", b"", "/a.pem"),)}, FAIL, "expired on", "osvc-ha doctor"),
    ("node ports", {"node_ports": NodePorts(mistakes={"prod/svc/c": "has http"})}, FAIL, "has http", "om prod/svc/c config edit"),
    ("node ports", {"node_ports": NodePorts(error="needs iptables")}, FAIL, "needs iptables", "osvc-ha doctor"),
    ("strangers", {"open_ports": ("redis-server of prod/svc/c answers everybody",)}, WARN, "answers everybody", "osvc-ha doctor"),
    (
        "backups",
        {"backups": (Backups("prod/svc/c", Task(failed=1.0, error="disk full"), Task(), 0, 0, 2),)},
        WARN,
        "disk full",
        "osvc-ha backup",
    ),
    (
        "schedules",
        {"runs": (Run("prod/svc/c", "status_schedule", "@1m", 150000.0),)},
        WARN,
        "runs next in 41 h",
        "status_schedule=@1m * 1-53",
    ),
    ("schedules", {"runs": (Run("prod/svc/c", "env.backup_schedule", "02:00-04:00", 150000.0),)}, WARN, "week 53", "04:00 * 1-53"),
    ("schedules", {"runs": (Run("prod/svc/c", "status_schedule", "@1m * 1-53", 9000.0),)}, WARN, "runs next in", "this node's clock"),
    ("schedules", {"runs": None}, UNKNOWN, "does not list its schedules", ""),
    ("env values", {"unused": ("prod/svc/c: prot=6380 in its [env] is not used",)}, WARN, "prot=6380", "om prod/svc/c config show"),
    ("open files", {"files": 1024}, FAIL, "1024", "systemctl edit opensvc-server  # [Service] LimitNOFILE"),
    ("open files", {"files": 1024, "agent": V2}, FAIL, "1024", "systemctl edit opensvc-agent"),
    ("open files", {"files": 20000}, WARN, "10000 connections", "LimitNOFILE"),
    ("open files", {"files": None}, UNKNOWN, "is not running", ""),
    ("listener ports", {"untold": {"haproxy": "app#1 of a: no"}}, UNKNOWN, "app#1 of a: no", ""),
    ("haproxy", programs("haproxy", ("haproxy", "HAProxy version 2.4.22")), FAIL, "at least 2.6", "apt-get install haproxy"),
    ("etcd", programs("etcd", ("etcd", "etcd Version: 3.3.25")), FAIL, "at least 3.4", "apt-get install etcd-server"),
    ("mongo", {"own": {"mongo": Finding(WARN, "ends no connection", "iproute2")}}, WARN, "ends no connection", "iproute2"),
    ("traefikd", {"own": {"traefikd": Finding(FAIL, "Docker refuses", "use Traefik")}}, FAIL, "Docker refuses", "use Traefik"),
    ("patroni", {"own": {"patroni": Finding(WARN, "no quorum commit", "pip install")}}, WARN, "no quorum commit", "pip install"),
    ("haproxy", programs("haproxy", ("haproxy", "")), FAIL, "not installed", "apt-get install haproxy"),
    ("haproxy", programs("haproxy", ("haproxy", "HA-Proxy")), UNKNOWN, "HA-Proxy", ""),
    ("haproxy", programs("haproxy", ("haproxy", "HAProxy version 3.0.1"), ("/opt/ha", "")), FAIL, "/opt/ha: not installed", "haproxy"),
    ("haproxy", {"untold": {"haproxy": "app#1 of a: no"}}, UNKNOWN, "app#1 of a: no", ""),
    ("redis", programs("redis-server", ("redis-server", "Redis server v=6.0.16")), FAIL, "at least 6.2", "redis-server"),
    ("redis", programs("redis-server", ("/a", "what"), ("/b", "Redis server v=6.0.16")), FAIL, "/b: Redis server v=6.0.16", "redis-server"),
    ("rsync", programs("rsync", ("rsync", "")), FAIL, "not installed", "rsync"),
    ("sentinel", programs("redis-sentinel", ("redis-sentinel", "")), FAIL, "not installed", "redis-sentinel"),
    ("secrets", {"untold": {"redis": "app#1 of a: no"}}, UNKNOWN, "app#1 of a: no", ""),
    ("secrets", {"kept": (Kept("/k", 0o600, False), Kept("/p", 0o640, True))}, FAIL, "/p: mode 0640", "chmod go-rwx /p"),
    ("secrets", {"kept": (Kept("/s", 0o666, True, secret=False),)}, FAIL, "/s: mode 0666", "chmod o-w /s"),
    ("kernel", {"sysctls": {"vm/overcommit_memory": "0"}}, WARN, "vm.overcommit_memory=0", "sysctl -w vm.overcommit_memory=1"),
    ("kernel", {"sysctls": {"net/core/somaxconn": "128"}}, WARN, "net.core.somaxconn=128", "sysctl -w net.core.somaxconn"),
    ("kernel", {"sysctls": {"transparent_hugepage": "[always] madvise never"}}, WARN, "huge pages", "madvise"),
    ("kernel", {**MONGO_7, "sysctls": {"transparent_hugepage": "[always] madvise never"}}, WARN, "MongoDB before 8.0", "madvise"),
    ("kernel", {**MONGO_8, "sysctls": {"transparent_hugepage": "always madvise [never]"}}, WARN, "slows MongoDB 8 down", "echo always"),
    ("kernel", {"sysctls": {}}, UNKNOWN, "cannot be read", ""),
]
# Check, what is different and still right.
RIGHT: list[tuple[str, dict[str, Any]]] = [
    ("packages", {"absent": {"dns": ("cloudflare",)}}),
    (
        "schedules",
        {"runs": tuple(Run("prod/svc/c", "task#1.schedule", one, 80000.0) for one in ("02:00-04:00", "@0", "@60 sun", "* * * jan"))},
    ),
    ("config dates", {"agent": {"members": ("n1",)}, "now": 1000.0, "postdated": {"/a.conf": 4570.0}}),
    ("drivers", {"agent": V2, "drivers": {"a.py": ""}}),
    # n2 has all of them, n3 tells nothing of that service.
    (
        "drivers",
        {
            "agent": {**V2, "native": NATIVE, "resources": {"n2": {"prod/svc/redis": {"app#1", "app#2"}}, "n3": {}}},
            "drivers": {"a.py": ""},
        },
    ),
    ("quorum", {"agent": {"members": ("n1",), "quorum": False}}),
    ("quorum", {"agent": {"members": ("n1", "n2"), "arbitrators": {"a": 5.0}}}),
    ("quorum", {"agent": ARBITER, "node": {"votes": {"a": "up"}}}),
    ("ready period", {"agent": V2, "node": {"ready": 7.0}}),
    ("kernel", {**MONGO_8, "sysctls": {"transparent_hugepage": "[always] madvise never"}}),
    # Somebody stopped it on purpose.
    ("follower", {"watchers": (), "agent": {"idle": True}}),
    ("follower", {"watchers": (Watcher("/w", 7, False, 990.0),), "agent": {"idle": True}}),
    ("own name", {"own_name": ("127.0.1.1 n1", "sed"), "agent": V2}),
    ("podman", {"lists": True}),
    ("drbd", {"own": {"drbd": Finding(OK, "drbd 8.4.11")}}),
    ("podman", {"lists": True, "agent": {**V2, "podman": ("prod/svc/c",)}}),
    ("agent ports", {"agent": {"datagrams": frozenset({"hb#1"})}, "datagrams": frozenset({10000}), "sockets": (Socket("*", 1215, "om"),)}),
    ("ready period", {"agent": {"quorum": False}, "node": {"ready": 1.0}}),
    ("split action", {"agent": {"quorum": False}, "node": {"split": "disabled"}}),
    ("listener ports", {"sockets": (Socket("10.0.0.1", 6379, "redis-server"),), "bind": ("10.0.0.9",)}),
    # A HAProxy of another name.
    (
        "listener ports",
        {**programs("haproxy", ("/opt/haproxy-3.0", "HAProxy version 3.0")), "sockets": (Socket("*", 6379, "haproxy-3.0"),)},
    ),
    ("haproxy", programs("haproxy", ("haproxy", ""), launched=False)),
    ("redis", programs("redis-server", ("redis-server", ""), launched=False)),
    ("redis", programs("redis-server", ("valkey-server", "Valkey server v=8.1.0"))),
    ("secrets", {"kept": (Kept("/p", 0o400, False), Kept("/s", 0o644, True, secret=False))}),
]


@pytest.mark.parametrize("name", [check.name for check in find_checks()])
def test_a_healthy_cluster_passes(name: str, well: Facts, finding: Callable[[str, Facts], Finding]) -> None:
    """Nothing to mend, so no fix is offered."""
    found = finding(name, well)
    assert (found.verdict, found.fix) == (OK, ""), found


@pytest.mark.parametrize(("name", "different", "verdict", "found", "fix"), WRONG)
def test_what_is_wrong_is_named_with_its_fix(
    name: str,
    different: dict[str, Any],
    verdict: Verdict,
    found: str,
    fix: str,
    spoilt: Callable[..., Facts],
    finding: Callable[[str, Facts], Finding],
) -> None:
    """One thing is not as it should be, and this check sees it."""
    told = finding(name, spoilt(**different))
    assert told.verdict is verdict, told
    assert found in told.found
    assert fix in told.fix
    assert bool(told.fix) or verdict is UNKNOWN, "what is wrong can be mended"


@pytest.mark.parametrize(("name", "different"), RIGHT)
def test_what_is_unusual_and_right_passes(
    name: str, different: dict[str, Any], spoilt: Callable[..., Facts], finding: Callable[[str, Facts], Finding]
) -> None:
    """No false alarm."""
    told = finding(name, spoilt(**different))
    assert told.verdict is OK, told


@pytest.mark.parametrize(
    ("label", "verdict"),
    [("0.2.20300102030405+gabc1234", OK), ("0.2.20300102030405.1+gabc1235", WARN), ("0.1.0", WARN)],
)
def test_nodes_have_one_version_when_they_have_one_commit(
    label: str, verdict: Verdict, spoilt: Callable[..., Facts], finding: Callable[[str, Facts], Finding]
) -> None:
    """An archive and a clone of one commit may differ in the numbers."""
    nodes = dict.fromkeys(("n1", "n2", "n3"), NodeFacts(label=label))
    assert finding("versions", spoilt(version="0.2.20300102030405.1+gabc1234", agent={"nodes": nodes})).verdict is verdict


def test_every_program_in_use_is_named(spoilt: Callable[..., Facts], finding: Callable[[str, Facts], Finding]) -> None:
    """Two services may run two of them."""
    found = finding(
        "redis", spoilt(**programs("redis-server", ("redis-server", "Redis server v=7.0.15"), ("/opt/valkey", "Valkey v=8.1.0")))
    )
    assert found == Finding(OK, "Redis server v=7.0.15; /opt/valkey: Valkey v=8.1.0")


def test_every_check_has_been_seen_to_complain() -> None:
    """One that never does is no check."""
    assert {check.name for check in find_checks()} == {row[0] for row in WRONG if row[2] in (WARN, FAIL)}


def test_without_an_agent_only_that_fails(spoilt: Callable[..., Facts]) -> None:
    """What cannot be told is not called wrong."""
    facts = Facts(silence="no OpenSVC agent on this node", files=65536)
    findings = dict(examine(facts))
    assert findings["agent"].verdict is FAIL
    assert [name for name, one in findings.items() if one.verdict is FAIL] == ["agent"]
    assert findings["quorum"] == Finding(UNKNOWN, "no OpenSVC agent on this node")


def test_the_exit_code_is_the_worst_verdict(well: Facts) -> None:
    """1 for a failure, 6 for a warning, 0 for all well; what cannot be told does not count."""
    findings = examine(well)
    assert exit_code(findings) == 0
    assert exit_code((*findings, ("x", Finding(UNKNOWN, "")))) == 0
    assert exit_code((*findings, ("x", Finding(WARN, "")))) == 6
    assert exit_code((*findings, ("x", Finding(WARN, "")), ("y", Finding(FAIL, "")))) == 1


@pytest.mark.parametrize("beat", [Heartbeat(), Heartbeat(5.0, 1.0)], ids=["default", "from an earlier release"])
def test_agent_2_gets_no_time_out_below_its_default(beat, spoilt, finding) -> None:
    """Its daemon falls silent when a peer returns. With 5 s, the returning node lost its quorum and crashed itself."""
    agent = {"kind": "2.1", "systems": ("application",), "heartbeats": {"hb#1": beat}}
    told = finding("takeover", spoilt(agent=agent))
    assert told.verdict is WARN and "hb#1.timeout=15s" in str(told.changes[0])
    fixed = {**agent, "local": "n2", "heartbeats": {"hb#1": Heartbeat(15.0, 1.0)}}
    assert finding("takeover", spoilt(agent=fixed, node={"ready": 3.0})).verdict is Verdict.OK


def test_the_servers_that_were_not_asked_for_a_login_are_named(
    spoilt: Callable[..., Facts], finding: Callable[[str, Facts], Finding]
) -> None:
    """A private Redis may have no password, and PostgreSQL is never asked."""
    private = Object("shop/svc/cache", ("n1",), {}, config={"env": label_private(["port"])})
    cluster = Cluster("id", "lab", "n1", {"n1": Node("n1", True, labels={"osvc_ha_address": "10.0.0.1"})}, {private.path: private})
    used = {"redis": {private.path: ({},), "prod/svc/redis": ({},)}, "patroni": {"shop/svc/db": ({},)}, "folder": {"shop/svc/web": ({},)}}
    found = finding("strangers", spoilt(unasked=list_unasked(cluster, used, Host()))).found
    assert found.endswith("not asked: shop/svc/cache, shop/svc/db") and "every" not in found
