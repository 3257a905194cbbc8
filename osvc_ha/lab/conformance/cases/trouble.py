"""Things go wrong: a missing program, a wrong keyword, damaged files, a program that hangs or dies."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

from osvc_ha.lab.conformance.bench import Bench, describe_changes
from osvc_ha.lab.conformance.bodies import Mark
from osvc_ha.lab.conformance.verdict import Failed

NOWHERE = "/nonexistent/program"
# Neither up, which would hide the trouble, nor down, for which an agent skips the stop.
UNSURE = ("undef", "warn")
# A smaller file is written at once, so that half of it never occurs.
LEAST_TO_HALVE = 64
SPOILED = {"emptied": b"", "garbage": b"\xff\xfe\x00 not a word of ours {[\n"}


def missing_program(bench: Bench) -> None:
    """A program is not installed: start fails and names it, the status is not up, and stop removes what was begun."""
    for keyword in bench.subject.programs:
        bench.clear()
        bench.give(**{keyword: NOWHERE})
        bench.refuse("start", NOWHERE)
        bench.expect("down", "warn", "undef", when=f"with {keyword}={NOWHERE}")
        bench.succeed("stop", "after that")
        bench.expect_none("after the stop")


def wrong_keyword(bench: Bench) -> None:
    """A keyword has an invalid value: start refuses and names the keyword, nothing is begun, and the status is undef."""
    keyword, value = bench.subject.wrong
    before = bench.mark_files()
    bench.give(**{keyword: value})
    bench.refuse("start", keyword, value)
    reported = bench.expect("undef", when=f"with {keyword}={value}")
    if keyword not in reported.said:
        raise Failed(f"status names {keyword}", str(reported))
    if bench.mark_files() != before or bench.parts():
        raise Failed(
            "nothing is started and no file changes", f"{describe_changes(before, bench.mark_files())} {bench.describe(bench.parts())}"
        )


def wrong_keyword_while_running(bench: Bench) -> None:
    """A keyword becomes invalid while the resource runs: it is named, and everything runs on. Once corrected, the status is up."""
    keyword, value = bench.subject.wrong
    running = bench.bring_up()
    bench.give(**{keyword: value})
    reported = bench.expect("up", *UNSURE, when=f"with {keyword}={value} while it runs")
    if keyword not in reported.said:
        raise Failed(f"status names {keyword}", str(reported))
    # It may refuse, or use the last valid keywords. Then the status is up, and agent 3 asks no more for a start.
    ended = bench.run("start")
    if ended.code != 0 and keyword not in ended.said:
        raise Failed(f"start names {keyword}", str(ended))
    if bench.running() != running:
        raise Failed("everything runs on", bench.describe(bench.running()))
    bench.give()
    bench.expect("up", when="once the keyword is corrected")
    bench.succeed("stop")


def spoiled_files(bench: Bench) -> None:
    """A file was emptied, cut in half or overwritten while the resource was stopped: start repairs it, or names the file."""
    bench.bring_up()
    bench.succeed("stop")
    for name in (*bench.subject.owned, *bench.subject.theirs):
        file = bench.home / name
        for how in _list_damages(bench, file):
            with _spoil_file(file, how) as spoilt:
                ended = bench.run("start")
                if ended.code == 0:
                    bench.expect("up", when=f"after a start with {spoilt}")
                elif file.name not in ended.said:
                    raise Failed(f"start repairs {spoilt}, or names the file", str(ended))
                else:
                    bench.expect("down", *UNSURE, when=f"after a failed start with {spoilt}")
            if ended.code != 0:
                bench.converge("start", f"once {name} is restored")
            bench.converge("stop", f"after {spoilt}")
            bench.expect_none(f"after a stop, {spoilt}")


def spoiled_files_while_running(bench: Bench) -> None:
    """A file is lost or overwritten while the resource runs: the status is never down, and stop succeeds, or names the file."""
    subject = bench.subject
    for name in (*subject.owned, *subject.theirs):
        file = bench.home / name
        # Without its mark a resource is down, which `program_dies` tries.
        ways = ("removed", "garbage") if name in subject.owned and subject.body != Mark(name) else ("garbage",)
        if bench.runner.slow:
            ways = ways[:1]
        for how in ways:
            bench.bring_up()
            with _spoil_file(file, how) as spoilt:
                bench.expect("up", *UNSURE, when=f"while it runs with {spoilt}")
                ended = bench.run("stop")
                if ended.code == 0:
                    bench.expect_none(f"after a stop with {spoilt}")
                elif file.name not in ended.said:
                    raise Failed(f"stop succeeds with {spoilt}, or names the file", str(ended))
            bench.converge("stop", f"once {name} is restored")
            bench.expect_none("after the stop")


def hung_status(bench: Bench) -> None:
    """A program hangs: the status comes in time and is not down, since an agent would then skip the stop. Later it is up again."""
    usual = bench.bring_up()
    with bench.hang_programs():
        bench.expect(*UNSURE, when="while it hangs")
    bench.converge("start", "once it answers again")
    bench.await_condition(lambda: bench.status().word == "up", "status up once it answers again")
    bench.expect_as_many(usual, "once it answers again")


def hung_stop(bench: Bench) -> None:
    """A program hangs: stop ends in time, successfully or with the reason, and a start works afterwards."""
    bench.bring_up()
    with bench.hang_programs():
        ended = bench.run("stop")
        if ended.code == 0:
            bench.expect_none("after a stop that succeeded")
    bench.converge("stop", "once it answers again")
    bench.expect("down", when="after that")
    bench.bring_up()


def hung_start(bench: Bench) -> None:
    """A program never becomes ready: start ends in time with the reason, the status is not up, and stop ends the program."""
    with bench.subject.unready(bench.place, bench.keywords) as keywords:
        bench.give(**keywords)
        ended = bench.run("start")
        if ended.code == 0 or not ended.said:
            raise Failed("start fails with a sentence", str(ended))
        bench.expect("down", *UNSURE, when="after that start")
        bench.succeed("stop", "after that start")
        bench.expect_none("after that stop")
    bench.give()
    bench.bring_up()


def program_dies(bench: Bench) -> None:
    """All processes are killed, or the mount is removed: the status is not up, and both start and stop succeed."""
    usual = bench.bring_up()
    for word in ("start", "stop"):
        bench.end()
        bench.expect_none("after that")
        bench.expect("down", *UNSURE, when="after it was killed")
        bench.converge(word, "after it was killed")
        if word == "start":
            bench.expect("up", when="after that")
            bench.expect_as_many(usual, "after that")
    bench.expect("down", when="after the stop")


def power_cut(bench: Bench) -> None:
    """After a power cut the status is down, whatever files are left, since an agent starts no instance that warns. A start works."""
    usual = bench.bring_up()
    bench.cut_power()
    bench.expect("down", when="after a power cut")
    bench.converge("start", "after a power cut")
    bench.expect("up", when="after that")
    bench.expect_as_many(usual, "after that")


def _list_damages(bench: Bench, file: Path) -> Iterator[str]:
    """Yield the ways to damage a file. A slow runner tries one: the driver's code is the same."""
    if not bench.runner.slow:
        yield "emptied"
        if file.exists() and file.stat().st_size >= LEAST_TO_HALVE:
            yield "half"
    yield "garbage"


@contextlib.contextmanager
def _spoil_file(file: Path, how: str) -> Iterator[str]:
    """Damage a file for as long as the context lasts. A file that does not exist, as after a crash, is created with garbage."""
    before = file.read_bytes() if file.exists() else None
    text = before or b""
    spoilt = SPOILED.get(how, text[: len(text) // 2])
    if how == "removed":
        file.unlink(missing_ok=True)
    else:
        file.write_bytes(spoilt)
    try:
        yield f"{file.name} {how}"
    finally:
        # Restore it only if it is still damaged: the driver may have repaired or removed it.
        if how != "removed" and file.exists() and file.read_bytes() == spoilt:
            if before is None:
                file.unlink()
            else:
                file.write_bytes(before)


CASES = (
    missing_program,
    wrong_keyword,
    wrong_keyword_while_running,
    spoiled_files,
    spoiled_files_while_running,
    hung_status,
    hung_stop,
    hung_start,
    program_dies,
    power_cut,
)
