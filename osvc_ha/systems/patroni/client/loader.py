"""Lets this node's Patroni and pgBackRest run in an image that has neither, and may have another libc.

The container sees the node's programs below NODE. A script starts each with the node's own dynamic loader, which is told to use only the
node's libraries. Unlike LD_LIBRARY_PATH, its options do not reach PostgreSQL.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import sys
from pathlib import Path
from typing import NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine.accounts import PATH, plain_environment
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.patroni.config import LOG, SCRIPTS, YML, Config

NODE = "/.node"
AUTHORITIES = "/etc/ssl/certs/ca-certificates.crt"
QUESTION = "import json, sys; print(json.dumps([sys.executable, [sys.prefix, sys.base_prefix], sys.path]))"
# Patroni starts PostgreSQL through multiprocessing, which runs sys.executable and imports this file again.
# As pid 1 it runs itself in a child, which only a fork lets keep these settings. startup/ explains the flag of ssl.
PATRONI = """import sys
sys.executable, sys.path[:] = {python!r}, {path!r}
if __name__ == "__main__":
    import multiprocessing, ssl
    multiprocessing.set_start_method("fork")
    ssl.VERIFY_X509_STRICT = 0
    from patroni.__main__ import main
    main()
"""


class Loan(NamedTuple):
    """Holds what a container gets from the node. scripts: name -> text. paths: are mounted below NODE."""

    scripts: dict[str, str]
    paths: list[str]


def plan_loan(config: Config, patroni: str, host: Host) -> Loan:
    """Return the scripts and mounts for this node. patroni: the path of that program. The script `start` runs it."""
    python, prefixes, search = json.loads(_run([_find_python(patroni, host), "-Ic", QUESTION], host))
    roots = _list_outermost(["/usr", *prefixes])
    packages = [NODE + path for path in map(os.path.realpath, search) if any(Path(path).is_relative_to(root) for root in roots)]
    folder = config.file(SCRIPTS)
    scripts = {
        "python": _write_script(f'exec {_load(python, host)} -ISB -X utf8 "$@"'),
        "patroni": PATRONI.format(python=str(folder / "python"), path=packages),
        "start": _write_script(f"exec {folder}/python {folder}/patroni {config.file(YML)} >>{config.file(LOG)} 2>&1"),
    }
    return _add_pgbackrest(Loan(scripts, roots), host) if config.pgbackrest_config else Loan(scripts, roots)


def _add_pgbackrest(loan: Loan, host: Host) -> Loan:
    if not (program := shutil.which("pgbackrest", path=PATH)):
        return loan
    # It starts its workers by the name that it was called with.
    load = _load(program, host, '--argv0 "$0"')
    script = _write_script(f'SSL_CERT_FILE={NODE}{AUTHORITIES} exec {load} "$@"')
    return Loan({**loan.scripts, "pgbackrest": script}, [*loan.paths, *filter(os.path.exists, [AUTHORITIES])])


def _find_python(patroni: str, host: Host) -> str:
    first = re.match(r"#! *(/\S*python\S*)", host.read(Path(patroni), lossy=True) or "")
    return first[1] if first else sys.executable


def _list_outermost(folders: list[str]) -> list[str]:
    real = set(map(os.path.realpath, folders))
    return sorted(folder for folder in real if real.isdisjoint(map(str, Path(folder).parents)))


def _load(program: str, host: Host, options: str = "") -> str:
    """Return the words of a shell that run one of the node's programs."""
    program = os.path.realpath(program)
    listed = _run(["ldd", program], host)
    loader = re.search(r"(/\S*/ld[\w.-]*\.so\S*) \(", listed)
    if not loader:
        raise ApplyError(f"{program}: `ldd` names no dynamic loader, so it cannot run in an image; use Debian's build")
    folders = dict.fromkeys(NODE + os.path.realpath(os.path.dirname(library)) for library in re.findall(r"=> (/\S+)", listed))
    start = shlex.join((NODE + os.path.realpath(loader[1]), "--inhibit-cache", "--library-path", ":".join(folders)))
    return " ".join(filter(None, (start, options, shlex.quote(NODE + program))))


def _write_script(line: str) -> str:
    return f"#!/bin/sh\n{line}\n"


def _run(argv: list[str], host: Host) -> str:
    done = host.run(argv, env=plain_environment(""))
    if done.code:
        raise ApplyError(f"{argv[0]}: {done.words}")
    return done.out
