"""How ``osvc-ha conformance`` tries PgBouncer: alone, without a database behind it."""

from __future__ import annotations

from osvc_ha.lab.conformance.bodies import Processes
from osvc_ha.lab.conformance.held import unready
from osvc_ha.lab.conformance.subject import Keywords, Place, Subject, with_password
from osvc_ha.lab.postgres_programs import find_programs, server_account, why_no_postgres
from osvc_ha.systems.pgbouncer.config import INI, USERS


def _make_keywords(place: Place) -> Keywords:
    return {
        **dict(zip(("port", "server_port"), map(str, place.ports))),
        "directory": str(place.home / "pooler"),
        "password_file": str(place.password_file),
        "user": server_account(),
        "psql": str(find_programs() / "psql"),
    }


PGBOUNCER = Subject(
    system="pgbouncer",
    about="a PgBouncer without a database",
    wants="pgbouncer, psql; as root, the account `postgres`",
    keywords=_make_keywords,
    programs=("pgbouncer",),
    wrong=("pool_mode", "fast"),
    owned=(f"pooler/{INI}", f"pooler/{USERS}"),
    body=Processes(),
    restless=("*.log",),
    lacking=why_no_postgres,
    prepare=with_password,
    unready=unready("pgbouncer", "pgbouncer", ready_timeout="2"),
)
SUBJECTS = {"pgbouncer": PGBOUNCER}
