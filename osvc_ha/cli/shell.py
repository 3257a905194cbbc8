"""osvc-ha man and completion: what the shell gets from the tree of commands."""

from __future__ import annotations

from collections.abc import Iterator

import click
from click.shell_completion import get_completion_class

from osvc_ha import __version__
from osvc_ha.planner.errors import ConfigError

# osvc-ha man: the help of every command as a manual page, in man(7)'s macros.

PROGRAM = "osvc-ha"


@click.command()
def man() -> None:
    """Print the manual page, which is generated from the help of every command.

    \b
    osvc-ha man | man -l -
    osvc-ha man > /usr/local/share/man/man1/osvc-ha.1
    """
    group = click.get_current_context().find_root().command
    assert isinstance(group, click.Group)
    lines = [f'.TH OSVC-HA 1 "" "osvc-ha {__version__}"', ".SH NAME", f"{PROGRAM} \\- {_text(group.help or '')}"]
    lines += [".SH SYNOPSIS", f".B {_text(PROGRAM)}", "COMMAND [OPTIONS]", ".SH COMMANDS"]
    for names, command in _commands((PROGRAM,), group, click.Context(group)):
        lines += _section(names, command)
    lines += [".SH EXAMPLES AND EXIT CODES", *_paragraphs(group.epilog or "")]
    click.echo("\n".join(lines))


def _commands(names: tuple[str, ...], group: click.Group, context: click.Context) -> Iterator[tuple[tuple[str, ...], click.Command]]:
    """Yield every command, including those in groups."""
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        if isinstance(command, click.Group):
            yield from _commands((*names, name), command, context)
        elif command is not None and not command.hidden:
            yield (*names, name), command


def _section(names: tuple[str, ...], command: click.Command) -> Iterator[str]:
    context = click.Context(command, info_name=" ".join(names))
    yield f".SS {_text(' '.join((*names, *command.collect_usage_pieces(context))))}"
    yield from _paragraphs(command.help or "")
    for option in command.get_params(context):
        record = option.get_help_record(context)
        if record is not None:
            yield from (".TP", f".B {_text(record[0])}", _text(record[1]))


def _paragraphs(text: str) -> Iterator[str]:
    """Convert click's markup: an empty line ends a paragraph, and \\b keeps the line breaks of one."""
    for part in text.replace("\f", "").split("\n\n"):
        lines = [line for line in part.splitlines() if line.strip()]
        if lines and lines[0].strip() == "\b":
            yield from (".PP", ".nf", *(_text(line) for line in lines[1:]), ".fi")
        elif lines:
            yield from (".PP", _text(" ".join(line.strip() for line in lines)))


def _text(words: str) -> str:
    """Escape the text, so that it contains no macros, escapes or typographic dashes."""
    safe = words.replace("\\", "\\e").replace("-", "\\-")
    return f"\\&{safe}" if safe.startswith((".", "'")) else safe


# osvc-ha completion: the shell's completion script.


@click.command()
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
def completion(shell: str) -> None:
    """Print the completion script for SHELL.

    \b
    osvc-ha completion bash > /etc/bash_completion.d/osvc-ha
    osvc-ha completion zsh > /usr/local/share/zsh/site-functions/_osvc-ha
    """
    group = click.get_current_context().find_root().command
    made = get_completion_class(shell)
    if made is None:
        raise ConfigError(f"{shell}: the installed click has no completion for this shell; upgrade click")
    click.echo(made(group, {}, PROGRAM, f"_{PROGRAM.replace('-', '_').upper()}_COMPLETE").source())
