"""What is remembered about a zone: its id, its lowest TTL, the maximum batch size, and which records were ours.

It is stored in the runtime directory, so that a check by a new process costs one call. Losing it only costs calls.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Any

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.records import Format
from osvc_ha.systems.dns.config import Config

from .cloudflare_calls import Calls

ENTERPRISE = "enterprise"
LOWEST_TTL_ENTERPRISE = 30
LOWEST_TTL = 60
# Cloudflare serves an active zone. The others take records, and are served once the domain's name servers are Cloudflare's.
ACTIVE = "active"
WAITING = ("pending", "initializing")
# Seconds after which the zone is looked up again: the domain may have moved to another account.
ASKED_AGAIN = 3600.0


@dataclass(frozen=True)
class Zone:
    """One zone. batch_limit: the maximum number of changes in a batch, 0 if unknown. ours: ids of records, sorted.

    balanced: the zone has or had load balancers of ours, so they have to be read even when none is wanted.
    status: Cloudflare's state of the zone. asked: when it was read, in seconds since the epoch.
    """

    name: str
    api_url: str
    ident: str
    account: str = ""
    lowest_ttl: int = LOWEST_TTL
    batch_limit: int = 0
    ours: tuple[str, ...] = ()
    balanced: bool = False
    status: str = ACTIVE
    asked: float = 0.0


ZONE_FORMAT = Format(Zone, 1, in_status=True)


class ZoneMemory:
    """The zone, remembered between calls."""

    def __init__(self, config: Config, calls: Calls, host: Host) -> None:
        self.config = config
        self.calls = calls
        self.host = host
        self.path = config.runtime_dir / "cloudflare-zone.json"
        self._zone: Zone | None = self._kept()

    def zone(self) -> Zone:
        """Return the zone, looked up by name if it is not known. ObserveError when the token sees no zone of this name."""
        known = self._zone
        if known is None:
            known = self._found()
            self._keep(known)
        elif self.host.now() - known.asked > ASKED_AGAIN:
            # What was learnt about records and batches is only valid for the same zone.
            now = self._found()
            same = now.ident == known.ident
            known = replace(known, status=now.status, lowest_ttl=now.lowest_ttl, asked=now.asked) if same else now
            self._keep(known)
        return known

    @property
    def note(self) -> str:
        """A warning about the zone, or ""."""
        zone = self.zone()
        if zone.status == ACTIVE:
            return ""
        return f"zone {zone.name} is {zone.status} at Cloudflare; its records are served once the domain uses Cloudflare's name servers"

    def forget(self) -> None:
        """Look the zone up again at the next ``zone()``: it may be gone."""
        self._zone = None

    def learn_batch_limit(self, most: int) -> None:
        """Remember the maximum size of a batch."""
        self._keep(replace(self.zone(), batch_limit=most))

    def learn_balanced(self) -> None:
        """Remember that there are load balancers to read."""
        self._keep(replace(self.zone(), balanced=True))

    def learn_ours(self, idents: Iterable[str]) -> None:
        """Remember which records have our mark."""
        self._keep(replace(self.zone(), ours=tuple(sorted(idents))))

    def _found(self) -> Zone:
        name = self.config.zone
        rows = self._named(name)
        for status in (ACTIVE, *WAITING):
            for row in (row for row in rows if (row.get("status") or ACTIVE) == status):
                plan = (row.get("plan") or {}).get("legacy_id") or ""
                lowest = LOWEST_TTL_ENTERPRISE if plan == ENTERPRISE else LOWEST_TTL
                account = (row.get("account") or {}).get("id") or ""
                return Zone(name, self.config.api_url, row["id"], account, lowest, status=status, asked=self.host.now())
        if rows:
            raise ObserveError(
                f"zone {name} is {rows[0]['status']} at Cloudflare, so its records are not served; use a token of the account that has the "
                "domain now, or reactivate the zone"
            )
        # The nearest parent first: for a.ha.example.com, ha.example.com before example.com.
        labels = name.split(".")
        parent = next((parent for parent in (".".join(labels[at:]) for at in range(1, len(labels) - 1)) if self._named(parent)), "")
        if parent:
            raise ObserveError(f"zone {name}: Cloudflare has no zone of this name, but it has its parent {parent}; set zone={parent}")
        raise ObserveError(
            f"zone {name}: this token sees no such zone at Cloudflare; the zone was deleted, the keyword zone (or domain) is misspelt, "
            "or the token's permission Zone:Read does not include it"
        )

    def _named(self, name: str) -> list[Any]:
        def ask(client: Any) -> Any:
            return client.zones.with_streaming_response.list(name=name)

        return [row for row in self.calls.get(f"looking for the zone {name}", "Zone:Read", ask)["result"] if row["name"] == name]

    def _kept(self) -> Zone | None:
        try:
            zone = ZONE_FORMAT.load(self.host.read(self.path) or "", self.path)
        except ObserveError:
            return None
        return zone if (zone.name, zone.api_url) == (self.config.zone, self.config.api_url) else None

    def _keep(self, zone: Zone) -> None:
        if zone == self._zone:
            return
        self._zone = zone
        # Reading works also when nothing can be stored.
        with contextlib.suppress(ApplyError):
            self.host.replace(self.path, ZONE_FORMAT.dump(zone) + "\n")
