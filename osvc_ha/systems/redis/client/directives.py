"""The settings that this node's redis-server runs with: reading them back, and changing them."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection, Iterable, Iterator, Mapping

from osvc_ha.cluster.bindings import OURS
from osvc_ha.cluster.rights import REDIS_INSPECTION, fingerprint_rules
from osvc_ha.host import Host
from osvc_ha.machine.tuner import Tuner
from osvc_ha.planner.tuning import InForce
from osvc_ha.planner.types import Step
from osvc_ha.plugins.sentinel.connections import links
from osvc_ha.plugins.sentinel.protocol import Refusal, Reply
from osvc_ha.systems.redis.config import AT_START, Config
from osvc_ha.systems.redis.state import Actual, Desired, ReadBack
from osvc_ha.systems.redis.state.replies import parse_info, parse_pairs

from .folders import server_directory
from .peers import ACT_SECONDS, LOOK_SECONDS, sentinel_peer, server_peer, tell

# ``redis.<directive>`` of a service, on this node's redis-server.


class Directives(Tuner):
    """Reads and sets Redis' directives by CONFIG GET and CONFIG SET."""

    prefix = "redis."
    reserved = (
        r"(pass|auth|user|port|file|filename|^dir|^bind|^tls-replication)$|^min-(replicas|slaves)|^(replica|slave)(of|-priority|-announce)"
    )

    def __init__(self, wanted: Desired, host: Host) -> None:
        super().__init__(server_directory(wanted.config), host)
        self._peer = server_peer(wanted.config, wanted.server_at(wanted.local), host)
        self.by_keywords = {"appendfsync": wanted.config.appendfsync} if wanted.config.appendfsync else {}
        self._restart = f"`osvc-ha restart {wanted.config.path} --yes`"

    def read(self, names: Collection[str]) -> tuple[str, Mapping[str, str]]:
        """A name with * would bring others, passwords among them."""
        info, *replies = tell(self._peer, ("INFO", "server"), *(("CONFIG", "GET", name) for name in names))
        found = {name: value for reply in replies for name, value in parse_pairs(reply).items() if name in names}
        if "loadmodule" in names:
            found["loadmodule"] = ",".join(
                sorted(parse_pairs(module).get("path", "") for module in tell(self._peer, ("MODULE", "LIST"))[0])
            )
        return parse_info(str(info)).get("run_id", ""), found

    def write(self, name: str, value: str) -> str:
        """Write also into redis.conf, so that it holds from the next start on."""
        if name in AT_START:
            if {words[0] for words in _values(value)} <= set(self.read([name])[1][name].split(",")):
                return ""
            return f"Redis takes it only at its start; run {self._restart}, and if this stays, check the value and redis.log"
        reply = links().call(self._peer, "CONFIG", "SET", name, value, seconds=ACT_SECONDS)
        links().ask({self._peer: [("CONFIG", "REWRITE")]}, ACT_SECONDS)
        return reply.words if isinstance(reply, Refusal) else ""


def options(args: Iterable[tuple[str, str]], conf: str) -> Iterator[str]:
    """Yield those of AT_START, for the command line. Redis writes its modules into redis.conf, and refuses to load one twice."""
    there = [line.split()[:2] for line in conf.replace('"', "").splitlines()]
    for name, value in args:
        for words in _values(value) if name in AT_START else ():
            if [name, words[0]] not in there and not any(word.startswith("--") for word in words):
                yield from (f"--{name}", *words)


def _values(text: str) -> list[list[str]]:
    return [word.split() for word in text.split(",") if word.strip()]


def _apply(config: Config, step: Step, host: Host) -> None:
    Directives(step.context, host).apply(step)


# Reads the settings and users that the servers have in force. Redis replicates neither.

USERS = ("ACL", "LIST")
QUESTIONS = (("INFO", "server"), ("CONFIG", "GET", "*"), USERS)
# Secrets, what is each node's own, and what the plans compare.
UNCOMPARED = re.compile(
    r"pass|secret|token|(auth|user|port|file|name|dir|cpulist|ident)$|^(bind|unixsocket|tls-replication|min-(replicas|slaves))"
    r"|^(replica|slave)(of|-priority|-announce)"
)


def read_back(actual: Actual, wanted: Desired, host: Host) -> ReadBack:
    """Return one more round of questions, to the members that have answered the first."""
    config = wanted.config
    peers = {node: server_peer(config, wanted.server_at(node), host) for node, server in actual.servers.items() if server.answers}
    watcher = sentinel_peer(config, wanted.sentinel_at(wanted.local), host)
    asked = {**dict.fromkeys(peers.values(), QUESTIONS), **({watcher: (USERS,)} if actual.watcher.speaks else {})}
    answers = {peer: answer for peer, answer in links().ask(asked, LOOK_SECONDS).items() if isinstance(answer, list)}
    reported = {node: answers[peer] for node, peer in peers.items() if peer in answers}
    own = parse_pairs(reported[wanted.local][1]) if wanted.local in reported else {}
    ours = (("redis-server", peers[wanted.local]), ("Sentinel", watcher))
    return ReadBack(
        settings={node: _in_force(str(info), parse_pairs(pairs)) for node, (info, pairs, _) in reported.items() if isinstance(pairs, list)},
        users={node: _digests(users) for node, (_, _, users) in reported.items() if isinstance(users, list)},
        bound={node: _passwords(users) for node, (_, _, users) in reported.items() if isinstance(users, list)},
        tls={name: file for name, file in own.items() if name.startswith("tls-") and name.endswith("-file")},
        no_login=tuple(
            what for what, peer in ours if peer in answers and {"on", "nopass"} <= {*_users(answers[peer][-1]).get("default", ())}
        ),
    )


def _in_force(info: str, settings: Mapping[str, str]) -> InForce:
    """Redis lists a setting under its former names, too."""
    former = {
        name for name in settings if (now := name.replace("slave", "replica").replace("ziplist", "listpack")) != name and now in settings
    }
    fields = parse_info(info)
    compared = {name: value for name, value in settings.items() if name not in former and not UNCOMPARED.search(name)}
    return InForce(fields.get("valkey_version") or fields.get("redis_version", ""), compared)


def _users(reply: Reply) -> dict[str, list[str]]:
    """Map each user to its rules, without the flag sanitize-payload, which depends on whether the user was read from a file."""
    lines = (str(line).split() for line in (reply if isinstance(reply, list) else ()))
    return {words[1]: [word for word in words[2:] if word != "sanitize-payload"] for words in lines if len(words) > 1}


def _digests(reply: Reply) -> dict[str, str]:
    return {name: hashlib.sha256(" ".join(sorted(rules)).encode()).hexdigest() for name, rules in _users(reply).items()}


def _bound(reply: Reply) -> dict[str, list[str]]:
    return {name: rules for name, rules in _users(reply).items() if name.startswith(OURS)}


def _passwords(reply: Reply) -> dict[str, tuple[str, ...]]:
    return {name: tuple(sorted(rule for rule in rules if rule.startswith("#"))) for name, rules in _bound(reply).items()}


def _copy_users(config: Config, step: Step, host: Host) -> None:
    """A binding tells the master first. So the master is read last, and this undoes no change that is under way."""
    # Not at the top: a status check does without redis-py.
    from osvc_ha.plugins.sentinel.blocking import change_users

    here, master = (server_peer(config, step.arg(name), host) for name in ("at", "master"))
    own, wanted = (_bound(tell(peer, USERS)[0]) for peer in (here, master))
    changed = (("ACL", "SETUSER", name, "reset", *rules) for name, rules in wanted.items() if own.get(name) != rules)
    change_users(here, ACT_SECONDS, *changed, *(("ACL", "DELUSER", name) for name in own.keys() - wanted.keys()))


def _upgrade_user(config: Config, step: Step, host: Host) -> None:
    from osvc_ha.plugins.sentinel.blocking import change_users

    command = ("ACL", "SETUSER", step.on, *REDIS_INSPECTION, fingerprint_rules(REDIS_INSPECTION))
    for at in step.arg("at").split():
        change_users(server_peer(config, at, host), ACT_SECONDS, command)


DO = {"tune": _apply, "untune": _apply, "copy-users": _copy_users, "upgrade-user": _upgrade_user}
