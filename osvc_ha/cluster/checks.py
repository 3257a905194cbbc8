"""The types of health check that ``osvc.l4.check`` may name: CHECKS, one row for each, and all that follows from the type.

A new type is a new row. Labels, HAProxy's configuration and the tables in docs/ read it here; nothing else compares names.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from types import MappingProxyType

SENTINEL = "Sentinel"


@dataclass(frozen=True, eq=False)
class Check:
    """One type.

    used: when a server gets clients, for docs/systems/haproxy.md.
    recipe: HAProxy's lines. They may hold @PATH@, a login as a line of its own (@AUTH@ for Redis, @STARTUP@ for PostgreSQL), and for
    Redis @AUTHORITY@, @NEED@ and @GROUP@.
    elected_by: who decides which servers get clients. Empty: OpenSVC's placement does. Otherwise placement plays no part, and a
    server that stops qualifying loses its sessions.
    single_writer: only one server qualifies at a time.
    port: where the check asks unless a label says so; 0 is the port of the service.
    tls: the protocol can begin with TLS. proxy: it can begin with a PROXY header.
    hurry: after a first failure the next check comes after check_interval divided by this; 0 is the usual pace.
    replicas: the recipe for a second backend of replicas, which is used as long as one of them qualifies.
    promoted: more lines for a listener whose clients wait, where ``recipe`` passes before the new leader takes writes.
    """

    name: str
    used: str
    recipe: str = field(repr=False)
    elected_by: str = ""
    single_writer: bool = False
    port: int = 0
    tls: bool = True
    proxy: bool = False
    hurry: int = 0
    replicas: str = field(default="", repr=False)
    promoted: str = field(default="", repr=False)

    @property
    def takes_path(self) -> bool:
        """Is it written with a path, ``http:/path``? Then clients speak HTTP, too."""
        return "@PATH@" in self.recipe

    @property
    def needs_login(self) -> bool:
        """Does it work only with ``osvc.l4.auth``?"""
        return "@STARTUP@" in self.recipe

    @property
    def has_sentinels(self) -> bool:
        """Is it for a Redis group with Sentinels, whom HAProxy asks as well?"""
        return self.elected_by == SENTINEL

    @property
    def choice(self) -> str:
        """What a label says."""
        return f"{self.name}:/path" if self.takes_path else self.name


# The first connection is as the server line says: its port, and TLS with a name and a certificate.
CONNECT = "    option tcp-check\n    tcp-check connect default\n"
# "INFO replication" in Redis' protocol.
REDIS_INFO = f"{CONNECT}    @AUTH@\n    tcp-check send-binary 2a320d0a24340d0a494e464f0d0a2431310d0a7265706c69636174696f6e0d0a\n"
# min-recv: without it HAProxy waits until the time-out for an answer that does not match, so a replica would look hung for a
# second instead of failing at once (CloudPirates PR#1523). "role:" is within the first 33 bytes of the answer.
REDIS_MASTER = f"{REDIS_INFO}    tcp-check expect min-recv 33 string role:master\n"
# The frontend `authority` of the same HAProxy counts the Sentinels' votes.
REDIS_ENTITLED = (
    REDIS_MASTER
    + r"""    tcp-check connect addr @AUTHORITY@
    tcp-check send-lf "GET /@NEED@/@GROUP@:%[srv_name] HTTP/1.0\r\n\r\n"
    tcp-check expect min-recv 12 rstring ^HTTP/1.[01]\ 200
"""
)

# The command `hello`, as OP_MSG.
MONGO_GREETING = bytes.fromhex("340000000100000000000000dd07000000000000001f0000001068656c6c6f000100000002246462000600000061646d696e0000")
MONGO_HELLO = f"{CONNECT}    tcp-check send-binary {MONGO_GREETING.hex()}\n"
MONGO_WRITABLE = "0869735772697461626C655072696D6172790001"  # bool isWritablePrimary = true, in BSON; HAProxy compares upper-case hex
MONGO_SECONDARY = "087365636F6E646172790001"

# PostgreSQL answers this without a login, and logs nothing for a client that leaves after it has asked for GSSAPI.
POSTGRES_GREETING = bytes.fromhex("0000000804d21630")
# StartupMessage of protocol 3.0 with user=osvc_ha. Once PostgreSQL takes clients it answers with a request to log in (R), or with
# an error (E) of class 28 (login refused: pg_hba.conf need not know osvc_ha) or 53300 (no connection left: the client has to hear
# that from the server). While it starts, stops or recovers it answers E with 57P03. The SQLSTATE (field C) is compared because the
# text is in the server's language. `option pgsql-check` is no use: early 2.6 took SCRAM for an error (haproxy 0d6fb7a3e).
# `linger`: PostgreSQL logs every connection that is reset, so the checks would fill its log.
POSTGRES = """    option tcp-check
    tcp-check connect linger
    tcp-check send-binary 000000160003000075736572006f7376635f68610000
    tcp-check expect min-recv 9 rbinary ^(52000000|450000([0-9A-F][0-9A-F])*0043(3238|3533333030))
"""

# repmgr never stops an old primary, so two may call themselves one. Only the one that the standbys follow can commit.
FOLLOWED = b"SELECT NOT pg_is_in_recovery() AND EXISTS (SELECT FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum'))\0"
# A Query, a DataRow with `t`, and Terminate.
REPMGR = f"""    option tcp-check
    tcp-check connect linger
    @STARTUP@
    tcp-check send-binary 51{len(FOLLOWED) + 4:08x}{FOLLOWED.hex()}5800000004
    tcp-check expect binary 440000000B00010000000174
"""

PATRONI = "    option httpchk GET /{}\n    http-check expect status 200\n"
# Patroni answers 200 as long as it believes that it has the leader key: before the promotion, and during a demotion.
PATRONI_PROMOTED = """    http-check expect ! string '"role": "replica"'\n    http-check expect ! string '"state": "stop'\n"""

# A login as the user osvc_ha without a password, and a goodbye. A connection that ends before its login counts as broken, and after 100 in
# a row the server refuses this node, clients and all (max_connect_errors). A login that is refused does not count.
# The server may ask for another way to log in (FE) before it answers; an empty password does for that, too.
LOGIN = bytes.fromhex("0182080000000001" + "21") + bytes(23) + b"osvc_ha\0" + b"\0" + b"mysql_native_password\0"
MYSQL = f"""    option tcp-check
    tcp-check connect linger
    tcp-check expect min-recv 5 rbinary ^........0A
    tcp-check send-binary {len(LOGIN):02x}000001{LOGIN.hex()}
    tcp-check expect min-recv 5 rbinary ^........(00|FE|FF)
    tcp-check set-var(check.bye) res.payload(4,1),hex,regsub(^FE$,000000030100000001),regsub(^..$,0100000001)
    tcp-check send-binary-lf %[var(check.bye)]
"""

# A server that asks for a login answers with an error.
MEMCACHED = f"{CONNECT}    tcp-check send version\\r\\n\n    tcp-check expect min-recv 12 rstring ^(VERSION|CLIENT_ERROR)\n"

_PLACED = "and OpenSVC runs an instance there"
_ROWS = (
    Check("tcp", f"it accepts connections, {_PLACED}", CONNECT, proxy=True),
    Check(
        "redis",
        "it says `role:master`, a majority of the Sentinels of the scope name it, and it has said so for `claim` ms",
        REDIS_ENTITLED,
        elected_by=SENTINEL,
        single_writer=True,
        hurry=4,
    ),
    Check(
        "redis-replica",
        "it is a replica in sync, and OpenSVC runs its instance and is not stopping it; without any, the server that `redis` would use",
        REDIS_ENTITLED,
        elected_by=SENTINEL,
        single_writer=True,
        hurry=4,
        replicas=f"{REDIS_INFO}    tcp-check expect min-recv 60 rstring role:slave[^@]*master_link_status:up\n",
    ),
    Check(
        "mongo-primary",
        "its `hello` says it is the writable primary",
        f"{MONGO_HELLO}    tcp-check expect min-recv 36 rbinary {MONGO_WRITABLE}\n",
        elected_by="the replica set",
        single_writer=True,
        hurry=2,
    ),
    Check(
        "mongo",
        "its `hello` says primary or secondary",
        f"{MONGO_HELLO}    tcp-check expect min-recv 36 rbinary ({MONGO_WRITABLE}|{MONGO_SECONDARY})\n",
        elected_by="the replica set",
    ),
    Check(
        "postgres",
        f"it asks for a login, refuses one, or has no connection left (so it has finished starting), {_PLACED}",
        POSTGRES,
        # PostgreSQL begins TLS later, in its own protocol.
        tls=False,
    ),
    Check(
        "patroni",
        "`GET /primary` on its REST port (`osvc.l4.check_port`, 8008) answers 200",
        PATRONI.format("primary"),
        elected_by="Patroni",
        single_writer=True,
        port=8008,
        promoted=PATRONI_PROMOTED,
    ),
    Check(
        "patroni-replica",
        "it is a replica at most 16 MB behind, and OpenSVC runs its instance and is not stopping it; without any, the leader",
        PATRONI.format("primary"),
        elected_by="Patroni",
        single_writer=True,
        port=8008,
        replicas=PATRONI.format("replica?lag=16MB"),
    ),
    Check(
        "repmgr",
        "it is a primary with a synchronous standby, as the role of `osvc.l4.auth` sees it",
        REPMGR,
        elected_by="repmgr",
        single_writer=True,
        tls=False,
    ),
    Check(
        "mysql",
        f"it answers a login, also with a refusal (MySQL, MariaDB), {_PLACED}",
        MYSQL,
        # As with PostgreSQL.
        tls=False,
    ),
    Check("memcached", f"it answers, {_PLACED}", MEMCACHED),
    Check("http", f"the path answers 2xx or 3xx, {_PLACED}", "    option httpchk GET @PATH@\n", proxy=True),
)
CHECKS = MappingProxyType({row.name: row for row in _ROWS})
# Where a label says nothing: the server only has to accept connections.
DEFAULT = CHECKS["tcp"]
