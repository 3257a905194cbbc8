"""Sends messages and pings, each in a process of its own with a deadline. A URL is a secret, so it travels on standard input."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Mapping

from osvc_ha.host import Host
from osvc_ha.node.alerts.messages import Message
from osvc_ha.planner.errors import ApplyError

SEND_SECONDS = 20.0
SCHEME = re.compile(r"[A-Za-z][A-Za-z0-9]{0,19}://")


def name_url(url: str) -> str:
    """Return what may be shown of a URL. Some services have their token in place of the host."""
    scheme = SCHEME.match(url)
    return f"{scheme[0] if scheme else ''}..."


def check_url(url: str, host: Host) -> str:
    """Return why Apprise does not accept a URL, or ""."""
    return _run_child({"url": url}, host)


def send_message(url: str, message: Message, host: Host) -> str:
    """Send a message. Return why that has failed, or ""."""
    return _run_child({"url": url, **message._asdict()}, host)


def send_ping(url: str, host: Host) -> str:
    """Ask for a URL. Return why that has failed, or ""."""
    return _run_child({"ping": url}, host)


def _run_child(order: Mapping[str, str], host: Host) -> str:
    try:
        done = host.run([sys.executable, "-I", "-m", "osvc_ha.node.alerts.child"], SEND_SECONDS, json.dumps(order))
    except ApplyError as error:
        return str(error).removeprefix(f"{sys.executable}: ")
    return f"the sending process has ended with exit code {done.code}" if done.code else done.out.strip()
