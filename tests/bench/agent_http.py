"""A web container under a real agent and Docker, and the address of a node that loses its power.

http-traefik.conf and Docker 20.10 on three nodes, a service with a container on two of them, and visitors outside, 100 requests a second
through each node that is named. Then, once for each agent, the node that has the address of ingress-vip.conf and writes DNS loses its
power; heartbeats time out after 6 s, and the ready period is 2 s. Resolvers keep a removed record for its TTL, 60 s by default.
The container has `pre_stop = /bin/sleep 1`.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable
from dataclasses import replace

from agent_stage import Agent, HaLab, agents
from stage import Say, sleep_until

from osvc_ha.admin.drill.ledger import Ledger
from osvc_ha.lab.load import collect, wait_flowing
from osvc_ha.lab.processes import wait_until
from osvc_ha.lab.report import Case
from osvc_ha.planner.errors import ApplyError
from tests.support.clusters.web_stage import ADDRESS, HTTP, SHOP, VIP, Web, web_on, why_not
from tests.support.dns.dns_servers import ZONE
from tests.support.dns.outside_knot import DOMAIN, outside_knot

LEAST_RUNS = 5
RATE = 100.0
CASES = {
    version: (
        Case(f"agent {version}: container killed, from the first lost request to the last at its node", "s", ()),
        Case(f"agent {version}: container killed, requests lost at a third node", "requests", ()),
        Case(f"agent {version}: one of two instances stopped, requests lost at its node and a third one", "requests", (), 0),
        Case(f"agent {version}: power cut, outage of the VIP", "s", ()),
        Case(f"agent {version}: power cut, until round robin has dropped the node", "s", ()),
    )
    for version in ("2.1", "3")
}
FIGURES = tuple(case for cases in CASES.values() for case in cases)


def measure(runs: int, say: Say) -> list[Case]:
    """One cluster for each agent."""
    if why_not():
        say(f"{why_not()}: not measured")
        return []
    try:
        return [case for agent in agents(say) for case in _of(agent, runs, say)]
    except AssertionError as error:
        raise ApplyError(str(error)) from error


def _of(agent: Agent, runs: int, say: Say) -> list[Case]:
    rows = []
    with contextlib.closing(HaLab(agent)) as lab, web_on(lab) as web:
        web.deploy_traefik()
        web.deploy_shop()
        for number in range(1, runs + 1):
            near, far = _under(web, lambda: web.sh("n1", "kill -9 $(pidof httpd) || true"))
            stopped = _under(web, lambda: lab.order("n1", "stop", seconds=90.0, path=SHOP))
            outage = near.failed[-1].at - near.failed[0].at if near.failed else 0.0
            rows.append((outage, len(far.failed), sum(len(one.failed) for one in stopped)))
            say(f"agent {agent.version}, run {number}/{runs}: outage and lost after a kill, lost after a stop: {rows[-1]}")
        once = [(seconds,) for seconds in _power_cut(web)]
    return [replace(case, runs=values) for case, values in zip(CASES[agent.version], (*zip(*rows), *once))]


def _under(web: Web, end: Callable[[], object]) -> list[Ledger]:
    """What visitors of n1 and n3 see when the instance on n1 ends."""
    clients = [web.client(door, RATE) for door in ("n1", "n3")]
    wait_flowing(clients)
    sleep_until(time.time() + 1.0)
    end()
    sleep_until(time.time() + 2.0)
    seen = collect(clients)
    web.start_shop("n1")
    return seen


def _power_cut(web: Web) -> tuple[float, float]:
    lab = web.lab
    with outside_knot(lab.machines, 5300) as (knot, key):
        for name in lab.names:
            web.write(name, "/etc/ha/tsig", key)
            lab.order(name, "label", key="osvc_ha_public_address", value=lab.machines.addresses[name])
        values = f"domain={DOMAIN} zone={ZONE} provider=rfc2136 server={knot.server} tsig_key_file=/etc/ha/tsig allow_private=true"
        values += f" ingress={HTTP} global=*=round-robin settle=1"
        lab.deploy("prod/svc/dns", "dns", " ".join(f"--env {one}" for one in values.split()), up=1)
        lab.deploy(VIP, "ingress-vip", f"--env address={ADDRESS}", up=1)
        lab.wait("three addresses", lambda: len(knot.addresses("shop")) == 3)
        client = web.client(ADDRESS, 10.0)
        wait_flowing([client])
        lab.cut_power("n1")
        dropped = wait_until("two addresses", lambda: len(knot.addresses("shop")) == 2, 90.0, every=0.2)
        wait_flowing([client], since=time.time(), seconds=90.0)
        return collect([client], 10.0)[0].outage, dropped
