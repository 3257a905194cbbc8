"""Gives the new database the settings that the application's sessions had. The login sets them, so it gets none of the superuser's."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Dict

from psycopg.sql import SQL, Identifier, Literal

from osvc_ha.project.apply.copying import describe_change

from .servers import Session, attempt
from .survey import MEANING, Survey, read_settings

# These describe the old machine, and some of them may have a password.
OF_THE_MACHINE = re.compile(
    r"listen_addresses|port|cluster_name|max_stack_depth|dynamic_shared_memory_type|password_encryption|application_name"
    r"|(unix_socket|ssl|log|syslog)\w*|\w+_(file|directory|command|conninfo)"
)
# FROM CURRENT takes a list such as the search_path as it is, where a literal would become one item.
SET = SQL("SELECT set_config({text}, {value}, true); ALTER DATABASE {database} SET {name} FROM CURRENT")


def carry_over(session: Session, old: Survey) -> Iterator[str]:
    """Set what differs, and yield an obstacle for each needed setting that is refused."""
    now = read_settings(session, old)
    database = Identifier(session.info.dbname)
    for name, value in _list_wanted(old).items():
        # The old server's choice must not weaken the replication.
        is_offered = old.settings[name]["context"] == "user" and name != "synchronous_commit"
        if value != now[name]["value"] and (is_offered or _is_needed(name, old)):
            refusal = attempt(session, SET.format(text=Literal(name), value=Literal(value), database=database, name=Identifier(name)))
            if refusal and _is_needed(name, old):
                yield f"the setting {name}: {refusal}; give the new store the same value, or reset it in the old one"


def find_lost(old: Survey, new: Survey) -> Iterator[str]:
    """Yield an obstacle for each needed setting that a new session does not have."""
    return (change for name, change in _describe_changes(old, new).items() if _is_needed(name, old))


def note_changes(old: Survey, new: Survey) -> Iterator[str]:
    """Yield a note for each setting that has not moved, and for a time zone that is not the store's."""
    if (zone := new.settings["timezone"])["own"]:
        yield f"the database keeps its time zone {zone['value']}, and the rest of the store has another"
    yield from _describe_changes(old, new).values()


def _is_needed(name: str, old: Survey) -> bool:
    """Does it change what statements mean, or was it set for this very database or user?"""
    return name in MEANING or bool(old.settings[name]["own"])


def _list_wanted(old: Survey) -> Dict[str, str]:
    values = {name: found["value"] for name, found in sorted(old.settings.items()) if found["value"] is not None}
    if old.user_schema:
        values["search_path"] = re.sub(r'"\$user"|\$user\b', lambda _: old.user_schema, values["search_path"])
    return {name: value for name, value in values.items() if not OF_THE_MACHINE.fullmatch(name)}


def _describe_changes(old: Survey, new: Survey) -> Dict[str, str]:
    changes = {}
    for name, before in _list_wanted(old).items():
        if before != (after := new.settings[name]["value"]):
            # An application's own setting may be a secret.
            changes[name] = f"the setting {name} does not move" if "." in name or after is None else describe_change(name, before, after)
    return changes
