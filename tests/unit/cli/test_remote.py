"""What --host and OSVC_HA_HOST keep on this machine, and what they refuse before any connection."""

import os
import subprocess
import sys

import click
import pytest

from osvc_ha import PROGRAM
from osvc_ha.cli import main, remote, remote_words, tree


@pytest.fixture(autouse=True)
def sent(monkeypatch):
    """The command lines that would have gone to a node."""
    lines = []
    monkeypatch.setattr(remote, "choose_node", lambda hosts, host: remote.Login(hosts[0], False, host))
    monkeypatch.setattr(remote, "_run_once", lambda node, words, command: lines.append([node.node, *words]) or 0)
    monkeypatch.setattr(remote.signal, "signal", lambda *_: None)
    return lines


def test_the_option_wins_over_the_variable(osvc_ha, monkeypatch, sent):
    """A command that only a later release knows goes there too."""
    for words in (["status"], ["--host", "b", "later"], ["--host=c,d", "--", "exec", "shop", "ls", "--help"]):
        monkeypatch.setenv("OSVC_HA_HOST", "a, b")
        assert osvc_ha(*words).code == 0
    assert sent == [["a", "status"], ["b", "later"], ["c", "exec", "shop", "ls", "--help"]]


@pytest.mark.parametrize("line", ["--help", "--version", "status --help", "exec --help", "completion bash", "demo --help", "--host a man"])
def test_help_stays_here(osvc_ha, monkeypatch, sent, line):
    """It needs no cluster."""
    monkeypatch.setenv("OSVC_HA_HOST", "a")
    done = osvc_ha(*line.split())
    assert (done.code, "osvc" in done.out, sent) == (0, True, [])


def test_the_variable_moves_no_call_of_a_program(osvc_ha, monkeypatch, sent):
    """By the handler's name, by the agent's variables, or by the path that agents and peers call. Children do not inherit it."""
    for name in (*tree.HANDLERS, "answer", "node", "resource", "drbd fence-peer", "drbd witness"):
        assert remote_words.split_hosts(name.split(), "a")[0] == []
    monkeypatch.setenv("OSVC_HA_HOST", "a")
    monkeypatch.setattr(sys, "argv", [PROGRAM, "labels"])
    with pytest.raises(SystemExit):
        main()
    assert "OSVC_HA_HOST" not in os.environ
    monkeypatch.setenv("OSVC_HA_HOST", "a")
    monkeypatch.setenv("OPENSVC_SVCPATH", "shop/svc/web")
    assert "no OpenSVC agent" in osvc_ha("labels").err
    assert sent == []


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("--host", "write it like root@n1"),
        ("--host= status", "write it like root@n1"),
        ("--host a,,b status", "write it like root@n1"),
        ("--host -v status", "write it like root@n1"),
        ("--host a --host b status", "--host is given once"),
        ("--host a,b install", "install: is about one node, and 2 are named"),
        ("--host a,b drbd invalidate r0", "drbd: is about one node"),
        ("--host a,b leave shop --here", "leave --here: is about one node"),
        ("--host a import data", "import data: takes over what one node has"),
        ("--host a import compose --deploy", "import compose: takes over what one node has"),
        ("--host a snapshot --out bug.json", "redirect the output"),
        ("--host a audit --html=a.html", "--html a.html: would be a file on the node"),
        ("--host a backup db --to here", "--to here: is a path on the node"),
        ("--host a restore shop --password-file missing", "--password-file missing: No such file or directory; name a file of this"),
        ("--host a restore db /etc/passwd", "/etc/passwd: is a file of this machine"),
    ],
)
def test_a_mistake_is_one_line_and_reaches_no_node(osvc_ha, sent, line, said):
    """An empty --host, as from an unset variable, does not mean this machine."""
    done = osvc_ha(*line.split())
    assert (done.code, said in done.err, done.err.count("\n"), sent) == (2, True, 1, []), done.err


def list_path_options(command, words):
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from list_path_options(command.get_command(context, name), [*words, name])
    for option in command.params:
        if isinstance(option, click.Option) and (isinstance(option.type, (click.Path, click.File)) or option.metavar in ("FILE", "DIR")):
            yield [*words, option.opts[0], "relative"]


def test_each_option_with_a_path_is_sent_or_refused():
    """A new one needs a row in remote_words.py, or it would silently name a file in root's home on some node."""

    def is_known(words):
        try:
            remote_words.refuse_unfit(words, ["a"])
        except remote_words.ConfigError:
            return True
        is_in_sent_directory = words[:2] == ["update", "--from"] or remote_words.is_import(words)
        return (
            bool(remote_words.list_sent_files(words)) or words[0] in (*remote_words.LOCAL, *remote_words.OF_SERVERS) or is_in_sent_directory
        )

    assert [words for words in list_path_options(tree.group, []) if not is_known(words)] == []


def test_a_plain_command_loads_no_project_and_no_system():
    """A laptop pays for each import with every command."""
    loaded = subprocess.check_output([sys.executable, "-c", "import sys, osvc_ha.cli.remote; print(*sys.modules)"], text=True).split()
    assert [name for name in loaded if name.startswith(("osvc_ha.project", "osvc_ha.agents", "osvc_ha.systems.", "yaml"))] == []
