"""The parts of a listener's configuration: its frontend, its checks, and the backends that ask a Redis group. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.checks import CONNECT, REDIS_INFO, REDIS_MASTER
from osvc_ha.cluster.labels import Listener
from osvc_ha.planner.values import joined
from osvc_ha.plugins.sentinel.listeners import name_section
from osvc_ha.plugins.sentinel.protocol import encode
from osvc_ha.systems.haproxy.config import Config
from osvc_ha.systems.haproxy.state import MARK, NAMED, OTHERS, STARTUP, WAITS, Fragment, Server

# Lines and words that the checks of listeners and of Redis groups share.

# In every backend whose servers elect who is used, and in no other.
CUT = " on-marked-down shutdown-sessions"


def with_auth(recipe: str, auth: str) -> str:
    """Return a recipe with a mark where ``text_of`` puts the credentials, or without that line when there are none."""
    return recipe.replace("    @AUTH@\n", f"    @AUTH {auth}@\n" if auth else "").replace("@STARTUP@", f"@AUTH {STARTUP}{auth}@")


def every(config: Config, after_failure: int) -> str:
    """Return the pace for servers that elect who is used."""
    return f"inter {config.check_interval + config.slack}ms fastinter {max(1, after_failure)}ms downinter {config.check_interval}ms"


def default_server(words: str) -> str:
    """Return a line for all servers of a backend."""
    return f"    default-server {words.strip()}\n"


# The frontend of a listener: where it listens, who may connect, and by which TLS name.


def frontend(config: Config, listener: Listener) -> str:
    """Return the first lines of the listener's fragment, without those that choose a backend."""
    text = f"{MARK}{listener.key} ({shown(listener.source)})\nfrontend fe:{name_section(listener.key)}\n"
    # An address from a label may come later, with a VIP, or be wrong. Without `transparent` HAProxy would not start at all.
    late = " transparent" if listener.bind else ""
    text += "".join(f"    bind {joined(bind, listener.port)}{' v4v6' if bind == '::' else late}\n" for bind in config.bind)
    if listener.maxconn:
        text += f"    maxconn {listener.maxconn}\n"
    if listener.accept_proxy:
        # From nobody else, because a PROXY header can name any client.
        text += "".join(f"    acl balancer src {source}\n" for source in listener.accept_proxy)
        text += "    tcp-request connection expect-proxy layer4 if balancer\n"
    if not listener.shares:
        return text + _only_allowed(listener, "session")
    below = f"-m end -i {listener.sni[1:]}" if listener.sni.startswith("*.") else f"-i {listener.sni}"
    named = f"{NAMED}{below} }}\n" if listener.sni else ""
    refuse = "    tcp-request content reject if { req.ssl_hello_type gt 0 } or WAIT_END\n"
    return text + WAITS.lstrip("\n") + (f"{OTHERS}\n{named}" if listener.sni_default else named + refuse)


def behind(listener: Listener, relayed: bool = False) -> str:
    """Return the lines of each of its backends: those of a frontend that others may share, as all share the relay's."""
    idle = f"    timeout tunnel {listener.idle_timeout}s\n" if listener.idle_timeout else ""
    return idle + (_only_allowed(listener, "content") if listener.shares or relayed else "")


def _only_allowed(listener: Listener, moment: str) -> str:
    """Return who may connect. A line for each network, because HAProxy reads no more than 64 words of one."""
    if not listener.allow:
        return ""
    return "".join(f"    acl allowed src {source}\n" for source in listener.allow) + f"    tcp-request {moment} reject if !allowed\n"


# The check-only backends of a Redis group, and how long its checks wait for a busy master. Pure; ``plan`` has the theory.
#
# A busy Redis accepts connections and says nothing, or -BUSY once a script has run for five seconds. The Sentinels replace it after
# ``down_after``. Until then it keeps its clients, and no longer: `claim` has to be lost before a replica can be promoted.
#
# - Without TLS only the time for an answer grows. A refusal, a wrong answer and a silent node count as soon as ever.
# - A busy Redis begins no TLS, and HAProxy has no time-out of its own for that. So more checks may fail, and they follow each other sooner.

REDIS_REPLICA = f"{REDIS_INFO}    tcp-check expect min-recv 32 string role:slave\n"
# -BUSY is shorter than this, and INFO is longer. So HAProxy waits on after -BUSY, as it does for a server that says nothing.
MASTER_OR_SILENT = f"{REDIS_INFO}    tcp-check expect min-recv 160 string role:master\n"
MASTER_OR_BUSY = f"{REDIS_INFO}    tcp-check expect min-recv 33 rstring role:master|-BUSY\n"

Members = Mapping[str, tuple[str, int]]


class Sentinels(NamedTuple):
    """How to ask a group's Sentinels: its name there, their port, the credentials, the words of a server line for TLS.

    down_after: milliseconds for which they wait for a busy master; 0 when that is not known.
    """

    master: str
    port: int
    auth: str = ""
    cert: str = ""
    tls: str = ""
    down_after: int = 0


def group_fragment(config: Config, group: str, sentinels: Sentinels, members: Members) -> Fragment:
    """Return the check-only backends by which HAProxy decides alone who a Redis group's master is.

    For each node: has it long called itself master, was it a replica until lately, and which Sentinels vote for it?
    """
    key = f"group {group}"
    text = ""
    servers = []
    for node, (where, port) in members.items():
        for kind, lines in _claims(config, sentinels).items():
            text += f"backend {kind}:{group}:{node}\n{lines}    server {node} {where}:{port}{sentinels.tls}\n"
            servers.append(Server(f"{kind}:{group}:{node}", node, where, port))
        text += "".join(_votes(config, group, node, sentinels, members))
        servers += [Server(f"vote:{group}:{node}", voter, where, sentinels.port) for voter, (where, _) in members.items()]
    return Fragment(key, f"{MARK}{key}\n{text}", servers=tuple(servers), auth=sentinels.auth, cert=sentinels.cert)


def _claims(config: Config, sentinels: Sentinels) -> Mapping[str, str]:
    """`role` and `claim` both count how long a node has called itself master, and one of them is enough. `role` lets an answer take
    its time and starts over after one lost packet; `claim` forgives lost packets and wants answers soon. A server that hangs for
    check_timeout loses `role`, and after down_after `claim` too.
    """
    steady = every(config, config.check_interval)
    auth = sentinels.auth
    # So many answers in a row make a claim of ``claim`` milliseconds.
    often = max(1, -(-config.claim // config.check_interval))
    # Three answers that do not come take no longer than one that may take check_timeout.
    brief = max(config.check_interval // 2 + config.round_trip, (config.check_timeout - 2 * config.check_interval) // 3)
    fall = config.fall
    claims = REDIS_MASTER
    if is_patient(config, sentinels.down_after):
        # Each failure takes its time-out, and the pause before it.
        pause = config.check_interval + config.slack
        brief = pause if sentinels.tls else max(brief, sentinels.down_after // fall - pause)
        fall = max(fall, sentinels.down_after // (brief + pause))
        claims = MASTER_OR_SILENT
    # Two more, so that `role` or `claim` has risen before `was` falls. After a lost packet both count anew.
    lately = often * (2 if config.round_trip else 1) + 2
    return {
        "role": f"{default_server(f'{steady} rise {often} fall 1')}{with_auth(REDIS_MASTER, auth)}",
        "claim": f"    timeout check {brief}ms\n{default_server(f'{steady} rise {often} fall {fall}')}{with_auth(claims, auth)}",
        "was": f"{default_server(f'{steady} rise 1 fall {lately}')}{with_auth(REDIS_REPLICA, auth)}",
    }


def _votes(config: Config, group: str, node: str, sentinels: Sentinels, members: Members) -> Iterator[str]:
    master, port = members[node]
    yield f"backend vote:{group}:{node}\n{default_server(every(config, config.check_interval // 4))}"
    yield with_auth(f"{CONNECT}    @AUTH@\n", f"{sentinels.auth}.sentinel" if sentinels.auth else "")
    yield f"    tcp-check send-binary {encode(('SENTINEL', 'get-master-addr-by-name', sentinels.master)).hex()}\n"
    # A regular expression: for a fixed text HAProxy waits until as many bytes have come, so a shorter address would time out.
    yield f"    tcp-check expect min-recv 5 rbinary {encode((master, str(port))).hex().upper()}\n"
    for voter, (where, _) in members.items():
        yield f"    server {voter} {where}:{sentinels.port}{sentinels.tls}\n"


def is_patient(config: Config, down_after: int) -> bool:
    """Do the Sentinels wait longer than the checks would by themselves? down_after: 0 when it is not known."""
    return down_after > config.check_timeout + config.check_interval


def patient(config: Config, recipe: str, down_after: int, tls: bool, hurry: int) -> str:
    """Return the recipe of a listener's master, so that it does not give up before `claim` does."""
    recipe = recipe.replace(REDIS_MASTER, MASTER_OR_BUSY)
    if not tls:
        return f"    timeout check {max(config.check_timeout, down_after // config.fall)}ms\n{recipe}"
    fall = max(config.fall, -(-down_after // (config.check_interval + config.slack)))
    sooner = max(1, config.check_interval // hurry * (config.fall - 1) // (fall - 1))
    return default_server(f"fastinter {sooner}ms fall {fall}") + recipe
