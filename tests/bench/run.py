"""The figures of docs/bench.md on this machine: a table on standard output, build/bench.json, that page, and the README's figures.

Exit code 0: every measured figure is within its limit. 1: one is not, or a part failed. 130: interrupted, and nothing written.
Progress goes to standard error. Its last lines name what was not measured. --runs and --output are for a try, which leaves the pages
as they are.
"""

from __future__ import annotations

import argparse
import json
import sys
import time
from collections.abc import Iterable, Mapping
from pathlib import Path
from types import ModuleType

import agent_cost
import agent_drbd
import agent_http
import agent_placement
import agent_power
import agent_restarts
import agent_services
import asked_failover
import auditing
import blackouts
import cut_off_master
import cut_off_writes
import dns_cloudflare
import dns_knot
import drbd_guard
import drbd_partitions
import drbd_promotion
import far_apart
import far_blackouts
import folder_copies
import folder_sqlite
import headline
import http_door
import importing
import killed_master
import many_services
import mirror_commits
import mirror_cuts
import mongo_killed
import mongo_l4
import mongo_moved
import mongo_replaced
import mongo_start
import observing
import page
import patroni_cut
import patroni_etcd
import patroni_faults
import patroni_image
import patroni_start
import paused_master
import planned_handover
import postgres_drbd
import postgres_kills
import project_commands
import reloads
import restores
import second_day
import shared_port
import silent_node
import snapshot_costs
import snapshot_cuts
import snapshot_rounds
import spanned_networks
import stalls
import start_up
import store_images
import thousand_listeners
import thousand_routes
import watching_cost

from osvc_ha.host import Host
from osvc_ha.lab.report import Case, write_bench
from osvc_ha.planner.errors import HaError

REPORT = Path(__file__).resolve().parents[2] / "build" / "bench.json"
# Each has a docstring (its section of the page), FIGURES (its cases, still without runs), LEAST_RUNS, and measure(runs, say).
# A part may have headline(runs, say), which measures less of it.
MODULES = (
    planned_handover,
    asked_failover,
    killed_master,
    paused_master,
    cut_off_master,
    cut_off_writes,
    silent_node,
    stalls,
    far_apart,
    agent_power,
    blackouts,
    far_blackouts,
    agent_placement,
    agent_restarts,
    reloads,
    thousand_listeners,
    shared_port,
    http_door,
    agent_http,
    thousand_routes,
    mongo_start,
    mongo_moved,
    mongo_l4,
    mongo_killed,
    mongo_replaced,
    postgres_kills,
    postgres_drbd,
    patroni_faults,
    patroni_cut,
    patroni_etcd,
    patroni_start,
    patroni_image,
    store_images,
    drbd_partitions,
    drbd_promotion,
    drbd_guard,
    agent_drbd,
    folder_copies,
    folder_sqlite,
    mirror_commits,
    mirror_cuts,
    snapshot_costs,
    snapshot_cuts,
    snapshot_rounds,
    spanned_networks,
    dns_cloudflare,
    dns_knot,
    agent_cost,
    agent_services,
    many_services,
    auditing,
    importing,
    start_up,
    watching_cost,
    observing,
    restores,
    second_day,
    project_commands,
)
BENCHES: Mapping[str, ModuleType] = {module.__name__: module for module in MODULES}


def main() -> int:
    """Measure what was asked for."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", metavar="NAME", choices=BENCHES, help=", ".join(BENCHES))
    parser.add_argument("--headline", action="store_true", help="measure only the README's figures, with 3 to 5 runs each")
    parser.add_argument("--runs", type=int, help="runs of each (default: what its limits ask for, 10 or 20)")
    parser.add_argument("--list", action="store_true", help="print every figure and its limits as JSON, and measure nothing")
    parser.add_argument("--page", action="store_true", help="write both pages anew from tests/bench/current.json, and measure nothing")
    parser.add_argument("--output", type=Path, default=REPORT, help="the file to write (default: build/bench.json)")
    given = parser.parse_args()
    if given.list:
        json.dump({name: [_limits(case) for case in bench.FIGURES] for name, bench in BENCHES.items()}, sys.stdout, indent=2)
        return 0
    if given.page:
        _write_pages()
        return 0
    known = headline.RUNS if given.headline else BENCHES
    names = given.only or list(known)
    if others := [name for name in names if name not in known]:
        parser.error(f"the README has no figure of {', '.join(others)}; leave out --headline")
    measured = {name: cases for name in names if (cases := _measure(name, given.runs, given.headline)) is not None}
    cases = [case for part in measured.values() for case in part]
    code = write_bench(given.output, cases, sys.stdout, Host())
    if given.runs is None and given.output == REPORT:
        page.remember(measured, REPORT)
        _write_pages()
    sys.stdout.flush()
    done = {case.name for case in cases}
    for name in names:
        for case in _wanted(BENCHES[name].FIGURES, given.headline):
            if case.name not in done:
                print(f"NOT MEASURED: {name}: {case.name}", file=sys.stderr)
    return code if len(measured) == len(names) else 1


def _write_pages() -> None:
    current = page.recorded()
    page.write(BENCHES, current)
    headline.write(current)


def _wanted(cases: Iterable[Case], short: bool) -> list[Case]:
    return [case for case in cases if not short or case.name in headline.NAMES]


def _measure(name: str, runs: int | None, short: bool) -> list[Case] | None:
    """The cases of one bench; None, with the reason said, when a run of it came to no end: nothing is tried twice.

    short: only the README's figures.
    """
    bench, began = BENCHES[name], time.monotonic()

    def say(line: str) -> None:
        print(f"{time.monotonic() - began:6.1f} s  {name}: {line}", file=sys.stderr, flush=True)

    measure = getattr(bench, "headline", bench.measure) if short else bench.measure
    try:
        return _wanted(measure(runs or (headline.RUNS[name] if short else bench.LEAST_RUNS), say), short)
    except HaError as error:
        say(f"NOT MEASURED: {error}")
        return None


def _limits(case: Case) -> dict[str, object]:
    return {"name": case.name, "unit": case.unit, "limit": case.limit, "worst_limit": case.worst_limit}


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
