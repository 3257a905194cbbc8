"""etcd's API of version 3, as JSON: keys and values are in base64, numbers are texts, and zero and false are left out."""

from __future__ import annotations

import base64
import contextlib
import os
import re
from collections.abc import Iterable
from typing import Any

from osvc_ha.machine.accounts import plain_environment
from osvc_ha.machine.http_api import Api, Login
from osvc_ha.planner.errors import ObserveError

# Without it, a member that has no leader waits for one instead of saying so.
WITH_LEADER = {"Grpc-Metadata-hasleader": "true"}
# etcd 3.4 refuses these CPUs unless it is told, as Debian's unit does.
CPUS = {"aarch64": "arm64", "armv7l": "arm", "i686": "386", "riscv64": "riscv64", "s390x": "s390x"}
ROOT = "root"
# A member answers this without a majority, which a login would need.
STATUS = "maintenance/status"
NEEDS_TOKEN = re.compile("user name is empty|invalid auth token|revision of auth store is old")
REFUSED = re.compile("authentication failed|authentication is not enabled|permission denied|user name is empty")
# A login is a write on all members, so a process that stays keeps its tokens.
_TOKENS: dict[tuple[str, Login | None], str] = {}


class Refused(ObserveError):
    """etcd has answered, and does not let this user do that."""


def server_environment(user: str) -> dict[str, str]:
    """Return the variables that etcd is started with."""
    cpu = CPUS.get(os.uname().machine)
    return {**plain_environment(user), **({"ETCD_UNSUPPORTED_ARCH": cpu} if cpu else {})}


def call(member: Api, route: str, **body: Any) -> dict[str, Any]:
    """Return one call to one member, after a login where etcd asks for one. ObserveError with etcd's words."""
    status, answer = member.call("POST", f"/v3/{route}", body, None if route == STATUS else _make_headers(member))
    if status != 200 and member.login and NEEDS_TOKEN.search(str(answer.get("message"))):
        log_in(member)
        status, answer = member.call("POST", f"/v3/{route}", body, _make_headers(member))
    if status != 200:
        words = str(answer.get("message", status))
        raise (Refused if REFUSED.search(words) else ObserveError)(f"{member.url}: {words}")
    return answer


def log_in(member: Api) -> None:
    """Get a new token for the member's login. Refused also where etcd asks for none."""
    assert member.login
    answer = call(member._replace(login=None), "auth/authenticate", name=member.login.user, password=member.login.password)
    _TOKENS[member.url, member.login] = answer["token"]


def _make_headers(member: Api) -> dict[str, str]:
    token = _TOKENS.get((member.url, member.login))
    # Without Accept, the gateway logs in by the member's own certificate, and etcd would not ask for a token.
    return {**WITH_LEADER, "Accept": "application/json", **({"Authorization": token} if token else {})}


def is_let_in(member: Api, key: str) -> bool:
    """May the member's login, or a client without one, read a key? ObserveError when etcd does not say."""
    try:
        call(member, "kv/range", key=_coded(key), serializable=True, count_only=True)
    except Refused:
        return False
    return True


class Keys:
    """The keys below a prefix, at whichever member answers."""

    def __init__(self, members: Iterable[Api], prefix: str) -> None:
        self.members = list(members)
        self._prefix = prefix

    def read(self) -> dict[str, str]:
        """Return all of them, without the prefix, as a majority has them."""
        found = self._call("kv/range", **self._all()).get("kvs", ())
        return {_text(pair["key"])[len(self._prefix) :]: _text(pair.get("value", "")) for pair in found}

    def put(self, key: str, value: str, seconds: int = 0) -> None:
        """Write one. seconds: etcd deletes it after so long."""
        lease = self._call("lease/grant", TTL=seconds)["ID"] if seconds else 0
        self._call("kv/put", key=self._key(key), value=_coded(value), lease=lease)

    def change(self, key: str, old: str | None, new: str | None, *touched: str, revokes: bool = False) -> None:
        """Change one, unless somebody else has meanwhile. None: it does not exist.

        touched: keys that get a new revision with it. revokes: the lease of a deleted key ends too.
        """
        named = {"key": self._key(key)}
        same = {"target": "CREATE", "create_revision": 0} if old is None else {"target": "VALUE", "value": _coded(old)}
        then = {"request_delete_range": {**named, "prev_kv": True}} if new is None else {"request_put": {**named, "value": _coded(new)}}
        touches = ({"request_put": {"key": self._key(name), "ignore_value": True}} for name in touched)
        answer = self._call("kv/txn", compare=[{**named, **same}], success=[then, *touches])
        if revokes and answer.get("succeeded"):
            for pair in answer["responses"][0]["response_delete_range"].get("prev_kvs", ()):
                self._call_unless("lease not found", "lease/revoke", ID=pair.get("lease", 0))

    def clear(self, below: str = "") -> None:
        """Delete all that begin so."""
        self._call("kv/deleterange", **self._all(below))

    def after(self, key: str, known: str, seconds: float) -> str:
        """Return the value of one, as soon as it is not the known one, or after these seconds. "" when it does not exist."""
        now = self._call("kv/range", key=self._key(key))
        if _value(now) != known:
            return _value(now)
        asked = {"create_request": {"key": self._key(key), "start_revision": int(now["header"]["revision"]) + 1}}
        with (
            contextlib.suppress(ObserveError),
            self.members[0]._replace(seconds=seconds).stream("POST", "/v3/watch", asked, _make_headers(self.members[0])) as (_, lines),
        ):
            next((line for line in lines if b'"events"' in line), None)
        return _value(self._call("kv/range", key=self._key(key)))

    def admit_user(self, login: Login) -> None:
        """Make a user who may read and write these keys, and no others. Other nodes may do the same meanwhile."""
        name = login.user
        secret = {"name": login.user, "password": login.password}
        self._call_unless("already exists", "auth/role/add", name=name)
        self._call("auth/role/grant", name=name, perm={"permType": "READWRITE", **self._all()})
        if not self._call_unless("already exists", "auth/user/add", **secret):
            self._call("auth/user/changepw", **secret)
        self._call("auth/user/grant", user=name, role=name)

    def remove_user(self, name: str) -> None:
        """Undo that."""
        self._call_unless("not found", "auth/user/delete", name=name)
        self._call_unless("not found", "auth/role/delete", role=name)

    def _call_unless(self, harmless: str, route: str, **body: Any) -> bool:
        try:
            self._call(route, **body)
        except ObserveError as error:
            if harmless not in str(error):
                raise
            return False
        return True

    def _key(self, key: str) -> str:
        return _coded(self._prefix + key)

    def _all(self, below: str = "") -> dict[str, str]:
        first = self._prefix + below
        return {"key": _coded(first), "range_end": _coded(first[:-1] + chr(ord(first[-1]) + 1))}

    def _call(self, route: str, **body: Any) -> dict[str, Any]:
        troubles = []
        for _ in range(len(self.members)):
            try:
                return call(self.members[0], route, **body)
            except ObserveError as error:
                troubles.append(str(error))
                self.members.append(self.members.pop(0))
        raise ObserveError("; ".join(troubles) or "no member of etcd is on a living node")


def _value(answer: dict[str, Any]) -> str:
    return "".join(_text(pair.get("value", "")) for pair in answer.get("kvs", ()))


def _coded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def _text(coded: str) -> str:
    return base64.b64decode(coded).decode(errors="replace")
