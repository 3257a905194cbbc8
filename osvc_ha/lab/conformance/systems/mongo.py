"""How ``osvc-ha conformance`` tries MongoDB: a replica set with one member."""

from __future__ import annotations

from osvc_ha.lab.conformance.bodies import Processes
from osvc_ha.lab.conformance.held import unready
from osvc_ha.lab.conformance.subject import Keywords, Place, Subject
from osvc_ha.lab.mongo_program import find_mongod, why_no_mongod


def _make_keywords(place: Place) -> Keywords:
    return {
        "replica_set": "conformance",
        "port": str(place.ports[0]),
        "directory": str(place.home / "mongo"),
        "mongod": find_mongod() or "mongod",
        "allow_addresses": "true",
        # The least that mongod accepts, since the machine may be busy with other things.
        "cache_mb": "256",
        "oplog_mb": "990",
        "ready_timeout": "40",
        "seedlists": str(place.home / "seedlists"),
    }


def _find_lack(given: Keywords) -> str:
    why = "" if "mongod" in given else why_no_mongod()
    return f"{why}: install MongoDB, or name the program by --set mongod=<path>" if why else ""


MONGO = Subject(
    system="mongo",
    about="a replica set with one member",
    wants="mongod on the path, or `--set mongod=`",
    keywords=_make_keywords,
    programs=("mongod",),
    wrong=("port", "http"),
    owned=("mongo/mongod.conf", "mongo/mongod.pid"),
    body=Processes(),
    stays=("mongo/purged/*",),
    restless=("*.log", "mongo/data/*"),
    lacking=_find_lack,
    unready=unready("mongod", ready_timeout="2"),
    seconds=120.0,
)
SUBJECTS = {"mongo": MONGO}
