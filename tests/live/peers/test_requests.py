"""One node asks another, through a real sshd. n3 has the last release that knew no requests."""

import json
import sys
import textwrap
from pathlib import Path

import pytest

import osvc_ha
from osvc_ha import PROGRAM
from osvc_ha.lab.processes import wait_until
from tests.support.calls import asked
from tests.support.folders.folder_nodes import WHY_NOT
from tests.support.inputs.released import unpack
from tests.support.nodes import namespaces

pytestmark = [pytest.mark.timeout(180), pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT)]
BEGINNING = """
import os
from dataclasses import replace
from osvc_ha.asked import *
from osvc_ha.machine.channels import POOL
from osvc_ha.machine.dialogues import Dialogue
from osvc_ha.machine.peers import Peer
n1, n2, n3, n4 = (Peer(name, name == "n1", Host()) for name in ("n1", "n2", "n3", "n4"))
def catch(function, *arguments):
    try:
        function(*arguments)
    except errors.HaError as error:
        print(type(error).__name__, error)
"""
LOGIN = 'echo "Welcome {"; printf "no line end"; echo "a warning" >&2\n'


@pytest.fixture(scope="module")
def machines(tmp_path_factory):
    """Root's login prints on each node. n4 is never booted."""
    earlier = tmp_path_factory.mktemp("earlier")
    unpack("osvc_ha", earlier, "54c18ec7")
    package = str(Path(osvc_ha.__file__).parent)
    files = {f"{package}/asked.py": Path(asked.__file__).read_text(), "/root/.bashrc": LOGIN}
    program = {PROGRAM: str(Path(sys.executable).with_name("osvc-ha"))}
    found = namespaces.Machines(4)
    try:
        for name in ("n1", "n2"):
            # The mount keeps the added module out of this tree.
            found.boot(name, namespaces.Contents(mounts={package: package}, files=files, links=program))
        script = f'#!/bin/sh\ncd /var/earlier && exec {sys.executable} -m osvc_ha.cli "$@"\n'
        found.boot("n3", namespaces.Contents(mounts={"/var/earlier": str(earlier)}, files={PROGRAM: script}))
        found.shell("n3", f"chmod +x {PROGRAM}")
        found.open_ssh(("n1", "n2", "n3"))
        yield found
    finally:
        found.close()


@pytest.fixture
def run(machines):
    """Run Python on n1, and return the lines that it prints."""

    def run_lines(code):
        done = machines.run("n1", [sys.executable, "-c", BEGINNING + textwrap.dedent(code)], 120)
        assert done.code == 0, done.err
        return done.out.splitlines()

    return run_lines


def test_values_arrive_as_they_are_with_their_types(run, machines):
    """Also what a shell would expand, a name that is not UTF-8, the answer's own mark, and megabytes in both directions."""
    run(r"""
        odd = "'\"$(touch /run/expanded) `x` \\ \0 é \udcff \r\n" + MARK + "{}\n"
        parcel = Parcel(odd, Path("/a b/\udcfe"), {1: None, 2**62: 0.5})
        assert n2.ask(echo, parcel) == [parcel]
        large = parcel._replace(text=odd * 50_000)
        assert n2.ask(echo, large, times=4) == [large] * 4
        assert [node.ask(name_node) for node in (n1, n2)] == ["n1", "n2"]
    """)
    machines.shell("n2", "test ! -e /run/expanded")


def test_an_error_keeps_its_class_and_names_its_node(run):
    """The same on this node and on another. A class that needs more than a message arrives as its base."""
    kinds = ["HaError", "ConfigError", "Unfit", "ObserveError", "UnsafePlan", "ApplyError", "TimedOut", "NotConverged"]
    for node, special in (("n1", "Special"), ("n2", "UnsafePlan")):
        said = run(f"for kind in {[*kinds, 'Special', 'OSError']}: catch({node}.ask, fail, kind)")
        assert said[:-1] == [f"{kind} {node}: no; do this" for kind in (*kinds, special)]
        assert said[-1] == f"ApplyError {node}: /missing: No such file or directory"


def test_a_secret_is_on_no_command_line_and_in_no_output(run):
    """The caller gets it whole, and hides it from then on. Half an answer is not shown either."""
    said = run("""
        secret = os.urandom(8).hex()
        catch(n2.ask, die_half_way, secret)
        answer = n2.ask(keep_secret, secret)
        print(answer.count(secret), "osvc-ha answer" in answer, secret in output.clean(answer))
    """)
    assert said == ["Unreached n2: osvc-ha has ended without an answer: a warning; see `osvc-ha doctor` there", "1 True False"]


def test_each_kind_of_silence_has_its_class_and_its_remedy(run):
    """A bug, a time-out, an earlier release, and a node without power."""
    bug, late, earlier, dead = run("""
        catch(n2.ask, fail, "a bug")
        catch(replace(n2, seconds=1).ask, linger, 20)
        catch(n3.ask, name_node)
        catch(n4.ask, name_node)
    """)
    assert bug.startswith("Unreached n2: osvc-ha has ended without an answer: ZeroDivisionError")
    assert late.startswith("Overdue n2: no answer within 1 s")
    assert earlier == "OtherRelease n3: its osvc_ha is of an earlier release; upgrade osvc_ha on all nodes (docs/upgrade.md)"
    assert dead.startswith("Unreached n4: ssh: connect to host n4") and "doctor" in dead


@pytest.mark.parametrize(
    ("module", "function", "arguments"),
    [
        ("osvc_ha.asked", "unmarked", {}),
        ("osvc_ha.later.package", "function", {}),
        ("os", "getpid", {}),
        ("osvc_ha.asked", "linger", {"seconds": "one"}),
        ("osvc_ha.asked", "linger", {"minutes": 1}),
    ],
)
def test_a_request_that_does_not_fit_calls_nothing(machines, module, function, arguments):
    """As from a later release. Only marked functions are called."""
    request = json.dumps({"module": module, "function": function, "arguments": arguments})
    said = machines.shell("n2", f"echo '{request}' | {PROGRAM} answer; test ! -e /run/called")
    assert "peers.OtherRelease" in said and "upgrade osvc_ha on all nodes" in said


def test_via_and_own_variables_choose_the_way(run):
    """A trial gets none of the caller's variables, on this node either."""
    said = run(f"""
        print(replace(n3, via="ssh -i /root/.ssh/opensvc n2 {PROGRAM}").ask(name_node))
        catch(replace(n2, via="ssh -n -i /root/.ssh/opensvc {{node}} {PROGRAM}").ask, name_node)
        for node in (n1, n2):
            print(*replace(node, variables={{"LC_ALL": "C.UTF-8"}}).ask(list_variables))
    """)
    assert said[0] == "n2" and "the request has not arrived whole" in said[1] and said[2:] == ["LC_ALL"] * 2


def test_a_command_keeps_its_connection_and_leaves_no_process(run, machines):
    """An error does not end it. After a bug or a time-out the next question gets a new one, and never the late answer."""
    *said, last = run("""
        with POOL.keeping():
            first = n2.ask(name_process)
            catch(n2.ask, fail, "UnsafePlan")
            large = Parcel("é" * 2_000_000, Path("/"), {})
            print(n2.ask(echo, large) == [large], n2.ask(name_process) == first)
            catch(replace(n2, seconds=0.5).ask, linger, 1)
            second = n2.ask(name_process)
            catch(n2.ask, fail, "a bug")
            catch(n3.ask, name_node)
            third = n2.ask(name_process)
            print(len({first, second, third}))
        print(third)
    """)
    assert [line.split()[:2] for line in said] == [
        ["UnsafePlan", "n2:"],
        ["True", "True"],
        ["Overdue", "n2:"],
        ["Unreached", "n2:"],
        ["OtherRelease", "n3:"],
        ["3"],
    ]
    wait_until("the end of the answering process", lambda: machines.run("n2", ["test", "-e", f"/proc/{last}"]).code != 0, 20)


def test_a_stalled_node_and_a_signal_end_the_wait_on_a_kept_connection(run, machines):
    """The request is larger than all buffers on its way."""
    said = run("""
        import threading
        from osvc_ha.machine.interruption import InterruptibleHost
        with POOL.keeping():
            pid = n2.ask(name_process)
            Host().run(n2.spell_command(["kill", "-STOP", str(pid)]))
            catch(replace(n2, seconds=2).ask, echo, Parcel("x" * 20_000_000, Path("/"), {}))
            Host().run(n2.spell_command(["kill", "-KILL", str(pid)]))
            host = InterruptibleHost()
            threading.Timer(1, host.interrupt).start()
            try:
                replace(n2, host=host).ask(linger, 20)
            except KeyboardInterrupt:
                print("interrupted")
    """)
    assert said == ["Overdue n2: no answer within 2 s; see `osvc-ha status`", "interrupted"]


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_a_dialogue_goes_step_by_step_and_outlives_its_caller(run, machines, node):
    """It ends with a result, with an error, or by undoing its work when the caller is killed."""
    said = run(f"""
        for last in ("end", "fail"):
            call = Dialogue({node}, count_words, Path("/run/ended"))
            print(call.hear(int))
            call.tell("one")
            print(call.hear(int))
            call.tell(last)
            catch(lambda: print(call.await_result()))
            call.close(10)
        Dialogue({node}, count_words, Path("/run/undone")).hear(int)
        print(end="", flush=True)
        os._exit(0)
    """)
    assert said == ["0", "1", "1", "0", "1", f"UnsafePlan {node}: no"]
    wait_until("the work is undone", lambda: machines.run(node, ["test", "-e", "/run/undone"]).code == 0, 20)


def test_a_dialogue_names_each_kind_of_silence(run):
    """A function that has ended is never taken for one that has done a step."""
    said = run("""
        for peer, seconds in ((n3, 0), (replace(n2, seconds=1), 20), (n2, 0)):
            call = Dialogue(peer, linger, seconds)
            catch(call.hear, type(None))
            call.close(0)
    """)
    assert [line.split()[:2] for line in said] == [["OtherRelease", "n3:"], ["Overdue", "n2:"], ["Unreached", "n2:"]]
