"""What the benches of Patroni share: nodes with cables, in a namespace of their own, and one fault under a writer."""

from __future__ import annotations

import contextlib
import os
import sys
import time
import uuid
from dataclasses import replace

from stage import sleep_until

from osvc_ha.lab.load import wait_flowing
from osvc_ha.lab.postgres_programs import why_no_patroni
from osvc_ha.lab.processes import Run, wait_until
from osvc_ha.lab.scenes import run_under
from osvc_ha.node.follower.loop import UNWELL
from tests.support.nodes.cable_lab import CableLab, apart, why_not
from tests.support.stores.patroni_nodes import Nodes


class Cabled(CableLab, Nodes):
    """last_ledger: what the first writer recorded during the last fault. last_stop: when the last planned stop began and ended."""

    def flowing(self, client):
        """Until the client writes again. A listener closes only after its checks have failed."""
        wait_flowing([client], time.time() + 2, 90)

    def suffer(self, name, fault, beside=False):
        """Call fault(lab, leader, standby, client). Returns the outage and the commits lost. beside: a second writer is on the leader."""
        # Until the followers know the processes that the last fault has left.
        sleep_until(time.time() + UNWELL)
        leader = self.await_master()
        entry, standby = (node for node in self.nodes if node != leader)
        clients = [self.client(uuid.uuid4().hex, node, 50) for node in (entry, leader)[: 1 + beside]]

        def act():
            fault(self, leader, standby, clients[0])
            self.await_complete()

        ledgers = run_under(clients, act)
        self.last_ledger = ledgers[0]
        lost = sum(len(ledger.acked - self.kept(client)) for client, ledger in zip(clients, ledgers))
        print(f"{name}: outage {ledgers[0].outage:.2f} s, lost {lost}", file=sys.stderr, flush=True)
        return ledgers[0].outage, lost


class WritersOnly(Cabled):
    """Without the lab's listener for readers, which the template does not have."""

    def await_listeners(self, seconds=30.0):
        wait_until("the listener of every node", lambda: all(self.role(node, self.write_port) == "master" for node in self.nodes), seconds)

    def labels(self):
        return {name: value for name, value in super().labels().items() if not name.startswith("osvc.l4.read")}


def cut_leader(lab, leader, standby, client):
    lab.cut(leader)
    lab.flowing(client)
    lab.heal(leader)


@contextlib.contextmanager
def serving(followed=True, kind=Cabled, **keywords):
    with Run("osvc_ha-bench-") as run, (lab := kind(run)).opened():
        lab.give("patroni", clients="samenet", **keywords)
        lab.bring_up()
        for node in lab.nodes if followed else ():
            lab.start_member_watch(node)
        yield lab


def measured(script, figures, say, *words):
    """Run a bench's script, which prints the runs of each figure."""
    if why := why_not() or why_no_patroni({}) or ("PostgreSQL's account needs root here" if os.geteuid() else ""):
        say(f"{why}: not measured")
        return []
    return [replace(case, runs=tuple(row)) for case, row in zip(figures, apart(script, list(map(str, words)), say))]


def rows_of(results):
    """For each run, (outage, lost) of each fault -> a row of outages for each fault, and one of the losses."""
    return [*([outage for outage, _ in row] for row in zip(*results)), [sum(lost for _, lost in run) for run in results]]
