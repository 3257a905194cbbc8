"""The Mover of PostgreSQL. The container's own pg_dump writes SQL, which also an older server may take. The binding's login runs it.

Nothing from the container reaches a psql on the node, which would obey its commands. Only ``extensions`` gives any of it to the superuser.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from osvc_ha.machine import scratch
from osvc_ha.project.apply.copying import Copied, Copying, find_differences, note_users, other_databases, refuse

from . import extensions, settings, survey
from .loading import load_dump
from .servers import ask_old, connect, connect_as_admin, save_dump
from .survey import Survey


def has_data(copying: Copying) -> bool:
    """Does the database exist?"""
    with connect_as_admin(copying, "postgres") as admin:
        return bool(admin.execute("SELECT 1 FROM pg_database WHERE datname = %s", [copying.access.database]).fetchone())


def copy(copying: Copying, user: str, password: str) -> Copied:
    """Copy and compare the database. It goes on after an error, so that one run finds all of them."""
    log_in = partial(connect, copying, user, password, copying.access.database)
    with scratch.folder(copying.host) as folder:
        earlier = survey.read_old(copying) if copying.trial else None
        save_dump(copying, folder / "dump")
        old = survey.read_old(copying)
        # A trial comes before each real run, which need not repeat this while the application is stopped.
        obstacles = list(_find_obstacles(copying, old)) if copying.trial else []
        obstacles += extensions.create(copying, old.extensions)
        with log_in() as session:
            obstacles += settings.carry_over(session, old)
        with log_in() as session, (folder / "dump").open("rb") as dump:
            obstacles += load_dump(session, dump)
    refuse(obstacles)
    with log_in() as session:
        if old.extensions:
            extensions.advance_sequences(session)
        new = survey.read_new(session, old)
    refuse(f"{difference}; {copying.keep}" for difference in _compare(earlier or old, old, new))
    refuse(f"{difference}; stop whatever else writes to it" for difference in find_differences(old.counters, new.counters))
    amount = f"{len(new.rows)} tables with {sum(new.rows.values())} rows"
    return Copied(amount, [*_note_changes(old, new), *settings.note_changes(old, new), *note_users(old.users)])


def _find_obstacles(copying: Copying, old: Survey) -> Iterator[str]:
    yield from other_databases((name for name in old.databases if ask_old(copying, survey.ANY_TABLE, name)), copying)
    yield from extensions.find_lacking(copying, old.extensions)
    for name in old.user_functions if old.user_schema else ():
        yield f'the function {name} has "$user" in its search_path, and the user changes; write {old.user_schema} there'


def _compare(earlier: Survey, old: Survey, new: Survey) -> Iterator[str]:
    """Yield the differences. An object that the application has made or changed during the dump does not count."""
    lasting = {name: found["form"] for name, found in old.objects.items() if earlier.objects.get(name) == found}
    yield from find_differences(lasting, {name: found["form"] for name, found in new.objects.items()})
    yield from settings.find_lost(old, new)


def _note_changes(old: Survey, new: Survey) -> Iterator[str]:
    if old.collation != new.collation:
        yield f"text was sorted by {old.collation}, and is then sorted by {new.collation}"
    if old.user_schema:
        yield f'the search_path then names the schema {old.user_schema}, because "$user" no longer leads there'
    versions = {extension["name"]: extension["version"] for extension in new.extensions}
    for name, version in ((extension["name"], extension["version"]) for extension in old.extensions):
        if version != versions.get(name):
            yield f"the extension {name} had the version {version}, and then has {versions.get(name)}"
