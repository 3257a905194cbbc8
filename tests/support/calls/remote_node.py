"""The program of a node in the tests of --host: the real one, with stand-ins for the agent and for the commands that would need it.

/run/agent says what the agent does. A stand-in prints what has reached it as JSON, and adds a line to /run/calls.
"""

import json
import os
import socket
import subprocess
from pathlib import Path
from types import SimpleNamespace

from osvc_ha.cli import main
from osvc_ha.planner.errors import ObserveError

RECORD = SimpleNamespace(name="shop", compose_files=["/srv/shop/compose.yaml"], profiles=["live"], containers=["web"])


def read_cluster(_):
    state = Path("/run/agent").read_text().strip() if os.path.exists("/run/agent") else "up"
    if state == "down":
        raise ObserveError("no socket; OpenSVC's daemon is not running")
    return SimpleNamespace(has_majority=lambda: state == "up")


def describe_entry(path):
    facts = path.lstat()
    content = f"-> {path.readlink()}" if path.is_symlink() else path.read_text() if path.is_file() else None
    return [f"{facts.st_mode & 0o7777:o}", facts.st_uid, content]


def record_call(words):
    with open("/run/calls", "a") as calls:
        calls.write(f"{words[0]}\n")
    named = [Path(word.rpartition("=")[2]) for word in words if "/osvc-ha-sent-" in word]
    files = {str(path.relative_to(top)): describe_entry(path) for top in named for path in (top, *top.rglob("*"))}
    # Only in this process's own namespace of the node.
    argvs = subprocess.run(["ps", "-eww", "-o", "args"], capture_output=True, text=True, check=True).stdout
    seen = {"node": socket.gethostname(), "uid": os.getuid(), "words": words, "files": files, "variables": dict(os.environ), "argvs": argvs}
    seen["parcels"] = [describe_entry(parcel)[:2] for parcel in Path("/var/tmp").glob("osvc-ha-sent-*")]
    print(json.dumps(seen), flush=True)
    if os.path.exists("/run/then"):
        os.execvp("sh", ["sh", "/run/then"])


def run(words):
    if words[0] == "exec":
        os.execvp(words[2], words[2:])
    if words[0] in ("status", "doctor", "update", "restore", "run"):
        return record_call(words)
    if words[0] == "answer":
        from osvc_ha.plugins.terminal import options
        from osvc_ha.project import records

        options.Source.read = read_cluster
        records.find_record = lambda project, host: RECORD if project == "shop" else None
    return main()
