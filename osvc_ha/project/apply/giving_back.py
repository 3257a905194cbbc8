"""What a node does to give Compose its containers or its data. Each function may be repeated after an interruption."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from osvc_ha.agents.orders import Orders
from osvc_ha.host import Host
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.engine.values import RestartPolicy
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.peers import answerable
from osvc_ha.project.ledger import files
from osvc_ha.project.plan.head import OldContainer, Placing

from . import old_directory
from .host_names import install_host_names_file
from .returning import Returning


@answerable
def restart_compose(host: Host, containers: Sequence[OldContainer]) -> None:
    """Let the containers of Compose be as an import has found them. The stores come first in the list."""
    docker = Docker(host, LONGEST)
    existing = [old for old in containers if docker.find_container(old.id)]
    for old in existing:
        docker.set_restart_policy(old.id, RestartPolicy(old.policy, old.retries))
    docker.start_containers(*(old.id for old in existing if old.is_running))


@answerable
def hand_back(host: Host, project: str, name: str, placings: Sequence[Placing]) -> list[str]:
    """Put the data where the Compose files of a revision expect it, start the project, and return what its user has to know.

    The last placing is the folder that has held the others. It goes when the project runs.
    """
    record = files.read_revision(project, name, host).record
    assert record
    *data, root = placings
    work = Returning(record, Orders(LONGEST, lambda line: None, host))
    old_directory.unlock_directory(record, host)
    work.write_files(replace=True)
    remark = install_host_names_file(record, host)
    work.place_data({one.place: Path(one.staged) for one in data if os.path.lexists(one.staged)})
    work.run_compose("up", "--detach")
    host.remove_tree(Path(root.staged))
    return [*([remark] if remark else []), *(f"{root.node} keeps {path}" for path in work.kept)]
