"""No output has a secret that the process has read, and a common password damages no output."""

from __future__ import annotations

import base64
import json
import logging
import os
import shlex
import socket
import subprocess
import sys
from urllib.parse import quote, quote_plus

import pytest

from osvc_ha.host import Completed
from osvc_ha.machine.output import clean, filter_log, note, note_names
from osvc_ha.machine.secret_files import login_in, read_secret
from osvc_ha.node.follower import log_lines
from osvc_ha.node.follower.report import Teller
from osvc_ha.planner.reconcile import Health
from osvc_ha.planner.secrecy import HIDDEN, embedded
from osvc_ha.planner.types import Status
from osvc_ha.plugins.terminal.listing import Table

SECRET = "Zq7 'x\"\\/%é+4711"
FORMS = [str, repr, json.dumps, quote, quote_plus, shlex.quote, lambda text: repr(text.encode()), lambda text: text.encode().hex()]
PROGRAM = """
import logging, sys, click
from pathlib import Path
from osvc_ha import cli
from osvc_ha.host import Host
from osvc_ha.machine.secret_files import read_password

def command(*_, **__):
    secret = read_password(sys.argv[1], Host())
    print(secret)
    click.echo(secret.encode())
    click.echo(secret, err=True)
    logging.getLogger("library").warning("%r", secret)
    raise RuntimeError(f"Illegal header value {secret.encode()}")

from osvc_ha.cli import tree
tree.group = command
cli.main()
"""


@pytest.mark.parametrize("form", FORMS)
def test_a_secret_is_removed_in_every_form(form):
    """As a library quotes it, and inside JSON, which stays valid."""
    note(SECRET)
    told = f"refused {form(SECRET)} here"
    for text in (clean(told), json.loads(clean(json.dumps({"message": told})))["message"]):
        assert text.replace("'", "").replace('"', "").replace("b<", "<") == f"refused {HIDDEN} here"


@pytest.mark.parametrize("user", ["a", "ab", "abc"])
def test_a_login_of_http_is_removed(user):
    """Whatever the length of the user's name."""
    note("0123456789abcdefghij")
    assert HIDDEN in clean(base64.b64encode(f"{user}:0123456789abcdefghij".encode()).decode())


@pytest.mark.parametrize("password", ["redis", "old", "1", "postgres", "password", "true", '"', "127.0.0.1", "cache01", "prod"])
def test_a_common_password_changes_no_ordinary_output(password):
    """Gaps would show what it is."""
    note(password)
    note_names(["prod/svc/cache01"])
    line = "redis: the old password of postgres at 127.0.0.1:1 ends; see `osvc-ha password prod/svc/cache01`"
    for text in (line, "old\n", json.dumps({"redis": [1, True, line], password: password[:0]})):
        assert clean(text) == text


@pytest.mark.parametrize(
    "text",
    [
        *("redis://:%s@n1", "password=%s x", "{'password': '%s'}", "AUTH default %s", "PASSWORD '%s'", ">>> 'sentinel auth-pass g %s'"),
        "unknown command 'AUTH', with args beginning with: '%s'",
    ],
)
def test_a_common_password_is_removed_from_a_quoted_login(text):
    """There it can be nothing else."""
    note("old")
    assert clean(text % "old") == text % HIDDEN


def test_json_keeps_its_numbers_and_keys():
    """Also when they equal a password."""
    note("123456789012", "sha256")
    assert json.loads(clean('{"sha256": 123456789012, "a": "123456789012"}')) == {"sha256": 123456789012, "a": HIDDEN}


@pytest.mark.parametrize("coding", ["utf-8", "ascii"])
def test_the_streams_and_a_traceback_are_filtered(tmp_path, coding):
    """No command has to think of it."""
    (tmp_path / "p").write_text("Pw4711-x")
    env = {**os.environ, "PYTHONIOENCODING": coding}
    done = subprocess.run([sys.executable, "-c", PROGRAM, tmp_path / "p"], capture_output=True, text=True, env=env, timeout=60)
    assert (done.stdout, done.stderr.count(HIDDEN)) == (f"{HIDDEN}\n" * 2, 3)
    assert "Traceback" in done.stderr and "4711" not in done.stderr


def test_the_journal_and_other_handlers_get_no_secret(tmp_path, monkeypatch, caplog):
    """Neither in a message nor in a traceback."""
    monkeypatch.setattr(log_lines, "JOURNAL", str(tmp_path / "j"))
    logger = logging.getLogger("agent")
    monkeypatch.setattr(logger, "handlers", [log_lines._Journal(log_lines.Fields(""))])
    filter_log()
    note(SECRET)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as journal:
        journal.bind(log_lines.JOURNAL)
        logger.warning("refused %r", SECRET, exc_info=ValueError(SECRET))
        sent = journal.recv(9999).decode()
    assert HIDDEN in sent and "ValueError" in caplog.text and "4711" not in sent + caplog.text.replace(str(tmp_path), "")


def test_the_followers_file_has_no_secret(tmp_path, host):
    """The process that shows the file does not know the secret."""
    note(SECRET)
    with Teller(tmp_path, "", host) as teller:
        teller.tell(SECRET, {"dns": Health(Status.WARN, (SECRET,), (("fact", SECRET),))}, None)
    assert (tmp_path / "watch.json").read_text().count(HIDDEN) == 3


def test_cutting_and_wrapping_leave_no_part_of_a_secret():
    """The filter would not know the part."""
    note(SECRET)
    table = Table(("a", "b"))
    table.add_row("x", f"{'word ' * 7}{SECRET}")
    assert "4711" not in Completed(1, "", SECRET + "." * 1995).words + "".join(table.lines(46))


@pytest.mark.parametrize(
    "text",
    [
        "Secret4711abcdefgh\n# made in January\n",
        'key "example-key1" {\n algorithm hmac-sha256;\n secret "Secret4711abcdefgh";\n};',
        "AWS_REGION=example-key1\nexport CF_DNS_API_TOKEN='Secret4711abcdefgh'\n",
        "[client.admin]\n\tkey = Secret4711abcdefgh\n",
        "-----BEGIN PRIVATE KEY-----\nSecret4711abcdefgh\n-----END PRIVATE KEY-----\n",
    ],
)
def test_reading_a_file_of_keys_notes_its_secrets(tmp_path, host, text):
    """Names and algorithms in it stay readable."""
    host.replace(tmp_path / "k", text, 0o600)
    read_secret("key_file", tmp_path / "k", host, "")
    assert clean("example-key1 hmac-sha256 Secret4711abcdefgh") == f"example-key1 hmac-sha256 {HIDDEN}"


def test_the_password_of_a_login_is_noted_by_itself():
    """A server quotes it without the user."""
    login_in("checker:Pw4711\n")
    assert clean("checker Pw4711") == f"checker {HIDDEN}"


@pytest.mark.parametrize(
    "text", ["curl -u me:%s x", "lftp ftp://me:%s@x", "sshpass -p %s scp", "A_KEY=%s b", "c --password '%s'", 'shared-secret    "%s";']
)
def test_a_secret_in_a_command_is_found(text):
    """A path of a key is none."""
    assert list(embedded(f"{text % 'Pw4711'} sslkey=/etc/key --no-password -h")) == ["Pw4711"]
