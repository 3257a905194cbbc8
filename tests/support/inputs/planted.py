"""Services with the weaknesses that an audit has to name."""

import re

from osvc_ha.cluster.agent_words import spelled
from osvc_ha.host import Host

FLAG = "[app#1]\ntype = forking\nstart = /bin/touch /run/{name}\nstop = /bin/rm -f /run/{name}\ncheck = /bin/test -e /run/{name}\n"
NOTES = "[container#1]\ntype = docker\nimage = kinto:1\ncommand = /bin/sleep 1d\nrm = true\nshared = true\nstart_timeout = 60s\n"
# All but the first have a weakness.
PLANTED = {
    "wide": f"nodes = n1 n2 n3\norchestrate = ha\ntopology = flex\nflex_min = 3\nflex_target = 3\nflex_max = 3\n{FLAG}",
    "pinned": f"nodes = n3\norchestrate = ha\n{FLAG}",
    "manual": f"nodes = n2 n1 n3\norchestrate = start\n{FLAG}",
    "frozen": f"nodes = n1 n2\norchestrate = ha\n{FLAG}",
    "child": f"nodes = n2 n1 n3\norchestrate = ha\nparents = wide\n{FLAG}",
    "sibling": f"nodes = n3 n1 n2\norchestrate = ha\nparents = wide\n{FLAG}",
    "notes": f"nodes = n1 n2 n3\norchestrate = ha\n{NOTES}run_args = --init\nvolume_mounts = /usr:/usr:ro /var/notes:/notes:rw\n",
}


def until(what, condition, seconds=180):
    # Each check costs a process, and the agents need the processor more.
    assert Host().wait(condition, seconds, 2), what


def plant(lab, names=tuple(PLANTED)):
    def make(name):
        text = f"[DEFAULT]\n{PLANTED[name]}" + ("[sync#i0]\ndisable = true\n" if lab.agent.version == "2.1" else "")
        path, scope = f"prod/svc/{name}", re.search("nodes = (.*)", text)[1].split()
        lab.file(scope[0], f"/root/{name}.conf").write_text(text)
        lab.order(scope[0], "create", path=path, file=f"/root/{name}.conf", values="")
        until(path, lambda: (found := lab.cluster(scope[0]).objects.get(path)) and len(found.instances) == len(scope))
        lab.shell(scope[0], f"om {path} provision")

    for name in names:
        make(name)
    until("the planted services", lambda: all(lab.placed(f"prod/svc/{name}") for name in reversed(names)))
    lab.shell("n2", spelled(lab.agent.version, "freeze_instance", path="prod/svc/frozen"))
