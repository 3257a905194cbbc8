"""`make soak-visitors`: two projects behind one proxy are visited by name. Exit code 1: something did not hold.

Every answer has to equal that under Compose: after each import, during an update, after each node's power cut, and after `leave`.
"""

import argparse
import sys
from pathlib import Path

from tests.soak.operator.stage import Wrong
from tests.soak.run import say
from tests.soak.visitors.caddy import Caddy
from tests.soak.visitors.traefik import Traefik
from tests.support.clusters.held_lab import HeldLab, LabError

SITES = {"caddy": Caddy, "traefik": Traefik}
STEPS = [f"{name}.{step}" for name, site in SITES.items() for step in f"start_servers start_compose {site.steps} remove_site".split()]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("lab", type=Path, help="the directory of `make lab`; without a lab there, one is started")
    parser.add_argument("only", nargs="*", choices=STEPS, metavar="STEP", help=f"take only these: {', '.join(STEPS)}")
    options = parser.parse_args()
    lab = HeldLab(options.lab)
    is_own = not lab.is_held()
    if is_own:
        lab.start("--agent", "3")
    sites = {name: site(lab) for name, site in SITES.items()}
    try:
        for step in options.only or STEPS:
            say(step)
            site, _, method = step.partition(".")
            getattr(sites[site], method)()
    except (Wrong, LabError) as error:
        say(f"FAILED: {error}; the lab stays as it is")
        return 1
    if is_own:
        lab.order("quit")
    return 0


if __name__ == "__main__":
    sys.exit(main())
