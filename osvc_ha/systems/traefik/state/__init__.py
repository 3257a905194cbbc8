"""What Traefik's file is, what it should be, and the text in between. Pure."""

from .middlewares import ALLOW_LISTS, Table, Verdict, is_within, judge, proof_of, qualified
from .parts import STARTING, UP, Actual, Desired, EntryPoint, Known, Refusal, Route, Router, Settings, Version, View
from .reading import Contents, contents_of, is_ours, routers_in, view_of
from .rendering import HIGHEST, MARK, RELAYS, RETRIES_STATUS, SIGN, THROUGH, digest_of, dotted, render
from .rules import BY_RULE, LONGEST, any_of, hosts_in, mentioned_in, names_of, reads_address, refuse_broken

__all__ = [
    "ALLOW_LISTS",
    "BY_RULE",
    "HIGHEST",
    "LONGEST",
    "MARK",
    "RELAYS",
    "RETRIES_STATUS",
    "SIGN",
    "STARTING",
    "THROUGH",
    "UP",
    "Actual",
    "Desired",
    "EntryPoint",
    "Known",
    "Refusal",
    "Route",
    "Router",
    "Settings",
    "Table",
    "Contents",
    "Verdict",
    "Version",
    "View",
    "any_of",
    "digest_of",
    "dotted",
    "hosts_in",
    "is_ours",
    "is_within",
    "judge",
    "mentioned_in",
    "names_of",
    "proof_of",
    "qualified",
    "reads_address",
    "refuse_broken",
    "render",
    "routers_in",
    "contents_of",
    "view_of",
]
