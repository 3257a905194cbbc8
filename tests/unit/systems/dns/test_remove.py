"""osvc-ha dns remove: the records of a service that was purged."""

from __future__ import annotations

import json

import pytest
from click.testing import CliRunner

from osvc_ha.cli.tree import group
from tests.support.dns.cloudflare_lab import CLUSTER, MARK

HEAD = {"format": "osvc-ha-snapshot", "version": 1, "cluster": {"id": CLUSTER, "name": "lab"}, "local": "n1"}
FORKING = {"start": "/usr/share/osvc-ha/bin/osvc-ha resource dns start"}


@pytest.fixture
def remove(lab, tmp_path):
    """Run it against the zone, with a snapshot of these services."""
    lab.have("n1", "203.0.113.1", comment=MARK)
    lab.have("old.n1", "203.0.113.1", comment=MARK)
    lab.have("mail", "203.0.113.9")

    def run(*words, objects=None, **keywords):
        file = tmp_path / "snapshot.json"
        nodes = {"n1": {"alive": True, "labels": {}}}
        file.write_text(json.dumps({**HEAD, "nodes": nodes, "objects": objects or {}}))
        given = {
            "domain": "example.com",
            "api_url": lab.double.url,
            "token_file": lab.token_file,
            "runtime_dir": tmp_path / "run",
            **keywords,
        }
        sets = [word for name, value in given.items() for word in ("--set", f"{name}={value}")]
        return CliRunner().invoke(group, ["dns", "remove", "--snapshot", str(file), *sets, *words])

    return run


def names(lab):
    """What is left in the zone."""
    return sorted(record["name"] for record in lab.zone.records.values())


def test_it_lists_first_and_removes_when_told(remove, lab):
    """Ours alone: what a person made stays."""
    done = remove()
    assert "would remove n1.example.com A 203.0.113.1" in done.output
    assert done.output.endswith("2 records of this cluster; remove them with --yes\n")
    assert len(names(lab)) == 3
    assert remove("--yes").exit_code == 0
    assert names(lab) == ["mail.example.com"]


def test_only_below_the_domain(remove, lab):
    """Another service may have the rest of the zone."""
    assert remove("--yes", domain="n1.example.com", zone="example.com").exit_code == 0
    assert names(lab) == ["mail.example.com"]


def test_not_while_a_writer_is_up(remove, lab):
    """It would write them again."""
    writer = {"prod/svc/dns": {"scope": ["n1"], "instances": {"n1": {"avail": "up"}}, "config": {"app#1dns": FORKING}}}
    done = remove("--yes", objects=writer)
    assert type(done.exception).__name__ == "UnsafePlan"
    assert "prod/svc/dns is up and would write the records again; purge it first: om prod/svc/dns purge" in str(done.exception)
    assert len(names(lab)) == 3
