"""The former spellings ``osvc-ha SYSTEM VERB``. They do this node's part only, and no help lists them."""

from __future__ import annotations

import copy
from typing import Any, Optional

import click

from osvc_ha.cli import verbs
from osvc_ha.plugins.operations import Action, operations_of
from osvc_ha.plugins.terminal import options, shape
from osvc_ha.plugins.terminal.backups import make_backup_command

# System -> its former commands, beside `backup` and `restore`.
FORMER = {
    "redis": ("rotate-password",),
    "mongo": ("rotate-password", "finish-upgrade"),
    "patroni": ("rotate-password", "upgrade"),
    "etcd": (),
}


def add_former(group: click.Group, system: str) -> None:
    """Add those that the system had, and that its group does not have itself."""
    offered = operations_of(system)
    for name in {"backup", "restore", *FORMER[system]} - set(group.commands) if system in FORMER else ():
        if name == "backup":
            command = make_backup_command(system)
        elif name == "rotate-password":
            command = copy.copy(verbs.rotate_password)
        else:
            command = _on_this_node(system, offered.restore if name == "restore" else offered.upgrade)
        command.hidden = True
        group.add_command(command, name)


def _on_this_node(system: str, action: Optional[Action]) -> click.Command:
    assert action

    @click.command(help=action.here.__doc__)
    @shape.confirmed
    @options.of_system(system)
    def command(asked: options.Asked, yes: bool, **given: Any) -> None:
        verbs.show(asked.form, action.here(asked.config, asked.cluster, asked.host, yes, **given), yes)

    command.params += action.parameters
    return command
