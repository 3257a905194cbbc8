"""The text of a message. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

from osvc_ha.cluster.agent_words import without_secrets
from osvc_ha.node.alerts.ledger import Event
from osvc_ha.planner.measures import spoken
from osvc_ha.planner.secrecy import HIDDEN

LONGEST_LINE = 600
LONGEST_TITLE = 80
LONGEST_BODY = 1800
# The end of a line has the next command.
KEPT_END = 200
LATE_SECONDS = 30.0
ESCAPE_CODE = re.compile(r"\x1b\[[0-?]*[ -/]*[@-~]")
URL_LOGIN = re.compile(r"(?<=://)[^\s/]+(?=@)")
# Not each service treats plain text as such: Slack reads <!channel>, Discord @everyone, and both a link under another name.
MARKUP = {"<": "\u2039", ">": "\u203a", "](": "] (", "@everyone": "(at)everyone", "@here": "(at)here", "@room": "(at)room"}


class Message(NamedTuple):
    """One message. kind: Apprise's type of notification."""

    title: str
    body: str
    kind: str


def defuse_text(text: str) -> str:
    """Return one short line without markup, escape codes and passwords. Containers choose some of its words."""
    text = "".join(letter if letter.isprintable() else " " for letter in ESCAPE_CODE.sub("", text))
    text = " ".join(URL_LOGIN.sub(HIDDEN, without_secrets(text)).split()).replace(HIDDEN, "(not shown)")
    for markup, plain in MARKUP.items():
        text = text.replace(markup, plain)
    return text if len(text) <= LONGEST_LINE else f"{text[: LONGEST_LINE - KEPT_END - 5]} ... {text[-KEPT_END:]}"


def compose_message(name: str, events: Sequence[Event], now: float) -> Message:
    """Return the one message for these events. name: the cluster's. The latest come first, because a long message is cut."""
    events = sorted(events, key=lambda event: -event.at)
    lines: list[str] = []
    for event in events:
        line = f"{spoken(now - event.at)} ago: {event.text}" if now - event.at > LATE_SECONDS else event.text
        if sum(map(len, lines)) + len(line) > LONGEST_BODY:
            lines.append(f"And {len(events) - len(lines)} more; see `osvc-ha status`")
            break
        lines.append(line)
    headline = re.split(r"[;(]|\. |(?<=is lost):", events[0].text)[0].strip()
    if len(headline) > LONGEST_TITLE:
        headline = f"{headline[: LONGEST_TITLE - 3]}..."
    more = f" (and {len(events) - 1} more)" if len(events) > 1 else ""
    kind = "failure" if any(event.is_fault for event in events) else "success"
    return Message(f"{defuse_text(name)}: {headline}{more}", "\n".join(lines), kind)
