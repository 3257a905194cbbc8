"""A node whose kernel has no DRBD, and what the doctor says of one that has."""

from __future__ import annotations

import pytest

from osvc_ha.host import Completed
from osvc_ha.planner.types import Verb
from osvc_ha.systems.drbd.plan import notes
from osvc_ha.systems.drbd.plan.requirements import judged
from osvc_ha.systems.drbd.state import Versions

NOT_FOUND = "modinfo: ERROR: Module drbd not found."
LOADED = Versions((8, 4, 11))


@pytest.fixture
def bare(told):
    """A node with another kernel than yesterday: drbdadm takes 8.4's words for mistakes there."""
    node = told("", dump="")
    node.host.files["/proc/sys/kernel/osrelease"] = "6.1.0-58-amd64\n"
    base = node.host.programs["drbdadm"]
    version = Completed(0, "DRBD_KERNEL_VERSION_CODE=0x000000\n", f"{NOT_FOUND}\n")
    node.host.programs["drbdadm"] = lambda argv, text: version if argv[1] == "--version" else base(argv, text)
    return node


@pytest.mark.parametrize("verb", [Verb.START, Verb.PROVISION])
@pytest.mark.parametrize("keywords", [{}, {"render": "true", "disk": "/dev/vg0/r0"}, {"passive": "true"}])
def test_a_missing_module_is_named(bare, scene, verb: Verb, keywords: dict[str, str]) -> None:
    """With the kernel's name and the command that brings it; nothing is written, for the file depends on the version."""
    look = scene(bare, "n1", verb, **keywords)
    assert look.refusal == (
        f"n1 has no drbd module for its kernel 6.1.0-58-amd64 ({NOT_FOUND}); run apt-get install --reinstall "
        "linux-image-6.1.0-58-amd64 && modprobe drbd, or, for DRBD 9, dkms autoinstall && modprobe drbd"
    )
    assert look.refusal in notes(look.actual, look.desired)


def test_a_stop_needs_no_module(bare, scene) -> None:
    """There is nothing to demote."""
    assert scene(bare, "n1", Verb.STOP).done == ()


@pytest.mark.parametrize(
    ("versions", "agent", "said"),
    [
        (LOADED, "2.1", ("drbd 8.4.11; its template under agent 2.1 is volume-drbd.conf", "")),
        (LOADED, "3", ("drbd 8.4.11; its template under agent 3 is docs/examples/volume-drbd-8.4-agent-3.conf", "")),
        (Versions((9, 2, 11), loaded=False), "3", ("drbd 9.2.11, not loaded yet; its template under agent 3 is volume-drbd.conf", "")),
        (
            Versions(loaded=False, release="6.8.0-31-generic"),
            "",
            (
                "n1 has no drbd module for its kernel 6.8.0-31-generic",
                "apt-get install linux-modules-extra-6.8.0-31-generic && modprobe drbd",
            ),
        ),
        (Versions(loaded=False), "", ("n1 has no drbd module for its kernel", "dkms autoinstall && modprobe drbd")),
    ],
)
def test_the_doctor_names_version_and_template(versions: Versions, agent: str, said: tuple[str, str]) -> None:
    """And the command, where one is needed."""
    assert judged(versions, "n1", agent) == said
