"""Coverage-guided input for every parser and renderer, by atheris. Exit code 1: an input broke one, and is kept in build/fuzz."""

import argparse
import multiprocessing
import os
import sys
from pathlib import Path

import atheris

ROOT = Path(__file__).resolve().parents[2]

with atheris.instrument_imports(include=["osvc_ha"]):
    from tests.support.inputs.fuzz_targets import PARSERS, TARGETS, attempt


def fuzz(name, function, folder, seconds):
    """libFuzzer ends the process, so each target has one of its own."""
    (folder / "corpus").mkdir(parents=True, exist_ok=True)
    os.chdir(folder)
    for stream in (1, 2):
        os.dup2(os.open("log", os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_APPEND, 0o644), stream)
    for number, sample in enumerate(TARGETS[name].samples):
        Path("corpus", str(number)).write_text(sample)
    words = ("".join(f"\\x{byte:02x}" for byte in word.encode()[:60]) for word in TARGETS[name].words())
    Path("words").write_text("".join(f'"{word}"\n' for word in words))
    limits = f"-max_total_time={seconds}", f"-timeout={1 if name in PARSERS else 60}", "-rss_limit_mb=1024"

    def one(data):
        try:
            attempt(function, data.decode(errors="replace"))
        except Exception:
            Path("input").write_bytes(data)
            raise

    atheris.Setup([name, "corpus", "-dict=words", *limits], one)
    atheris.Fuzz()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=TARGETS, default=list(TARGETS), metavar="NAME")
    parser.add_argument("--seconds", type=int, default=600, help="for all together")
    given, broken = parser.parse_args(), False
    for name in given.only:
        folder, seconds = ROOT / "build/fuzz" / name, max(1, given.seconds // len(given.only))
        with TARGETS[name].opened() as function:
            child = multiprocessing.get_context("fork").Process(target=fuzz, args=(name, function, folder, seconds))
            child.start()
            child.join()
        broken |= bool(child.exitcode)
        print(f"{name}: {f'BROKEN, see {folder}/log' if child.exitcode else (folder / 'log').read_text().splitlines()[-1]}", flush=True)
    return broken


if __name__ == "__main__":
    sys.exit(main())
