"""`osvc-ha switchover` for PostgreSQL."""

import signal
from contextlib import suppress

import pytest

from osvc_ha.lab.processes import wait_until
from osvc_ha.lab.scenes import run_under
from osvc_ha.planner.errors import ApplyError


@pytest.mark.timeout(400)
def test_the_leader_goes_to_the_named_node_and_the_old_one_follows_it(lab):
    """Its Patroni keeps running, its follower does not interfere, and no commit is lost."""
    lab.bring_up("n1")
    lab.await_complete()
    old = lab.await_master()
    bystander, heir = (node for node in lab.nodes if node != old)
    lab.start_member_watch(old)
    pid, client = lab.patroni(old), lab.client("writer", bystander, 20)
    [ledger] = run_under([client], lambda: lab.switch_over(bystander, "--to", heir, "--yes"))
    lab.await_complete()
    assert (lab.await_master(), lab.patroni(old)) == (heir, pid) and ledger.acked <= lab.kept(client)
    lab.stop(bystander)
    done = lab.cli(heir, f"switchover {lab.path} --yes --to {bystander}")
    assert done.code == 4 and f"{bystander} is no replica in sync" in done.err


@pytest.mark.timeout(400)
def test_a_waiting_client_gets_the_new_leader_only_after_its_promotion(lab):
    """Patroni answers /primary with 200 from its election on. Here a script delays the promotion."""
    lab.give("patroni", settings=lab.write("slow.yml", "postgresql: {pre_promote: sleep 4}"))
    lab.give("haproxy", leader_wait=30)
    old, heir = lab.begin("n1", "n2")
    lab.start_front_doors()
    lab.await_sql(heir, "SELECT pg_is_in_recovery()", "f", lab.write_port)
    stop = lab.driver(old, "patroni", "stop")
    wait_until("the election", lambda: lab.says(heir, "/primary"), 60, 0.1)
    answers = []

    def is_answered():
        # A connection that HAProxy had meant for the old leader is closed.
        with suppress(ApplyError):
            answers.append(lab.sql(heir, "SELECT pg_is_in_recovery()", lab.write_port))
        return bool(answers)

    wait_until("an answer", is_answered, 60)
    assert answers == ["f"]
    lab.finish([stop])


@pytest.mark.timeout(400)
def test_a_leader_that_demotes_itself_gets_no_waiting_client(lab):
    """Its shutdown waits for a replica that it does not reach, as after a partition, and Patroni still answers /primary with 200."""
    lab.give("haproxy", leader_wait=30)
    old, heir = lab.begin("n1", "n2")
    lab.await_complete()
    lab.start_front_doors()
    lab.await_sql(heir, "SELECT pg_is_in_recovery()", "f", lab.write_port)
    sender = int(lab.sql(old, "SELECT pid FROM pg_stat_replication"))
    lab.kill(sender, number=signal.SIGSTOP)
    lab.run.start("switchover", [*lab.program(old), "switchover", lab.path, "--yes", *lab.source(old)])

    def is_left_out():
        rows = lab.host.exchange(str(lab.runtime_socket(heir)), "show stat\n").splitlines()
        return any(f":main,{old}," in row and ",L7RSP," in row for row in rows)

    wait_until("a check that fails by the answer's text", is_left_out, 60, 0.1)
    lab.kill(sender, number=signal.SIGCONT)
    assert lab.await_master(old, 120) == heir
