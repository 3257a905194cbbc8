"""The former names of modules that have moved. Importing such a name gives the module in its new place."""

from __future__ import annotations

import importlib
import importlib.util
import sys
from importlib.abc import Loader
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Optional

PACKAGE = "osvc_ha."
# Former folder -> the folder that has its other modules now.
FOLDERS = {"drill.live": "drill", "drill": "lab"}
# Module -> its former names. A name that begins with a dot is in the module's own folder.
MODULES = {
    "agents.feed": ".settled .sight",
    "agents.follow": ".glances .polls .stream",
    "agents.om": ".om_reading",
    "agents.push": ".algebra",
    "agents.resource": ".last_start",
    "agents.service_login": ".sec",
    "agents.siblings": "follower.siblings",
    "agents.v2": ".v2_disk",
    "cli.doctor": ".doctor_fix",
    "cli.page": ".ages",
    "cli.plan": ".apply",
    "cli.serving": ".stores",
    "cli.shell": ".completion .man",
    "cli.verbs": ".restart",
    "cluster.agent_words": "agents.words",
    "cluster.label_sources": ".near_misses",
    "cluster.labels": ".claims",
    "cluster.listeners": ".listening",
    "conformance.cli": "cli.conformance",
    "doctor.checks.cluster": ".links",
    "doctor.checks.machine": ".systems",
    "doctor.network": ".dates .links",
    "doctor.node": ".boot",
    "doctor.parsing": ".told",
    "drill": "drill.live",
    "drill.course": ".live.traffic",
    "drill.faults": ".live.network",
    "follower.loop": "watch",
    "follower.probes": ".survey",
    "install.plan": ".telling",
    "lab.cli": "cli.demo",
    "lab.redis_lab": "drill.lab",
    "logins.mongodb_logins": "systems.application.client.mongodb_logins",
    "logins.postgresql_logins": "systems.application.client.postgresql_logins",
    "logins.redis_logins": "systems.application.client.redis_logins",
    "machine.deaths": ".handles",
    "machine.http_api": ".http_json",
    "machine.mount_sources": "systems.folder.client.mounts",
    "machine.port_holders": ".contained",
    "machine.probes": "follower.knock",
    "machine.ports": "doctor.sockets",
    "machine.http_client": "http_unix .unix_http",
    "machine.wakeups": "follower.wakeups",
    "machine.whole_files": ".text",
    "operations.rotation": "cli.rotation",
    "planner.last_check": "follower.last_look",
    "planner.tuning": ".between_members",
    "plugins.collection": "drill.collection",
    "plugins.drills": "drill.parts",
    "plugins.holder": "operations.holder drill.live.holder drill.live.remote",
    "plugins.operations": "operations.records",
    "plugins.redis_list": "drill.redis_list",
    "plugins.rolling": "operations.rolling drill.live.rolling",
    "plugins.table": "drill.table",
    "plugins.target": "operations.target drill.live.target",
    "sentinel.authority": "authority",
    "sentinel.connections": "redis_link .link",
    "sentinel.endpoints": "redis_dial",
    "sentinel.groups": "redis_groups",
    "sentinel.haproxy_push": "frontdoor",
    "sentinel.protocol": "redis_resp",
    "sentinel.subscriber": "sentinel.attendant follower.subscriber",
    "systems.haproxy.client.fast_path": "fast_path sentinel.fast_path follower.fast_path",
    "systems.haproxy.client.old_workers": "follower.old_workers",
    "systems.redis.client.cut_off": "follower.cut_off",
    "systems.redis.client.old_master": "sentinel.old_master follower.old_master",
    "systems.dns.client": ".client.addresses .client.writer",
    "systems.dns.client.cloudflare_calls": ".cloudflare_errors",
    "systems.dns.client.rfc2136_link": ".rfc2136_key .rfc2136_words",
    "systems.dns.commands": "cli.dns",
    "systems.dns.plan": ".plan.guard .plan.status",
    "systems.dns.plan.follow": ".conflicts",
    "systems.dns.plan.records": ".seed_lists",
    "systems.dns.state.names": ".canonical .servers",
    "systems.drbd.client.reading": ".dump",
    "systems.drbd.client.split_brain": ".save",
    "systems.drbd.client.steps": ".res_file",
    "systems.drbd.client.witness": ".unfence",
    "systems.drbd.commands": "cli.drbd",
    "systems.drbd.commands.check": "cli.drbd_check",
    "systems.drbd.commands.resolve": "cli.drbd_resolve",
    "systems.drbd.commands.shared": "cli.drbd_asked",
    "systems.drbd.commands.status": "cli.drbd_status",
    "systems.drbd.commands.verify": "cli.drbd_verify",
    "systems.drbd.plan.copies": ".verify",
    "systems.drbd.plan.provision": ".stop",
    "systems.drbd.state.status": ".proc .split_brain",
    "systems.etcd.client.copies": ".patroni_keys",
    "systems.etcd.operations": "cli.etcd",
    "systems.haproxy.client": ".client.credentials",
    "systems.haproxy.client.loading": ".opening .writing",
    "systems.haproxy.plan": ".plan.service_port",
    "systems.haproxy.plan.lines": ".front .group",
    "systems.haproxy.state.texts": ".preamble .shared_ports",
    "systems.mongo.client.handover": ".takeover",
    "systems.mongo.client.link": ".aside .kept .parts .reaching",
    "systems.mongo.client.peers": ".hello",
    "systems.mongo.client.process": ".log",
    "systems.mongo.client.reconfig": ".bootstrap",
    "systems.mongo.client.settings": ".parameters .read_back .renewal",
    "systems.mongo.client.witness": ".elections",
    "systems.mongo.commands": "cli.mongo cli.mongo_keyfile",
    "systems.mongo.plan.status": ".differences",
    "systems.patroni.client.disk": ".position",
    "systems.patroni.client.importing": ".rehearsal",
    "systems.patroni.client.members": ".witness",
    "systems.patroni.client.repository": ".restoring",
    "systems.patroni.commands": "cli.patroni",
    "systems.patroni.plan.follow": ".takeover",
    "systems.patroni.plan.start": ".first",
    "systems.patroni.state.parameters": ".places",
    "systems.postgres.client.asking": ".account",
    "systems.postgres.client.machine": ".scanning",
    "systems.postgres.client.process": ".recovery",
    "systems.postgres.plan": ".plan.provision .plan.start .plan.stop",
    "systems.postgres.state.processes": ".pidfile",
    "systems.redis.client.directives": ".read_back",
    "systems.redis.client.folders": ".obstacles .torn",
    "systems.redis.client.process": ".readdress .unanswered",
    "systems.redis.client.settings": ".ages",
    "systems.redis.groups": "cli.redis_groups sentinel.access",
    "systems.redis.operations": "cli.redis",
    "systems.redis.plan.status": ".causes .differences",
    "systems.redis.state": ".state.node",
    "systems.redis.state.firstconfig": ".readdressed",
    "systems.traefik.plan.guards": ".refusals",
    "systems.traefik.state.reading": ".api",
    "systems.traefik.state.rendering": ".detours .lines .tcp",
    "systems.volumes.client.mounting": ".checking",
    "systems.volumes.client.servers": ".ceph .gluster",
    "systems.volumes.plan": ".plan.provision .plan.start .plan.stop",
    "systems.volumes.state.mounts": ".touched",
    "systems.volumes.state.servers": ".ceph .gluster",
    "terminal.backups": "cli.backups",
    "terminal.listing": "cli.listing cli.sheet",
    "terminal.options": "cli.options cli.settings",
    "terminal.service": "cli.service",
    "terminal.shape": "cli.shape cli.again",
    "terminal.targets": "cli.targets",
}
TRIED = "application dns drbd etcd folder follow haproxy mongo patroni pgbouncer postgres redis traefik traefikd volumes"
MODULES.update({f"conformance.systems.{system}": f"systems.{system}.conformance" for system in TRIED.split()})
MOVED = {(new.rpartition(".")[0] if old[0] == "." else "") + old: new for new, names in MODULES.items() for old in names.split()}


class _Alias(Loader):
    def __init__(self, new: str) -> None:
        self._new = new

    def exec_module(self, module: ModuleType) -> None:
        real = importlib.import_module(self._new)
        if hasattr(real, "__path__"):
            # With the real search path, Python would load a folder's modules a second time.
            vars(module).update(__path__=[], __getattr__=lambda name: getattr(real, name))
        else:
            sys.modules[module.__name__] = real


def find_spec(name: str) -> Optional[ModuleSpec]:
    """Find a module of osvc_ha by its former name."""
    old = name.removeprefix(PACKAGE)
    below = (now + old.removeprefix(folder) for folder, now in FOLDERS.items() if old.startswith(f"{folder}."))
    new = MOVED.get(old) or next(below, "")
    return ModuleSpec(name, _Alias(PACKAGE + new)) if new and importlib.util.find_spec(PACKAGE + new) else None
