"""A command that is interrupted takes its steps back."""

import os
import signal
from types import SimpleNamespace

import pytest

from osvc_ha.admin.operations.undoing import Undoing
from osvc_ha.host import Host
from osvc_ha.machine.interruption import SIGNALS, InterruptibleHost
from osvc_ha.machine.parallel import run_together
from osvc_ha.planner.errors import ApplyError


@pytest.fixture
def said():
    return []


@pytest.fixture
def undoing(said):
    return Undoing(SimpleNamespace(host=Host(), say=said.append))


@pytest.mark.parametrize("number", SIGNALS)
def test_a_signal_ends_the_programs_of_every_thread_and_not_the_undoing(number, undoing, said, tmp_path):
    """The last step is undone first, and a second signal changes nothing."""
    host, file = InterruptibleHost(), tmp_path / "undone"
    if signal.getsignal(number) == signal.SIG_IGN:
        pytest.skip("the tests run with this signal ignored")
    signals = f"kill -{number} {os.getpid()}"
    with pytest.raises(KeyboardInterrupt), host.catching_signals(), undoing:
        for step in ("first", "second"):
            undoing.note(lambda orders, step=step: orders.host.run(["sh", "-c", f"{signals}; echo {step} >>{file}"]))
        run_together(lambda: host.sleep(600), lambda: host.run(["sh", "-c", f"{signals}; sleep 600"], 600))
    assert file.read_text().split() == ["second", "first"] and said[-1] == "everything runs as before"


def test_a_step_that_cannot_be_undone_is_named_and_the_others_are_undone(undoing, said):
    """Nothing claims that all is as before."""
    with pytest.raises(ApplyError, match=r"disk full\. Not everything runs as before: .*no-such-file"), undoing:
        undoing.note(lambda orders: orders.say("started again"))
        undoing.note(lambda orders: os.stat("/no-such-file"))
        raise ApplyError("disk full")
    assert said[-1] == "started again"


def test_a_bug_in_one_undo_skips_no_other(undoing, said):
    """Another service would stay frozen, or in its new version."""
    with pytest.raises(ValueError, match="not in tuple"), undoing:
        undoing.note(lambda orders: orders.say("thawed"))
        undoing.note(lambda orders: ().index("a node"))
        raise ApplyError("disk full")
    assert said[-1] == "thawed"


def test_a_terminal_that_is_lost_without_a_signal_interrupts():
    """As that of `ssh NODE COMMAND` is."""
    host, (source, sink) = InterruptibleHost(), os.pipe()
    os.close(source)
    host.guard_output(lambda line: os.write(sink, line.encode()))("copying")
    os.close(sink)
    with pytest.raises(KeyboardInterrupt):
        host.sleep(600)
