"""How ``osvc-ha conformance`` tries Redis: one server and one Sentinel."""

from __future__ import annotations

from osvc_ha.lab.conformance.bodies import Processes
from osvc_ha.lab.conformance.held import unready
from osvc_ha.lab.conformance.subject import Keywords, Place, Subject


def _make_keywords(place: Place) -> Keywords:
    return {
        "group": "conformance",
        "port": str(place.ports[0]),
        "sentinel_port": str(place.ports[1]),
        "directory": str(place.home / "redis"),
    }


REDIS = Subject(
    system="redis",
    about="one redis-server and one Sentinel",
    wants="redis-server, redis-sentinel",
    keywords=_make_keywords,
    programs=("redis_server", "redis_sentinel"),
    wrong=("port", "http"),
    owned=("redis/server/redis.conf", "redis/server/redis.pid", "redis/sentinel/sentinel.conf", "redis/sentinel/sentinel.pid"),
    body=Processes(),
    stays=("redis/purged/*",),
    restless=("*.log", "*.conf", "*.rdb", "*.aof", "*.manifest"),
    unready=unready("redis_server", "redis-server"),
    seconds=90.0,
)
SUBJECTS = {"redis": REDIS}
