"""Seeded input for a target of `make fuzz`, and input that is far too large or too deep."""

import multiprocessing
import os
import re
import resource

from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from tests.support.inputs.fuzz_targets import TARGETS, attempt

# Enough that what grows with its square takes minutes.
LARGE = 200_000
# What `make fuzz` has found.
FOUND = {
    "settings": ("a: !!int 1y", "a: !!bool x", "[a]: 1"),
    "follower.log_lines.parse_line": ("{}",),
    "systems.postgres.state.places.parse_places": ("1 2 3 4 5 -  ",),
    "keywords.redis": ("port=" + "9" * 5000,),
}


@st.composite
def changed(draw, samples, words):
    """A good input with a few of its words exchanged."""
    parts = re.split(r'("[^"\n]*"|\W)', samples[draw(st.integers(0, len(samples) - 1))])
    for _ in range(draw(st.integers(0, 4))):
        parts[draw(st.integers(0, len(parts) - 1))] = "".join(draw(st.lists(st.sampled_from(words), max_size=6)))
    return "".join(parts)


def try_changed_input(name):
    target = TARGETS[name]
    with target.opened() as function:

        @settings(derandomize=True, max_examples=60, suppress_health_check=list(HealthCheck), report_multiple_bugs=False)
        @given(changed(target.samples, target.words()))
        def tried(text):
            attempt(function, text)

        tried()
        for text in FOUND.get(name, ()):
            attempt(function, text)


def flood(function, sample):
    with open("/proc/self/statm") as sizes:
        most = int(sizes.read().split()[0]) * os.sysconf("SC_PAGE_SIZE") + 2**29
    resource.setrlimit(resource.RLIMIT_AS, (most, most))
    resource.setrlimit(resource.RLIMIT_CPU, (20, 20))
    for word in ("9", " ", "\n", "[", "a {", "<a>", "(", '"', "*1\r\n", "{env.a}"):
        text = word * (LARGE // len(word))
        attempt(function, text)
        attempt(function, f"{sample.rstrip()}{text}\na={text}")


def try_huge_input(name):
    """Twenty such inputs, in a process that the kernel ends at 512 MB more, or after 20 s of CPU."""
    with TARGETS[name].opened() as function:
        child = multiprocessing.get_context("fork").Process(target=flood, args=(function, TARGETS[name].samples[0]))
        child.start()
        child.join()
    assert child.exitcode == 0
