"""Commands with --host, from a machine that is no node."""

import json
import shlex
import signal
import subprocess

import pytest

from osvc_ha.lab.processes import wait_until

ODD = ["", "a b", "$(touch /run/expanded)", "it's", '"', "*", "\\", "é\n", "--help", "--snapshot=x", "--host=y"]


def test_words_input_outputs_and_the_exit_code_pass_as_they_are(laptop):
    """Whatever the user's config says of terminals, and although the container's options look like ours."""
    script = 'printf "[%s]" "$@"; od -An -tx1; echo trouble >&2; exit 7'
    done = laptop.type(rf"printf '\0\r\n~.' | osvc-ha --host n1 exec shop {shlex.join(['sh', '-c', script, 'sh', *ODD])}")
    assert done == (7, "".join(f"[{word}]" for word in ODD) + " 00 0d 0a 7e 2e\n", "trouble\n")


def test_a_terminal_here_is_one_there(laptop):
    """ssh adds no line of its own."""
    line = "osvc-ha --host n1 exec shop sh -c 'test -t 0 -a -t 1 && echo terminal'"
    assert laptop.must(f"script -qec {shlex.quote(line)} /dev/null").strip("\0^@\n") == "terminal"


def test_the_first_healthy_node_gets_the_command(laptop, machines):
    """A silent node, one without its agent and one in a minority are passed over. The last two serve where nothing better does."""
    assert laptop.see("OSVC_HA_HOST=n1,n2 osvc-ha status")["node"] == "n1"
    done = laptop.type("osvc-ha --host=n3,n2 status")
    assert (json.loads(done.out)["node"], done.err) == ("n2", "n2 goes on in place of n3\n")
    machines.shell("n1", "echo alone >/run/agent")
    assert laptop.see("osvc-ha --host n1,n2 status")["node"] == "n2"
    machines.shell("n2", "echo down >/run/agent")
    assert laptop.see("osvc-ha --host n2,n1 status")["node"] == "n1"
    assert laptop.see("osvc-ha --host n2 doctor")["node"] == "n2"


def test_a_node_that_hangs_is_not_waited_for(laptop, machines):
    """Its login never ends, and no ssh of ours stays."""
    machines.shell("n1", "echo 'sleep 600' >/root/.bashrc")
    assert laptop.see("timeout 25 osvc-ha --host n1,n2 status")["node"] == "n2"
    assert laptop.type("pgrep -x ssh").out == ""


def test_another_account_uses_sudo_and_each_refusal_has_its_remedy(laptop, machines):
    """Only the user's config names the account."""
    assert laptop.see("osvc-ha --host admin status")["uid"] == 0
    machines.shell("n2", "echo down >/run/agent")
    done = laptop.type("osvc-ha --host guest,n2,n3 status --format json")
    message = json.loads(done.out)["error"]["message"]
    assert done.code == 3
    assert "guest: sudo: a password is required; log in as root, or allow this account sudo" in message
    assert "n2: no socket; OpenSVC's daemon is not running" in message
    assert "`ssh n3 true` has to work" in message


def test_a_command_whose_connection_breaks_is_not_repeated(laptop, machines):
    """The other node would have taken it."""
    machines.shell("n1", "echo 'kill -9 $PPID' >/run/then")
    done = laptop.type("osvc-ha --host n1,n2 status")
    assert done.code == 3
    assert "n1: the connection has failed, so the command's result is unknown" in done.err
    assert [machines.shell(name, "cat /run/calls || true") for name in ("n1", "n2")] == ["status\n", ""]


def test_the_variable_on_a_node_sends_nothing_on(laptop, machines):
    """Requests and commands that arrive there mean that node. The real `labels` finds no agent on it."""
    machines.shell("n1", "echo 'export OSVC_HA_HOST=n3' >/root/.bashrc")
    done = laptop.type("osvc-ha --host n1 labels")
    assert (done.code, "this node has no OpenSVC agent" in done.err) == (2, True)


def test_files_of_options_travel_and_are_removed(laptop):
    """A pipe too. Their content is in no command line."""
    laptop.must("echo hush-one >key; chmod 400 key")
    for option, mode in (("--password-file key", "400"), ("--credentials=<(cat key)", "600")):
        seen = laptop.see(f"osvc-ha --host admin restore shop {option} --yes")
        assert seen["files"] == {".": [mode, 0, "hush-one\n"]}
        assert seen["parcels"] == [["700", 0]]
        assert "hush" not in seen["argvs"]
        assert laptop.list_parcels() == []


def test_a_variable_without_a_value_is_the_laptops(laptop):
    """`run -e NAME` keeps it out of every command line, also with sudo. The options of the container's command name none."""
    seen = laptop.see("A=hush-a B=hush-b C=hush-c osvc-ha --host admin run -u ann -e A -eB shop web grep -e C")
    assert [seen["variables"].get(name) for name in "ABC"] == ["hush-a", "hush-b", None]
    assert "hush" not in seen["argvs"]


def test_a_real_command_reads_a_sent_file(laptop):
    """Its own error names the file."""
    done = laptop.type("echo '{' >bug.json; osvc-ha --host n1 labels --snapshot bug.json")
    assert (done.code, "/bug.json: truncated at line 2" in done.err) == (3, True), done.err


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_command_keeps_its_files_when_its_sender_is_stopped(laptop, machines, number):
    """It may still be undoing its work. They go when it ends."""
    machines.shell("n1", "mkfifo /run/end; echo 'read line </run/end' >/run/then")
    line = "echo $$; exec env --default-signal osvc-ha --host n1 restore shop --password-file /etc/hostname"
    with subprocess.Popen([*machines.inside("n4"), *laptop.spell(line)], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as sender:
        pid = int(sender.stdout.readline())
        sender.stdout.readline()
        machines.shell("n4", f"kill -{number.value} {pid}")
        assert b"the command may go on at n1" in sender.communicate()[1]
    assert sender.returncode == 130
    assert len(laptop.list_parcels()) == 1
    machines.shell("n1", "echo >/run/end; rm /run/end")
    wait_until("the parcel's removal", lambda: not laptop.list_parcels(), 30)


def test_half_a_parcel_and_an_abandoned_one_do_not_stay(laptop, machines):
    """As after a lost connection, and after a power cut."""
    machines.shell("n1", "mkdir /var/tmp/osvc-ha-sent-old; touch -d yesterday /var/tmp/osvc-ha-sent-old")
    done = machines.run("n1", ["sh", "-c", "tar -cC /etc hostname | /usr/share/osvc-ha/bin/osvc-ha sent unpack"])
    assert (done.code, "have not arrived whole" in done.err) == (5, True)
    assert laptop.list_parcels() == []
