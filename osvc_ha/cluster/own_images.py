"""What all stores share that run an image: their keywords, and what confines their containers. Pure."""

from __future__ import annotations

import re
import zlib

from osvc_ha.cluster.types import short_name
from osvc_ha.planner import keyword

REFERENCE = re.compile(r"\w[\w.:/@-]{0,400}\Z", re.ASCII)
# A name that means the same image on every node. Podman leaves the algorithm out of an id.
FIXED = re.compile(r"(?:\S+@)?(?:sha256:)?[0-9a-f]{64}\Z")
# No distribution gives these uids to accounts or to user namespaces.
UIDS = range(1_900_000_000, 2_100_000_000)
CONFINED = ("--cap-drop=ALL", "--security-opt=no-new-privileges", "--no-healthcheck", "--pull=never")


def declare_image(text: str, example: str) -> str:
    """Declare the keyword `image`."""
    return keyword.text(text, REFERENCE, f"an image, such as {example}")


def declare_engine() -> str:
    """Declare the keyword `engine`."""
    return keyword.program("What runs the image.", "docker")


def declare_uid() -> int:
    """Declare the keyword `uid`."""
    return keyword.number("The uid and gid of the container and its files. 0: one of its own, from the service's name.", 0, 0, 2**31 - 1)


def declare_run_args() -> tuple[str, ...]:
    """Declare the keyword `run_args`."""
    return keyword.many("More options for the container, such as --memory=1g, separated by spaces.", str)


def choose_user(path: str, uid: int) -> str:
    """Return the account of a service's containers, as a number. uid: that keyword."""
    return str(uid or UIDS[zlib.crc32(short_name(path).encode()) % len(UIDS)])


def describe_other_image(running: str, wanted: str, path: str) -> str:
    """Return the warning for a member that was started with another value of the keyword `image`; "" for any other."""
    if running == wanted:
        return ""
    was, now = (image or "the node's packages" for image in (running, wanted))
    return f"this member runs {was} in place of {now}; run `osvc-ha restart {path} --yes`"
