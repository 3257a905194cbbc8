"""How ``osvc-ha conformance`` tries etcd: a cluster of one member."""

from __future__ import annotations

from osvc_ha.lab.conformance.bodies import Processes
from osvc_ha.lab.conformance.held import unready
from osvc_ha.lab.conformance.subject import Keywords, Place, Subject, with_password
from osvc_ha.systems.etcd.config import CA, MEMBER


def _make_keywords(place: Place) -> Keywords:
    ports = dict(zip(("port", "peer_port"), map(str, place.ports)))
    return {**ports, "directory": str(place.home / "etcd"), "password_file": str(place.password_file), "election_timeout": "100"}


ETCD = Subject(
    system="etcd",
    about="a cluster of one member, with TLS",
    wants="etcd, etcdctl",
    keywords=_make_keywords,
    programs=("etcd",),
    wrong=("port", "http"),
    owned=(f"etcd/{CA}", f"etcd/{MEMBER}"),
    body=Processes(),
    restless=("*.log", "etcd/data/*"),
    prepare=with_password,
    unready=unready("etcd", "etcd", ready_timeout="2"),
)
SUBJECTS = {"etcd": ETCD}
