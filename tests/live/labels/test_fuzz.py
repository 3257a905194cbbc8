"""The quick, seeded part of `make fuzz`, for what labels render."""

import pytest

from osvc_ha.lab.http_programs import why_no_traefik
from tests.support.inputs.fuzz_input import try_changed_input, try_huge_input
from tests.support.inputs.fuzz_targets import RENDERERS

pytestmark = [pytest.mark.timeout(300), pytest.mark.skipif(bool(why_no_traefik()), reason=why_no_traefik())]


@pytest.mark.parametrize("name", RENDERERS)
def test_the_real_program_takes_what_any_labels_render(name):
    """HAProxy, Traefik and Knot refuse none of it."""
    try_changed_input(name)


@pytest.mark.parametrize("name", RENDERERS)
def test_huge_labels_take_neither_all_memory_nor_for_ever(name):
    """Within 512 MB and 20 s of CPU."""
    try_huge_input(name)
