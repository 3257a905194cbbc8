"""osvc-ha alerts: set up, show and test the messages to people."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import click

from osvc_ha.agents.service_login import Sec
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.output import note
from osvc_ha.machine.parallel import of_each
from osvc_ha.node.alerts.ledger import Ledger, format_ledger, parse_ledger
from osvc_ha.node.alerts.messages import Message, defuse_text
from osvc_ha.node.alerts.sending import check_url, name_url, send_message, send_ping
from osvc_ha.node.alerts.stored import KEY, LEDGER, SETTINGS, Settings, format_settings, parse_settings
from osvc_ha.planner.errors import ApplyError, ConfigError, UnsafePlan
from osvc_ha.plugins.terminal import shape

MOST_URLS = 10
STORE_SECONDS = 15.0


@click.command()
@click.option("--to", metavar="FILE", help="Send messages to the Apprise URLs in this file, one a line. - is standard input.")
@click.option("--ping", metavar="FILE", help="Ask for the HTTP URL in this file every minute. - is standard input.")
@click.option("--off", is_flag=True, help="Forget all URLs, except for those of --to and --ping.")
@click.option("--test", is_flag=True, help="Send a test message and a ping from this node, also to URLs that are only shown.")
@shape.confirmed
@shape.output
def command(to: str | None, ping: str | None, off: bool, test: bool, yes: bool, form: str) -> None:
    """Show, change or test where the cluster sends its messages: a lost node, a failed service or backup, a full disk.

    \b
    osvc-ha alerts
    osvc-ha alerts --to urls.txt --yes
    osvc-ha alerts --test

    The URLs are secrets. They are kept in the sec object osvc-ha/sec/alerts, and never shown. docs/monitoring.md lists the messages.
    """
    host = Host()
    if to == ping == "-":
        raise ConfigError("--to - and --ping -: there is only one standard input; name a file for one of them")
    urls = to is not None and read_urls("--to", to, host)
    ping_url = ping is not None and _read_ping(ping, host)
    cluster = Source(None, "", host).read()
    before = Settings() if off else parse_settings(Sec(SETTINGS, host).read_plain(KEY))
    settings = Settings(urls or before.urls, ping_url or before.ping)
    is_change = bool(off or urls or ping_url)
    if test and settings == Settings():
        raise ConfigError("--test: no URL is set; name a file of them with --to FILE")
    if is_change and yes:
        _store_settings(settings, before, cluster, host)
    document = {**_describe_settings(settings, parse_ledger(Sec(LEDGER, host).read_plain(KEY))), "done": is_change and yes}
    lines = _list_lines(document, is_change and not yes)
    if test and not click.get_current_context().params["dry_run"]:
        document["test"] = _send_tests(settings, cluster, host)
        lines += [f"test of {result['url']}: {result['error'] or 'sent'}" for result in document["test"]]
    if is_change and not yes:
        lines.append(shape.UNCONFIRMED)
    if failed := [result["url"] for result in document.get("test", ()) if result["error"]]:
        if form == "text":
            shape.show(form, document, lines)
        error = ApplyError(f"the test has failed for {', '.join(failed)}; check that URL, and that {cluster.local} reaches its server")
        error.found = document
        raise error
    shape.show(form, document, lines)


def _read_lines(option: str, file: str, host: Host) -> dict[int, str]:
    """Map the number of each line with a URL to that URL."""
    if "://" in file:
        raise ConfigError(f"{option}: takes a file, because a command line shows a URL to all users; write it into a file, or use -")
    text = sys.stdin.read() if file == "-" else host.read(Path(file))
    if text is None:
        raise ConfigError(f"{option} {file}: no such file; it should have one URL a line")
    lines = {number: line for number, line in enumerate(map(str.strip, text.splitlines()), 1) if line and not line.startswith("#")}
    note(*lines.values())
    if not 0 < len(lines) <= MOST_URLS:
        raise ConfigError(f"{option} {file}: has {len(lines)} URLs; write from 1 to {MOST_URLS}, one a line. --off removes them all")
    return lines


def read_urls(option: str, file: str, host: Host) -> tuple[str, ...]:
    """Return the Apprise URLs in a file. ConfigError for a wrong one."""
    lines = _read_lines(option, file, host)
    for number, error in of_each(lambda number: check_url(lines[number], host), lines).items():
        if error:
            raise ConfigError(f"{option} {file}: line {number} ({name_url(lines[number])}): {error}")
    return tuple(dict.fromkeys(lines.values()))


def _read_ping(file: str, host: Host) -> str:
    url, *more = _read_lines("--ping", file, host).values()
    try:
        parts = urlsplit(url)
        is_fit = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0 and parts.username is None
    except ValueError:
        is_fit = False
    if more or not is_fit or len(url.split()) > 1:
        raise ConfigError(f"--ping {file}: should have one URL, such as https://HOST/PATH, without a user and a password")
    return url


def _store_settings(settings: Settings, before: Settings, cluster: Cluster, host: Host) -> None:
    """No object is ever deleted: a node that is down would bring its copy back."""
    if not cluster.has_majority():
        raise UnsafePlan(
            f"{cluster.local} sees only {len(cluster.alive())} of {len(cluster.nodes)} nodes; run this on a node of the majority"
        )
    if settings.urls and not before.urls:
        # The new readers have been told nothing. And the first message need not wait for the object's creation.
        serial = parse_ledger(Sec(LEDGER, host).read_plain(KEY)).serial
        _store_text(LEDGER, format_ledger(Ledger(serial + 1)), host)
    _store_text(SETTINGS, format_settings(settings), host)


def _store_text(path: str, text: str, host: Host) -> None:
    sec = Sec(path, host)
    sec.put(KEY, text)
    if not host.wait(lambda: sec.read_plain(KEY) == text, STORE_SECONDS, 0.2):
        raise ApplyError(f"{path}: the agent does not return what was stored; repeat this command")


def _describe_settings(settings: Settings, ledger: Ledger) -> dict[str, Any]:
    return {
        "to": [{"url": name_url(url), "unsent": len(ledger.unsent.get(mark, ()))} for mark, url in settings.mark_urls().items()],
        "ping": name_url(settings.ping) if settings.ping else None,
    }


def _list_lines(document: Mapping[str, Any], is_shown_only: bool) -> list[str]:
    would = "would " if is_shown_only else ""
    lines = []
    for target in document["to"]:
        unsent = f"; events that it has not taken yet: {target['unsent']}. `osvc-ha alerts --test` shows why" if target["unsent"] else ""
        lines.append(f"messages {would}go to {target['url']}{unsent}")
    lines = lines or [f"messages {would}go to nobody; `osvc-ha alerts --to FILE` names Apprise URLs"]
    return [*lines, f"pings {would}go to {document['ping'] or 'nobody; `osvc-ha alerts --ping FILE` names a URL'}"]


def _send_tests(settings: Settings, cluster: Cluster, host: Host) -> list[dict[str, str | None]]:
    body = f"This is a test from {cluster.local}. Messages about lost nodes, failed services and backups arrive this way."
    message = Message(f"{defuse_text(cluster.name)}: test", body, "info")
    errors = of_each(lambda url: send_message(url, message, host), settings.urls)
    results = [(name_url(url), error) for url, error in errors.items()]
    if settings.ping:
        results.append((name_url(settings.ping), send_ping(settings.ping, host)))
    return [{"url": url, "error": error or None} for url, error in results]
