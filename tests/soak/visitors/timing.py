"""How long visitors notice a move of the proxy, and the loss of a node that has none of the site's containers."""

import json
import shlex
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

from tests.soak.operator.stage import Wrong
from tests.soak.run import say
from tests.soak.visitors.visits import HOME, STRANGER, WIKI
from tests.support.clusters.held_lab import NODES, OUTSIDE
from tests.support.nodes.namespaces import address_of

PATIENCE = 200
# Prints when an address takes connections again, after it has refused one.
AWAIT_RETURN = """import socket, sys, time
def connects():
    time.sleep(0.01)
    with socket.socket() as probe:
        probe.settimeout(0.05)
        return not probe.connect_ex((sys.argv[1], 443))
while any(connects() for _ in range(20)): pass
while not connects(): pass
print(time.time())"""
CHROMIUM = "chromium --headless --no-sandbox --no-proxy-server --disable-background-networking --ignore-certificate-errors --dump-dom"


def time_move(site, service):
    """The clock starts with the first connection through the container's own node."""
    lab = site.lab
    target = next(node for node in NODES if not lab.shell(node, f"docker ps -qf name={service.replace('/svc/', '.')}"))

    def await_return(node):
        return float(lab.shell(OUTSIDE, f"{sys.executable} -c {shlex.quote(AWAIT_RETURN)} {address_of(node)}", PATIENCE))

    with ThreadPoolExecutor() as pool:
        returns = {node: pool.submit(await_return, node) for node in NODES}
        lab.shell(target, f"om {service} switch --to {target} --wait", PATIENCE)
    lag = max(one.result() for one in returns.values()) - returns[target].result()
    say(f"    each node leads to {target} {lag:.2f} s after its container runs")


def time_loss(site):
    """Each client tries the lost node first. Its packets vanish, as on the internet, where no neighbour reports the loss."""
    lab = site.lab
    lost = site.find_spare_node()
    living = [node for node in NODES if node != lost]
    addresses = [address_of(node) for node in (lost, *living)]
    (HOME / "hosts").write_text("".join(f"{address} {WIKI}\n" for address in addresses))
    browser = f"mount --bind {HOME}/hosts /etc/hosts; {CHROMIUM} --user-data-dir={HOME}/profile https://{WIKI}/"
    clients = {
        "curl": site.spell_fetch(STRANGER, f"{WIKI}/", ",".join(addresses)).replace("-m 5", ""),
        "Chromium": f"unshare --mount sh -c {shlex.quote(browser)}",
    }
    lab.shell(OUTSIDE, f"ip neighbour replace {addresses[0]} lladdr 02:00:00:00:00:01 dev bridge0")
    with ThreadPoolExecutor() as pool:
        losses = [pool.submit(_await_loss, lab, node) for node in living]
        began = time.time()
        site.stage.cut_power(lost)
        visits = {name: pool.submit(_time_visit, lab, line) for name, line in clients.items()}
        while addresses[0] in site.resolve(WIKI):
            if time.time() > began + PATIENCE:
                raise Wrong(f"{WIKI} still leads to {lost}")
        gone = time.time()
    noticed = min(one.result() for one in losses)
    say(f"    {lost} has left DNS {gone - began:.1f} s after its power cut, and {gone - noticed:.1f} s after an agent has lost it")
    for name, visit in visits.items():
        say(f"    {name} with all three addresses: {visit.result()}")
    lab.shell(OUTSIDE, f"ip neighbour delete {addresses[0]} dev bridge0")
    site.return_node()


def _await_loss(lab, node):
    event = json.loads(lab.shell(node, "om daemon events --filter NodeStale --limit 1 --output json", PATIENCE))
    return datetime.fromisoformat(event["at"]).timestamp()


def _time_visit(lab, line):
    began = time.monotonic()
    is_served = b"article" in lab.run(OUTSIDE, line, PATIENCE).stdout
    return f"{'served' if is_served else 'not served'} after {time.monotonic() - began:.1f} s"
