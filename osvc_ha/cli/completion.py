"""osvc-ha completion: the shell's completion script."""

from __future__ import annotations

import click
from click.shell_completion import get_completion_class

from osvc_ha.planner.errors import ConfigError

PROGRAM = "osvc-ha"


@click.command()
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
def command(shell: str) -> None:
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
