"""What people read on a terminal of any width: no name is cut, and a command can be copied whole."""

from __future__ import annotations

import cProfile
import json
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from osvc_ha.agents.moments import moment
from osvc_ha.cli.page import ages_in
from osvc_ha.planner.measures import spoken
from osvc_ha.plugins.terminal.listing import Sheet, Table

if TYPE_CHECKING:
    from conftest import Command

EXAMPLE = Path(__file__).parents[3] / "docs" / "examples" / "cluster.json"
SAMPLES = Path(__file__).parent.parent / "cluster" / "samples"
LONG = ("database-node-1.frankfurt.example.com", "database-node-2.frankfurt.example.com", "database-node-3.frankfurt.example.com")
FIX = "om cluster set --kw cluster.quorum=true --kw hb#1.timeout=15s --kw hb#1.interval=5s  # on database-node-1.frankfurt.example.com"


@pytest.fixture
def wide(tmp_path: Path) -> Path:
    """The example with nodes and services as people name them."""
    text = EXAMPLE.read_text()
    for short, name in zip(("n1", "n2", "n3"), LONG):
        text = text.replace(f'"{short}"', f'"{name}"')
    (tmp_path / "wide.json").write_text(text.replace("prod/svc/shop", "production/svc/shop-frontend-of-europe"))
    return tmp_path / "wide.json"


@pytest.mark.parametrize("columns", [40, 60, 80, 120, 200])
@pytest.mark.parametrize("command", ["status", "labels"])
def test_no_name_is_cut(osvc_ha: Command, wide: Path, monkeypatch: pytest.MonkeyPatch, columns: int, command: str) -> None:
    """Each node and each service stands whole on a line, however narrow the terminal is."""
    monkeypatch.setenv("COLUMNS", str(columns))
    words = osvc_ha(command, "--snapshot", wide).out.replace(":", " ").replace(")", " ").replace("(", " ").split()
    assert {*LONG, "production/svc/shop-frontend-of-europe", "prod/svc/cache"} <= set(words)


@pytest.mark.parametrize("columns", [60, 80])
def test_a_command_to_copy_stays_one_line(columns: int) -> None:
    """A finding is broken between its words, the command below it never."""
    sheet, table = Sheet(columns), Table(("check", "verdict", "found"))
    table.add_row("quorum", "fail", f"cluster.quorum is off: after a split both sides run every service, and each writes\n> {FIX}")
    table.add_row("kernel", "ok", "suits Redis")
    sheet.print(table)
    lines = sheet.text().splitlines()
    assert [line.strip() for line in lines if "om cluster" in line] == [f"> {FIX}"]
    assert all(len(line) <= columns for line in lines if "om cluster" not in line)


def test_many_services_are_shown_as_fast_as_in_json(osvc_ha: Command, tmp_path: Path) -> None:
    """A cluster of 2000 services: the page for people costs less than twice the one for programs. In calls, which no load changes."""
    document = json.loads(EXAMPLE.read_text())
    shop = json.dumps(document["objects"]["prod/svc/shop"])
    document["objects"] = {f"prod/svc/s{port}": json.loads(shop.replace("8080", str(port))) for port in range(10000, 12000)}
    (tmp_path / "many.json").write_text(json.dumps(document))

    def calls(*words: str) -> int:
        with cProfile.Profile() as profile:
            osvc_ha("status", "--snapshot", tmp_path / "many.json", *words)
        return sum(one.callcount for one in profile.getstats())

    # The first run pays for imports and fills caches.
    calls()
    assert calls() < 2 * calls("--format", "json")


@pytest.mark.parametrize(
    ("alive", "said"),
    [
        ("n1 n2 n3", ""),
        ("n1 n2", "! n3 is down: 2 of 3 nodes are up; one more loss stops writes"),
        ("n1", "! NO MAJORITY: n2 n3 are down: 1 of 3 nodes are up, 2 are needed"),
    ],
)
def test_status_says_what_a_lost_node_means(osvc_ha: Command, tmp_path: Path, alive: str, said: str) -> None:
    """Who reads it knows how much more may happen."""
    document = json.loads(EXAMPLE.read_text())
    for name, node in document["nodes"].items():
        node["alive"] = name in alive.split()
    (tmp_path / "lost.json").write_text(json.dumps(document))
    out = osvc_ha("status", "--snapshot", tmp_path / "lost.json").out
    assert said in out and (" gone" in out) == bool(said)


def test_status_says_how_old_a_snapshot_is(osvc_ha: Command) -> None:
    """Nobody takes last week's page for today's."""
    assert "from a snapshot of 2026-11-23 10:00 UTC, " in osvc_ha("status", "--snapshot", EXAMPLE).out.splitlines()[0]


@pytest.mark.parametrize(("agent", "sample", "path"), [("2.1", "v2_failover", "root/svc/fo"), ("3", "opensvc3/settled", "")])
def test_the_age_of_an_instance_is_its_agents(agent: str, sample: str, path: str) -> None:
    """Both agents stamp what they saw; the page tells the seconds since then."""
    document: Any = json.loads((SAMPLES / f"{sample}.json").read_text())
    then = 1795422600.0 if agent == "2.1" else moment("2026-11-23T11:20:00Z")
    assert then is not None
    found = ages_in(agent, document, then)
    assert path in found or not path
    assert found and all(0 <= age < 7200 for nodes in found.values() for age in nodes.values())
    assert [spoken(age) for age in (4, 119, 600, 90000, 900000)] == ["4 s", "119 s", "10 min", "25 h", "10 days"]
