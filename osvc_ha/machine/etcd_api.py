"""etcd's API of version 3, as JSON: keys and values are in base64, numbers are texts, and zero and false are left out."""

from __future__ import annotations

import base64
import contextlib
import os
from collections.abc import Iterable
from typing import Any, Dict, Optional

from osvc_ha.machine.accounts import plain_environment
from osvc_ha.machine.http_api import Api
from osvc_ha.planner.errors import ObserveError

# Without it, a member that has no leader waits for one instead of saying so.
WITH_LEADER = {"Grpc-Metadata-hasleader": "true"}
# etcd 3.4 refuses these CPUs unless it is told, as Debian's unit does.
CPUS = {"aarch64": "arm64", "armv7l": "arm", "i686": "386", "riscv64": "riscv64", "s390x": "s390x"}


def server_environment(user: str) -> Dict[str, str]:
    """Return the variables that etcd is started with."""
    cpu = CPUS.get(os.uname().machine)
    return {**plain_environment(user), **({"ETCD_UNSUPPORTED_ARCH": cpu} if cpu else {})}


def call(member: Api, route: str, **body: Any) -> Dict[str, Any]:
    """Return one call to one member. ObserveError with etcd's words."""
    status, answer = member.call("POST", f"/v3/{route}", body, None if route == "maintenance/status" else WITH_LEADER)
    if status != 200:
        raise ObserveError(f"{member.url}: {answer.get('message', status)}")
    return answer


class Keys:
    """The keys below a prefix, at whichever member answers."""

    def __init__(self, members: Iterable[Api], prefix: str) -> None:
        self.members, self._prefix = list(members), prefix

    def read(self) -> Dict[str, str]:
        """Return all of them, without the prefix, as a majority has them."""
        found = self._call("kv/range", **self._all()).get("kvs", ())
        return {_text(pair["key"])[len(self._prefix) :]: _text(pair.get("value", "")) for pair in found}

    def put(self, key: str, value: str, seconds: int = 0) -> None:
        """Write one. seconds: etcd deletes it after so long."""
        lease = self._call("lease/grant", TTL=seconds)["ID"] if seconds else 0
        self._call("kv/put", key=self._key(key), value=_coded(value), lease=lease)

    def change(self, key: str, old: Optional[str], new: Optional[str], *touched: str) -> None:
        """Change one, unless somebody else has meanwhile. None: it does not exist. touched: keys that get a new revision with it."""
        named = {"key": self._key(key)}
        same = {"target": "CREATE", "create_revision": 0} if old is None else {"target": "VALUE", "value": _coded(old)}
        then = {"request_delete_range": named} if new is None else {"request_put": {**named, "value": _coded(new)}}
        touches = ({"request_put": {"key": self._key(name), "ignore_value": True}} for name in touched)
        self._call("kv/txn", compare=[{**named, **same}], success=[then, *touches])

    def clear(self, below: str = "") -> None:
        """Delete all that begin so."""
        self._call("kv/deleterange", **self._all(below))

    def after(self, key: str, known: str, seconds: float) -> str:
        """Return the value of one, as soon as it is not the known one, or after these seconds. "" when it does not exist."""
        now = self._call("kv/range", key=self._key(key))
        if _value(now) != known:
            return _value(now)
        asked = {"create_request": {"key": self._key(key), "start_revision": int(now["header"]["revision"]) + 1}}
        with contextlib.suppress(ObserveError), self.members[0]._replace(seconds=seconds).stream("POST", "/v3/watch", asked) as (_, lines):
            next((line for line in lines if b'"events"' in line), None)
        return _value(self._call("kv/range", key=self._key(key)))

    def _key(self, key: str) -> str:
        return _coded(self._prefix + key)

    def _all(self, below: str = "") -> Dict[str, str]:
        first = self._prefix + below
        return {"key": _coded(first), "range_end": _coded(first[:-1] + chr(ord(first[-1]) + 1))}

    def _call(self, route: str, **body: Any) -> Dict[str, Any]:
        troubles = []
        for _ in range(len(self.members)):
            try:
                return call(self.members[0], route, **body)
            except ObserveError as error:
                troubles.append(str(error))
                self.members.append(self.members.pop(0))
        raise ObserveError("; ".join(troubles) or "no member of etcd is on a living node")


def _value(answer: Dict[str, Any]) -> str:
    return "".join(_text(pair.get("value", "")) for pair in answer.get("kvs", ()))


def _coded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def _text(coded: str) -> str:
    return base64.b64decode(coded).decode(errors="replace")
