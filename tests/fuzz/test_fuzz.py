"""The quick, seeded part of `make fuzz`, for the parsers."""

import pytest

from tests.support.inputs.fuzz_input import try_changed_input, try_huge_input
from tests.support.inputs.fuzz_targets import PARSERS


@pytest.mark.parametrize("name", PARSERS)
def test_any_input_is_read_or_refused_with_a_sentence(name):
    """Never a traceback."""
    try_changed_input(name)


@pytest.mark.parametrize("name", PARSERS)
def test_huge_input_takes_neither_all_memory_nor_for_ever(name):
    """Within 512 MB and 20 s of CPU."""
    try_huge_input(name)
