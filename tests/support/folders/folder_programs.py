"""What the tests of folders run on a node. The first argument names a function, and the others are its arguments."""

import fcntl
import os
import signal
import sqlite3
import subprocess
import sys
import time
from itertools import count
from pathlib import Path
from types import SimpleNamespace


def make_database(name):
    sqlite3.connect("/run/new.db").execute("CREATE TABLE IF NOT EXISTS uploads (name)")
    Path(name).write_bytes(Path("/run/new.db").read_bytes())


def run_sql(statement):
    for (value,) in sqlite3.connect("app.db", timeout=30, isolation_level=None).execute(statement):
        print(value)


def make_deep(letters, levels):
    for _ in range(int(levels)):
        os.mkdir("d" * int(letters))
        os.chdir("d" * int(letters))


def keep_changing(name):
    """End when the file is removed."""
    file = os.open(name, os.O_WRONLY)
    for number in count():
        if not os.fstat(file).st_nlink:
            return
        os.utime(file, (number, number))
        time.sleep(0.001)


def run_when_opened(name, script):
    """Return at once. Whoever opens this file next waits until the script has run."""
    file = os.open(name, os.O_RDONLY)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGIO])
    fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
    if not os.fork():
        while fcntl.fcntl(file, fcntl.F_GETLEASE) == fcntl.F_WRLCK:
            time.sleep(0.005)
        subprocess.run(["sh", "-ec", script], check=True)


def give_orders(**objects):
    """Return the orders of n1 in a cluster without agents."""
    from osvc_ha.agents.orders import Orders
    from osvc_ha.host import Host

    orders = object.__new__(Orders)
    cluster = SimpleNamespace(objects=objects, object=objects.get, alive=lambda: ("n1", "n2"))
    vars(orders).update(read=lambda: cluster, seconds=60, say=print, host=Host(), local="n1")
    return orders


def fill_folder(path, script, *sources):
    """Import the sources, with a script between the two copies."""
    from osvc_ha.admin.operations.filling import Filling

    orders = give_orders(**{path: SimpleNamespace(config={}, scope=("n1", "n2"), placed=lambda: ("n1",))})
    filling = Filling(path, {"fs#0folder": {}, "env": {"compose_project": "shop"}}, {Path(one).name: one for one in sources}, orders)
    filling.copy_ahead()
    subprocess.run(["sh", "-ec", script], check=True)
    filling.copy_rest()


def supply_traefik(mount, dynamic):
    """Give both nodes Traefik's files, as a revision does. n2 installs its own."""
    from osvc_ha.machine.ssh import spell_command
    from osvc_ha.project.apply import trees
    from osvc_ha.project.apply.handover import resolve_original
    from osvc_ha.project.translate.proxy import Proxy

    proxy = Proxy(SimpleNamespace(name="traefik", mounts=[SimpleNamespace(source=mount)]), "prod/svc/traefik", {}, {}, {}, {}, {})
    originals = [resolve_original(source, proxy, SimpleNamespace(find_mounted=str)) for source in (mount, f"{mount}/{dynamic}")]
    sums = list(map(trees.sum_tree, originals))
    for total, original in zip(sums, originals):
        for node in ("n1", "n2"):
            trees.keep_tree("prod", total, original, node, give_orders())
    install_traefik(*sums)
    subprocess.run(spell_command("n2", [sys.executable, __file__, "install_traefik", *sums]), check=True)


def install_traefik(certificates, dynamic):
    from osvc_ha.project.apply.trees import install_files
    from osvc_ha.project.plan.revision import Files, Tree
    from osvc_ha.project.translate.proxy import locate_directory

    root = locate_directory("prod/svc/traefik")
    copies = [Tree("compose/certs", "", certificates, True), Tree("dynamic/compose.yml", "", dynamic)]
    install_files("prod", Files(root, copies, {"hop.key": ("key", 0o600)}, [f"{root}/compose", f"{root}/dynamic"]), give_orders())


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
