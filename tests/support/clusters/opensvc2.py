"""Agent 2.1 on a lab node, from a checkout of it."""

from __future__ import annotations

import subprocess
from pathlib import Path

from tests.support.clusters.agent_lab import CRASH_FILE, HOLD, Agent, Blueprint, cluster_files
from tests.support.nodes.namespaces import Contents

# The first ends when all nodes are there: it is long for a busy machine, on which one that came late would find its service taken.
# The default of cni.config is in /opt, which the nodes share with this machine.
NODE_CONF = f"""[node]
env = TST
rejoin_grace_period = 80s
ready_period = 2s

[cni]
config = /var/lib/opensvc/cni/net.d

[hook#crash]
events = crash reboot
command = /bin/sh {CRASH_FILE}
"""
# Without it the agent looks for ssh and rsync between the nodes, and warns.
NO_SYNC = "\n[sync#i0]\ndisable = true\n"
# The agent imports distutils. The copy in setuptools nearly doubles the CPU time of each `om`, and users need it only from Python 3.12 on.
DEFAULTS = """OSVC_ROOT_PATH=/usr/share/opensvc
OSVC_PYTHON=/usr/bin/python3
if [ -e /usr/lib/python3.11/distutils/version.py ]; then export SETUPTOOLS_USE_DISTUTILS=stdlib; fi
"""
# What the package's postinstall makes; without the first, the monitor thread ends at each start.
DIRECTORIES = ("/var/lib/opensvc/node", "/var/lib/opensvc/lock", "/var/lib/opensvc/compliance", "/var/log/opensvc", "/var/tmp/opensvc")
# The package adds this file. Without it each `om` runs `git describe` twice, and imports a module that Python 3.12 has dropped.
VERSION_FILE, VERSION = "/usr/share/opensvc/opensvc/utilities/version/version.py", 'version = "2.1-1804"\n'


def agent(checkout: str) -> Agent:
    """The record for a checkout of opensvc/opensvc."""
    # A node cannot write there, so each `om` would compile its modules again. Some files are for Python 2 alone, and fail.
    subprocess.run(["/usr/bin/python3", "-m", "compileall", "-qq", f"{checkout}/opensvc"], capture_output=True, check=False)

    def contents(name: str, blueprint: Blueprint) -> Contents:
        files = cluster_files(name, blueprint, NODE_CONF)
        files.update({path: text + NO_SYNC for path, text in blueprint.objects.items() if path in files})
        files.update({f"{directory}/.keep": "" for directory in DIRECTORIES})
        files.update({"/etc/default/opensvc": DEFAULTS, VERSION_FILE: VERSION})
        return Contents({"/usr/share/opensvc": checkout}, files, {"/usr/bin/om": "/usr/share/opensvc/bin/om"})

    return Agent("2.1", contents, WORDS, ssh_key=Path("/root/.ssh/id_rsa"))


WORDS = {
    "run": f"sh -c '{HOLD}; om daemon start >/dev/null 2>&1 </dev/null &'",
    "daemon_stop": "om daemon stop",
    "daemon_restart": "om daemon restart",
    "token": "om cluster get --kw cluster.secret",
    "join": "om daemon join --node n1 --secret {token}",
    "leave": "om daemon leave",
    "forget_node": "true",
    "create": "om {path} create --config {file} {values}",
    "provision": "om {path} provision --wait --time 120",
    "look": "om {path} print status --refresh",
    "purge": "om {path} purge --wait --time 60",
    "freeze": "om {path} freeze",
    "unfreeze": "om {path} thaw",
    "drain": "om node drain --wait --time 60",
    "switch": "om {path} switch --to {to} --wait --time 60",
    "stop": "om {path} stop --local",
    "start": "om {path} start --local",
    "thaw": "om {path} thaw --local",
    "freeze_node": "om node freeze --local",
    "thaw_node": "om node thaw --local",
    "label": "om node set --kw labels.{key}={value}",
    "patience": "om cluster set --kw hb#1.timeout={timeout} --kw hb#1.interval={interval} --kw node.ready_period={ready}",
    "quorum": "om cluster set --kw cluster.quorum={value}",
    "create_secret": "om prod/sec/creds create",
    "add_secret": "om prod/sec/creds add --key password --value {value}",
    "read_secret": "om prod/sec/creds decode --key password",
}
