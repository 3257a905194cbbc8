"""The process that talks to one server. It reads its order as JSON on standard input, and prints why it has failed.

Apprise stays out of the node process, and a deadline can kill this one. The libraries' own words may quote the URL, so none is printed.
"""

from __future__ import annotations

import io
import json
import logging
import re
import sys
from collections.abc import Mapping

UNREACHED = "the server was not reached, or has refused the request"


def notify_service(order: Mapping[str, str]) -> str:
    """Send a message, or without one only check the URL. Return why that has failed, or ""."""
    try:
        import apprise
    except ImportError:
        return "the library Apprise is missing; install osvc_ha again with pip"
    log = io.StringIO()
    logging.basicConfig(stream=log, level=logging.WARNING)
    services = apprise.Apprise()
    if not services.add(order["url"]):
        return "Apprise does not accept it; write a URL such as ntfys://ntfy.sh/TOPIC, as in Apprise's list of services"
    if "body" not in order or services.notify(order["body"], order["title"], order["kind"], apprise.NotifyFormat.TEXT):
        return ""
    status = re.search(r"error=([1-5]\d\d)\b", log.getvalue())
    return f"the server has answered HTTP {status[1]}" if status else UNREACHED


def request_url(url: str) -> str:
    """Ask for a URL. Return why that has failed, or ""."""
    # Not requests, whose import would double the cost of each ping.
    from http.client import HTTPException
    from urllib.error import HTTPError
    from urllib.request import Request, urlopen

    try:
        with urlopen(Request(url, headers={"User-Agent": "osvc-ha"})):  # noqa: S310
            return ""
    except HTTPError as error:
        return f"the server has answered HTTP {error.code}"
    except OSError, ValueError, HTTPException:
        return UNREACHED


if __name__ == "__main__":
    given = json.load(sys.stdin)
    sys.stdout.write(request_url(given["ping"]) if "ping" in given else notify_service(given))
