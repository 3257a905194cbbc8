"""The part of the config that belongs to no listener. Pure."""

from __future__ import annotations

from osvc_ha.cluster.alphabets import shown
from osvc_ha.planner.round_trips import remark
from osvc_ha.systems.haproxy.config import Config

from .parts import MARK

# TCP keepalive: seconds until a silent connection is probed, seconds between probes, and how many may fail. A dead peer is found in 25 s.
IDLE, INTERVAL, COUNT = 10, 5, 3
ALL = "all"
METRICS = "metrics"
SCRAPERS = 10


def render_preamble(config: Config, cluster_name: str, node: str, pace: str) -> str:
    """The text. ``plan.write`` fills in ``@MAXCONN@``, ``@TOTAL@`` and ``@QUESTIONS@``, which depend on the limit on open files."""
    # Sections take what the last `defaults` before them says: so only clients are logged, and not HAProxy's questions to itself.
    # HAProxy refuses one that some sections take by its name, and others by its place.
    name, own = (f" {ALL}", f"defaults own from {ALL}\n") if config.connection_log else ("", "")
    clients = f"defaults clients from {ALL}\n    log {config.connection_log}\n    option tcplog\n" if config.connection_log else ""
    # The PROXY header of a relayed client names its backend.
    relayed = "    unique-id-format %b\n" if config.relay_port else ""
    return f"""# Written by osvc_ha on node {shown(node)} from the labels of cluster {shown(cluster_name)}: edits are lost; edit those.
{remark(config.round_trip)}global
    mworker-max-reloads {config.workers}
    maxconn @TOTAL@
    hard-stop-after {config.hard_stop_after}s
    stats socket {config.runtime_socket} mode 600 level admin expose-fd listeners
    stats timeout 1m
    server-state-file {config.state_file}
    log {config.log}
{_account(config)}defaults{name}
    mode tcp
    maxconn @MAXCONN@
    log global
    option dontlognull
    option clitcpka
    clitcpka-idle {IDLE}s
    clitcpka-intvl {INTERVAL}s
    clitcpka-cnt {COUNT}
    option srvtcpka
    srvtcpka-idle {IDLE}s
    srvtcpka-intvl {INTERVAL}s
    srvtcpka-cnt {COUNT}
    option redispatch 1
    timeout connect {config.connect_timeout}ms
    timeout client {config.idle_timeout}s
    timeout server {config.idle_timeout}s
    timeout check {config.check_timeout}ms
{relayed}    load-server-state-from-file global
    default-server check {pace} init-addr libc,none
{own}{_authority(config)}{clients}"""


def render_metrics(config: Config) -> str:
    """The fragment of Prometheus' page: another program may have its port, and then the listeners go on without it."""
    return f"""{MARK}{METRICS}
frontend {METRICS}{f" from {ALL}" if config.connection_log else ""}
    mode http
    bind 127.0.0.1:{config.metrics_port}
    maxconn {SCRAPERS}
    timeout client 10s
    http-request use-service prometheus-exporter if {{ path /metrics }}
    http-request return status 404
"""


def _authority(config: Config) -> str:
    """The frontend that HAProxy's own checks ask who may be written to.

    successor: after a reload the old worker counts no servers any more (be_usable_srv), so it passes the question on to the new one.
    """
    return f"""frontend authority
    mode http
    maxconn @QUESTIONS@
    timeout client 5s
    bind {config.authority}{" mode 600" if config.authority.startswith("unix") else ""}
    http-request set-var(txn.need) path,field(2,/)
    http-request set-var(txn.node) path,field(3,/)
    http-request set-var(txn.lease) var(txn.node),table_gpt0(lease)
    http-request set-var(txn.votes) str(vote:),concat(,txn.node),nbsrv
    http-request set-var(txn.role) str(role:),concat(,txn.node),nbsrv
    http-request set-var(txn.claim) str(claim:),concat(,txn.node),nbsrv
    http-request set-var(txn.was) str(was:),concat(,txn.node),nbsrv
    http-request set-var(txn.claims) var(txn.role),add(txn.claim),add(txn.was)
    http-request return status 503 if {{ var(txn.lease) -m int eq 2 }}
    http-request return status 200 if {{ var(txn.lease) -m int eq 1 }}
    http-request return status 200 if {{ var(txn.claims) -m int ge 1 }} {{ var(txn.votes),sub(txn.need) -m int ge 0 }}
    http-request return status 503 if !{{ stopping }}
    default_backend successor
backend successor
    mode http
    server worker {config.authority} no-check
backend lease
    stick-table type string len 640 size 100k expire {config.lease}s store gpt0
"""


def _account(config: Config) -> str:
    words = {"chroot": config.chroot}
    words["gid" if config.group.isdecimal() else "group"] = config.group
    words["uid" if config.user.isdecimal() else "user"] = config.user
    return "".join(f"    {word} {value}\n" for word, value in words.items() if value)
