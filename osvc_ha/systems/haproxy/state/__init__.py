"""What HAProxy is, what it should be, and the texts in between. Pure."""

from .parts import MARK, RELAY, STARTUP, VIA, Actual, Desired, Fragment, Server, digest_of
from .preamble import METRICS, render_metrics, render_preamble
from .runtime import ADMIN, STATE_COLUMNS, is_undecided, leaving, merge_state, parse_runtime, unreached_names, worker_in
from .shared_ports import NAMED, OTHERS, WAITS, may_share, share
from .texts import (
    DIGEST_LINE,
    addresses_in,
    binds_in,
    changes,
    join_fragments,
    loaded_digest,
    section,
    servers_in,
    split_fragments,
    taken,
)

__all__ = [
    "ADMIN",
    "DIGEST_LINE",
    "MARK",
    "STARTUP",
    "METRICS",
    "NAMED",
    "OTHERS",
    "RELAY",
    "VIA",
    "STATE_COLUMNS",
    "WAITS",
    "Actual",
    "Desired",
    "Fragment",
    "Server",
    "addresses_in",
    "binds_in",
    "changes",
    "digest_of",
    "is_undecided",
    "join_fragments",
    "leaving",
    "loaded_digest",
    "may_share",
    "merge_state",
    "parse_runtime",
    "render_metrics",
    "render_preamble",
    "section",
    "servers_in",
    "share",
    "split_fragments",
    "taken",
    "unreached_names",
    "worker_in",
]
