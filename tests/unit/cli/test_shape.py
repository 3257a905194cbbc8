"""Every command spells the same things alike."""

import json
import re
import sys

import click
import pytest
from click.shell_completion import ShellComplete
from click.testing import CliRunner

from osvc_ha.cli.tree import group
from osvc_ha.plugins.terminal import shape
from osvc_ha.systems.drbd.commands.reaching import reaching

VERBS = ("switchover", "restart", "backup", "restore", "recover", "rotate-password", "upgrade", "drill", "timeline", "password")
HARMLESS = {"backup", "timeline", "password"}
# Other words for --dry-run, --yes, --within, --via and --format.
SYNONYMS = {
    "--check",
    "--preview",
    "--force",
    "-y",
    "--seconds",
    "--wait",
    "--patience",
    "--timeout",
    "--remote",
    "--ssh",
    "--json",
}
# Their output is a file for another program. The node process prints no result, and each follower's log has its own format.
# The output of `exec` and `run` is their command's.
NO_JSON = {"completion", "man", "node", "exec", "run"}


def shown(command=group, path=()):
    """Name and command of everything that --help lists."""
    if isinstance(command, click.Group):
        for name in command.list_commands(None):
            yield from shown(command.get_command(None, name), (*path, name))
    elif not command.hidden:
        yield " ".join(path), command


def faults(name, command):
    options = {word for option in command.params if isinstance(option, click.Option) and not option.hidden for word in option.opts}
    arguments = [argument.name for argument in command.params if isinstance(argument, click.Argument)]
    needed = set() if name in NO_JSON else {"--format"}
    needed |= {"--dry-run"} if "--yes" in options else set()
    if name in VERBS:
        needed |= {"--via"} if name in HARMLESS else {"--via", "--yes", "--within"}
        yield from () if arguments[:1] == ["service"] else ("its first argument is not SERVICE",)
    elif name.split()[-1] in VERBS:
        yield "a verb stands behind a system"
    yield from (f"lacks {option}" for option in sorted(needed - options))
    yield from (f"has {option}" for option in sorted(options & SYNONYMS))


def test_every_command_has_the_one_shape():
    """Who has learnt one command can guess the options of the next."""
    found = {name: list(faults(name, command)) for name, command in shown()}
    assert {name: wrong for name, wrong in found.items() if wrong} == {} and found.keys() >= {*VERBS, "status"}


def test_a_command_of_another_shape_is_found():
    """So the test above can fail."""
    command = click.Command("restore", params=[click.Option(["--yes"]), click.Option(["--seconds"])])
    assert list(faults("redis restore", command)) == ["a verb stands behind a system", "lacks --dry-run", "lacks --format", "has --seconds"]


def test_help_hides_handlers():
    """They still run."""
    pages = "".join(CliRunner().invoke(group, [*words, "--help"]).output for words in ([], ["drbd"]))
    assert [word for word in ("thaw", "fence-peer", "witness") if word in pages] == []
    assert "Maintain a service:" in pages


@pytest.mark.parametrize(("words", "done"), [("", False), ("--yes", True), ("--yes --dry-run", False)])
def test_a_dry_run_wins(words, done):
    """So it can be added to any command line."""
    command = click.command("change")(shape.confirmed(lambda yes: click.echo(yes)))
    assert CliRunner().invoke(command, words).output == f"{done}\n"


def test_sentences_become_json_with_their_exit_code(osvc_ha, snapshot, here):
    """HAProxy is down."""
    done = osvc_ha("resource", "haproxy", "status", "--service", "ingress", "--snapshot", snapshot(), *here, "--format", "json")
    assert done.code == json.loads(done.out)["exit_code"] == 1


def test_completion_offers_services_and_systems(snapshot):
    """Without an agent it offers no service, and no error."""
    file = snapshot()

    def offered(line, typed=""):
        return [item.value for item in ShellComplete(group, {}, "osvc-ha", "").get_completions(line.split(), typed)]

    assert offered(f"switchover --snapshot {file}") == sorted(json.loads(file.read_text())["objects"]) != []
    assert offered("plan", "p") == offered("status", "p") == ["patroni", "pgbouncer", "postgres"]


def test_drbd_takes_its_remote_shell_from_via():
    """A wrapper that only runs osvc-ha is refused."""
    command = click.command("ask")(reaching(lambda remote, program: click.echo(f"{remote}|{program}")))
    assert CliRunner().invoke(command, ["--via", "ssh -p 2 {node} /bin/osvc-ha"]).output == "ssh -p 2 {address}|/bin/osvc-ha\n"
    assert "needs a remote shell" in str(CliRunner().invoke(command, ["--via", "/{node}/osvc-ha"]).exception)


@pytest.mark.parametrize(
    ("is_terminal", "printed"), [(True, "starting: 1 of 2\rdone            \n"), (False, "done\n")], ids=["terminal", "log"]
)
def test_a_count_takes_one_line(capsys, monkeypatch, is_terminal, printed):
    """On a terminal the next line covers all of it."""
    monkeypatch.setattr(sys.stderr, "isatty", lambda: is_terminal)
    say = shape.progress()
    say("starting: 1 of 2\r")
    say("done")
    assert re.sub(r" +[\d.]+ s  ", "", capsys.readouterr().err) == printed
