"""Which zone at Cloudflare is meant: the one that answers for the domain."""

from __future__ import annotations

import json

import pytest

from osvc_ha.planner.errors import ObserveError
from tests.support.dns.cloudflare_lab import a, create


def twin(lab, status):
    """A second zone of the same name, as after a domain has changed accounts; the first has that status."""
    lab.zone.status = status
    return lab.double.add_zone(lab.zone.name)


def anew(lab):
    """A provider that remembers nothing."""
    provider = lab.provider()
    provider.memory.forget()
    return provider


@pytest.mark.parametrize("status", ["moved", "pending", "deleted", "deactivated"])
def test_of_two_zones_with_one_name_the_active_one_is_written(lab, status):
    """Nobody asks the other."""
    active = twin(lab, status)
    anew(lab).write([create(a("n1", "203.0.113.1"))])
    assert [record["name"] for record in active.records.values()] == ["n1.example.com"]
    assert not lab.zone.records


def test_a_zone_that_moves_away_is_noticed(lab):
    """What is remembered of it holds for an hour, and in a file without its time not at all."""
    provider = lab.provider()
    provider.listing()
    active = twin(lab, "moved")
    file = provider.memory.path
    kept = json.loads(file.read_text())
    file.write_text(json.dumps({key: value for key, value in kept.items() if key not in ("status", "asked")}))
    lab.provider().write([create(a("n1", "203.0.113.1"))])
    assert len(active.records) == 1
    assert not lab.zone.records


def test_a_zone_that_only_waits_for_its_name_servers_is_written_and_said(lab):
    """It can be prepared; but a person has to know that nobody is served yet."""
    lab.zone.status = "pending"
    provider = anew(lab)
    provider.write([create(a("n1", "203.0.113.1"))])
    assert len(lab.zone.records) == 1
    [note] = lab.provider().listing().notes
    assert note.startswith("zone example.com is pending at Cloudflare; its records are served once")


def test_a_zone_that_has_moved_away_is_not_written(lab):
    """Its status is said, and what to do."""
    lab.zone.status = "moved"
    with pytest.raises(ObserveError, match="zone example.com is moved at Cloudflare, so its records are not served; use a token"):
        anew(lab).listing()


@pytest.mark.parametrize("domain", ["ha.example.com", "a.b.example.com"])
def test_a_domain_within_a_zone_names_the_keyword(lab, domain):
    """The provider's zone is a parent: the way out is one keyword."""
    words = f"zone {domain}: Cloudflare has no zone of this name, but it has its parent example.com; set zone=example.com"
    with pytest.raises(ObserveError, match=words):
        lab.provider(domain=domain, zone=domain).listing()
