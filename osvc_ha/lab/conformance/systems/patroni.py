"""How ``osvc-ha conformance`` tries Patroni: one member, with a new etcd beside it for each case."""

from __future__ import annotations

from osvc_ha.host import Host
from osvc_ha.lab.conformance.bodies import Processes
from osvc_ha.lab.conformance.held import unready
from osvc_ha.lab.conformance.subject import Keywords, Place, Subject, with_password
from osvc_ha.lab.postgres_programs import find_programs, server_account, why_no_patroni
from osvc_ha.lab.programs import find_program
from osvc_ha.machine.etcd_api import server_environment
from osvc_ha.planner.values import joined
from osvc_ha.systems.patroni.config import YML


def _make_keywords(place: Place) -> Keywords:
    return {
        "port": str(place.ports[0]),
        "rest_port": str(place.ports[1]),
        "etcd_hosts": joined(place.address, place.ports[2]),
        "directory": str(place.home / "pg"),
        "socket_dir": str(place.home / "socket"),
        "password_file": str(place.password_file),
        "patroni": find_program("patroni") or "patroni",
        "programs": str(find_programs()),
        "user": server_account(),
        "loop_wait": "1",
        "ready_timeout": "50",
        "stop_timeout": "5",
        "remove_data": "true",
    }


def _start_etcd(place: Place, keywords: Keywords) -> None:
    host = Host()
    data = place.beside / "etcd"
    with_password(place, keywords)
    Processes().end(data)
    host.remove_tree(data)
    clients = f"http://{joined(place.address, place.ports[2])}"
    peers = f"http://{joined(place.address, place.ports[3])}"
    urls = f"--listen-client-urls={clients}", f"--advertise-client-urls={clients}", f"--listen-peer-urls={peers}"
    host.launch(["etcd", f"--data-dir={data}", *urls], place.beside / "etcd.log", server_environment(""))


PATRONI = Subject(
    system="patroni",
    about="a cluster of one member",
    wants="patroni, etcd, and PostgreSQL as for `postgres`",
    keywords=_make_keywords,
    programs=("patroni", "programs"),
    wrong=("ttl", "5"),
    owned=(f"pg/{YML}",),
    body=Processes(passing=("postgres: *", "*multiprocessing*", "*/pg_*", "(gone)", "")),
    restless=("*.log", "pg/postgres/*"),
    lacking=why_no_patroni,
    prepare=_start_etcd,
    unready=unready("patroni", ready_timeout="5", stop_timeout="1"),
    seconds=120.0,
)
SUBJECTS = {"patroni": PATRONI}
