"""One statement to PostgreSQL or PgBouncer over TCP, by psql: a program can be ended at a deadline, whatever the server does."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from osvc_ha.host import Completed, Host
from osvc_ha.machine import distance
from osvc_ha.machine.accounts import plain_environment
from osvc_ha.machine.postgres_programs import skip_wrapper
from osvc_ha.machine.tls import readable
from osvc_ha.planner.errors import ApplyError

SECONDS = 3.0
# The connection, TLS, the login, and two statements.
ROUND_TRIPS = 9
# What a container with psql has to be given, and the seconds that its start may take.
VARIABLES = ("PGHOST", "PGPORT", "PGDATABASE", "PGAPPNAME", "PGUSER", "PGPASSWORD", "PGSSLMODE", "PGSSLROOTCERT")
CONTAINER_SECONDS = 20.0


@dataclass(frozen=True)
class Login:
    """Holds a login to PostgreSQL. psql: the program. ca: a file; with it, the server has to show a certificate for its address.

    inside: the words in front of a psql that is in an image. delay: the seconds that those may take.
    """

    psql: str
    role: str
    password: str = field(repr=False)
    database: str = "postgres"
    ca: str = ""
    inside: tuple[str, ...] = ()
    delay: float = 0.0

    def ask(self, address: str, port: int, statement: str, host: Host, seconds: float = SECONDS) -> str:
        """Return the rows, with | between the columns. ApplyError with the server's words."""
        done = self.run(address, port, ("-v", "ON_ERROR_STOP=1"), statement, host, seconds)
        if done.code:
            raise ApplyError(done.words.splitlines()[0].removeprefix("psql: error: "))
        return done.out.strip()

    def run(self, address: str, port: int, options: Sequence[str], text: str, host: Host, seconds: float) -> Completed:
        """Run psql with these options and this input."""
        where = {"PGHOST": address, "PGPORT": str(port), "PGDATABASE": self.database, "PGAPPNAME": "osvc_ha"}
        variables = {**plain_environment(""), **where, "PGUSER": self.role, "PGPASSWORD": self.password}
        with readable(self.ca) as ca:
            variables.update({"PGSSLMODE": "verify-full", "PGSSLROOTCERT": ca} if ca else {})
            argv = [*self.inside, self.psql if self.inside else skip_wrapper(self.psql), "-XqAtw", *options]
            return host.run(argv, self.delay + distance.allow(seconds, ROUND_TRIPS, address), text, variables)
