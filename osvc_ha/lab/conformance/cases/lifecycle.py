"""Start, stop, status, provision and unprovision, once and twice."""

from __future__ import annotations

from osvc_ha.lab.conformance.bench import Bench, describe_changes
from osvc_ha.lab.conformance.verdict import Failed


def status_before_anything(bench: Bench) -> None:
    """On a node where it never ran, the status is down, and the check leaves no file and no process."""
    before = bench.mark_files()
    bench.expect("down", when="before anything was done")
    _expect_same_files(bench, before, "status")


def start(bench: Bench) -> None:
    """A start succeeds, and the status is up at once."""
    if not bench.bring_up():
        raise Failed("something runs after a start", "nothing runs")


def start_twice(bench: Bench) -> None:
    """A second start succeeds and changes nothing: the processes, mounts and files stay the same."""
    before = bench.bring_up()
    files = bench.mark_files(bench.subject.restless)
    bench.succeed("start", "a second time")
    bench.expect("up", when="after a second start")
    _expect_same_parts(bench, before, "a second start")
    _expect_same_files(bench, files, "a second start", running=True)


def stop(bench: Bench) -> None:
    """A stop ends everything, and the status is down at once."""
    bench.bring_up()
    bench.succeed("stop")
    bench.expect("down", when="after a stop")
    bench.expect_none("after a stop")


def stop_twice(bench: Bench) -> None:
    """A second stop succeeds and does nothing, also on a node where the resource never ran."""
    bench.succeed("stop", "where it never ran")
    bench.bring_up()
    bench.succeed("stop")
    before = bench.mark_files()
    bench.succeed("stop", "a second time")
    bench.expect("down", when="after a second stop")
    _expect_same_files(bench, before, "a second stop")


def start_after_stop(bench: Bench) -> None:
    """A start works after a stop."""
    bench.bring_up()
    bench.succeed("stop")
    bench.bring_up()


def status_while_stopped(bench: Bench) -> None:
    """A status check of a stopped resource starts nothing and writes nothing."""
    bench.bring_up()
    bench.succeed("stop")
    bench.expect_none("after a stop")
    before = bench.mark_files()
    for _ in range(2):
        bench.expect("down", when="while stopped")
    _expect_same_files(bench, before, "status")


def status_changes_nothing(bench: Bench) -> None:
    """A status check of a running resource changes no process and no file."""
    running = bench.bring_up()
    files = bench.mark_files(bench.subject.restless)
    for _ in range(2):
        bench.expect("up", when="while it runs")
    _expect_same_parts(bench, running, "status")
    _expect_same_files(bench, files, "status", running=True)


def no_pipe_kept_open(bench: Bench) -> None:
    """Programs that a start leaves running do not keep the agent's pipes open, so the agent does not wait for them."""
    for word in ("start", "stop"):
        ended = bench.succeed(word)
        if ended.held:
            raise Failed(f"the output of {word} ends when {word} ends", "a program that it has started keeps the output open")


def provision(bench: Bench) -> None:
    """Provisioning succeeds, also a second time, and a start works after it."""
    bench.subject.bare(bench.place)
    for why in ("", "a second time"):
        bench.succeed("provision", why)
        if not bench.runner.starts_what_it_provisions:
            bench.expect_none("after provision alone")
    bench.bring_up()


def provision_while_it_runs(bench: Bench) -> None:
    """Provisioning a running resource changes nothing that runs."""
    running = bench.bring_up()
    bench.succeed("provision", "while it runs")
    _expect_same_parts(bench, running, "provision")
    bench.expect("up", when="after provision of a running resource")


def unprovision(bench: Bench) -> None:
    """Unprovisioning ends the resource and removes its configuration and data. A second time succeeds too."""
    bench.succeed("provision")
    bench.bring_up()
    for why in ("", "a second time"):
        bench.succeed("unprovision", why)
        bench.expect("down", when="after unprovision")
        bench.expect_none("after unprovision")
    left = [name for name in bench.mark_files(bench.subject.stays) if not (bench.home / name).is_dir()]
    if left:
        raise Failed("nothing but logs and locks is left", ", ".join(left))


def exit_codes(bench: Bench) -> None:
    """info and check end with 0, running or not, and each line of info has exactly one colon, as agent 3 requires."""
    for state in ("stopped", "running"):
        bench.succeed("check", f"while {state}")
        ended = bench.succeed("info", f"while {state}")
        wrong = [line for line in ended.out.splitlines() if line.count(":") != 1]
        if wrong:
            raise Failed("each line is a name, a colon and a value", " / ".join(wrong))
        if state == "stopped":
            bench.bring_up()


def standby(bench: Bench) -> None:
    """startstandby starts a standby resource, and a stop of the service leaves it running."""
    bench.succeed("standby on")
    bench.succeed("startstandby")
    bench.expect("stdby up", when="after startstandby")
    running = bench.running()
    bench.succeed("stop", "of the service")
    bench.expect("stdby up", when="after a stop of the service")
    _expect_same_parts(bench, running, "a stop of the service")


def _expect_same_parts(bench: Bench, before: tuple[str, ...], what: str) -> None:
    after = bench.running()
    if after != before:
        raise Failed(f"{what} leaves {', '.join(before)} as it is", bench.describe(after))


def _expect_same_files(bench: Bench, before: dict[str, str], what: str, running: bool = False) -> None:
    after = describe_changes(before, bench.mark_files(bench.subject.restless if running else ()))
    if after:
        raise Failed(f"{what} changes no file", after)
    if not running and bench.parts():
        raise Failed(f"{what} starts nothing", bench.describe(bench.parts()))


CASES = (
    status_before_anything,
    start,
    start_twice,
    stop,
    stop_twice,
    start_after_stop,
    status_while_stopped,
    status_changes_nothing,
    no_pipe_kept_open,
    provision,
    provision_while_it_runs,
    unprovision,
    exit_codes,
    standby,
)
