"""What Traefik's file is, what it should be, and the text in between. Pure."""

from .parts import Actual, Desired, Route, Settings
from .reading import Told, is_ours, routers_in, told_by
from .rendering import MARK, RETRIES_STATUS, SIGN, digest_of, dotted, render
from .rules import hosts_in, refuse_broken

__all__ = [
    "MARK",
    "RETRIES_STATUS",
    "SIGN",
    "Actual",
    "Desired",
    "Route",
    "Settings",
    "Told",
    "digest_of",
    "dotted",
    "hosts_in",
    "is_ours",
    "refuse_broken",
    "render",
    "routers_in",
    "told_by",
]
