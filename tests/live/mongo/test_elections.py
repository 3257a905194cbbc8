"""A member tells its own node's follower that another one is primary now."""

from concurrent.futures import ThreadPoolExecutor

from osvc_ha.systems.mongo import SYSTEM


def test_every_member_tells_of_the_next_primary(running):
    """Also the old one. Nothing is said before it is there."""
    running.eventually(running.settled)
    after = SYSTEM.failover.neighbours.elections

    def wait(node, heard):
        return after(running.config(node), running.cluster(node), running.host, heard)

    with ThreadPoolExecutor(3) as pool:
        known = {node: wait(node, "") for node in running.nodes}
        waiting = {node: pool.submit(wait, node, heard) for node, heard in known.items()}
        running.ask("n1", "replSetStepDown", 60, secondaryCatchUpPeriodSecs=10)
        running.eventually(lambda: running.primary() not in ("", "n1"))
        for node, told in waiting.items():
            assert told.result(timeout=5) != known[node]
