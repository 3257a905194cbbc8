"""Programs are run as the account that owns the data: PostgreSQL refuses to be root."""

from __future__ import annotations

import pwd
from collections.abc import Mapping
from typing import Dict, Tuple

from osvc_ha.machine.accounts import plain_environment, run_as
from osvc_ha.systems.postgres.config import Config


def uid(config: Config) -> int:
    """Of the account; -1 when there is none."""
    try:
        return pwd.getpwnam(config.user).pw_uid
    except KeyError:
        return -1


def as_owner(config: Config) -> Tuple[str, ...]:
    """What goes in front of a command."""
    return run_as(config.user)


def environment(config: Config, more: Mapping[str, str] = {}) -> Dict[str, str]:  # noqa: B006
    """Nothing of ours: an agent's variables would reach every extension, and PG* ones would change what is asked."""
    return {**plain_environment(config.user), **more}


def server_environment(config: Config) -> Dict[str, str]:
    """And what a postmaster gives its children: the kernel may end a backend that takes all memory, whatever the postmaster's own score is.

    PostgreSQL's manual has the two variables under Linux Memory Overcommit.
    """
    return environment(config, {"PG_OOM_ADJUST_FILE": "/proc/self/oom_score_adj", "PG_OOM_ADJUST_VALUE": "0"})
