"""When a certificate expires, and what the status and the metrics say about it. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from .measures import Measure

# ACME clients renew when a third of the lifetime is left. So a warning means that renewals have failed for a while.
WARNING_SECONDS = 21 * 86400
WARNING_SHARE = 0.25
# RFC 5280 gives this year to a certificate that does not expire.
NEVER = "9999"
REPLACE = "put a new one into that file"


class Certificate(NamedTuple):
    """Describes a certificate in use. begins, ends: seconds since the epoch. date: the end, for people.

    name: its common name, or its first host name. subject, issuer: in DER. source: the file or the server that has it.
    owner: its service, in a list for several services. hosts: all of its host names.
    """

    name: str
    begins: float
    ends: float
    date: str
    subject: bytes
    issuer: bytes
    source: str = ""
    remedy: str = REPLACE
    owner: str = ""
    hosts: tuple[str, ...] = ()

    @property
    def warns_from(self) -> float:
        """The time of the first warning."""
        return self.ends - min(WARNING_SECONDS, WARNING_SHARE * (self.ends - self.begins))


def sort_by_end(certificates: Iterable[Certificate]) -> tuple[Certificate, ...]:
    """Return those that expire, the earliest first. A certificate with several sources keeps the first source."""
    distinct: dict[object, Certificate] = {}
    for certificate in certificates:
        if not certificate.date.startswith(NEVER):
            distinct.setdefault(certificate._replace(source="", remedy=""), certificate)
    return tuple(sorted(distinct.values(), key=lambda certificate: certificate.ends))


def warn_of_expiry(certificates: Iterable[Certificate], now: float) -> Iterator[str]:
    """Yield a sentence for each that expires soon. It has no countdown, because each new text makes the agent evaluate the service."""
    for certificate in certificates:
        if now >= certificate.warns_from:
            verb = "expired" if now > certificate.ends else "expires"
            owner = certificate.owner and f"{certificate.owner}: "
            yield f"{owner}the certificate {certificate.name} of {certificate.source} {verb} on {certificate.date}; {certificate.remedy}"


def measure_expiry(certificates: Iterable[Certificate]) -> Iterator[Measure]:
    """Yield the metrics. Prometheus refuses equal labels, so the earliest stands for all with one name and source."""
    earliest = {(certificate.source, certificate.name): certificate for certificate in reversed(sort_by_end(certificates))}
    for (source, name), certificate in earliest.items():
        labels = {"source": source, "name": name}
        yield Measure("certificate_expiry_timestamp_seconds", certificate.ends, labels)
        yield Measure("certificate_warning_timestamp_seconds", certificate.warns_from, labels)
