"""A snapshot in an etcd of its own, in which its keys can be read and deleted."""

from __future__ import annotations

import base64
import json
import shutil
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from osvc_ha.cluster.types import Cluster, short_name
from osvc_ha.host import Host
from osvc_ha.machine import distance, scratch
from osvc_ha.machine.connect import reach
from osvc_ha.machine.etcd_api import ROOT, server_environment
from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.systems.etcd.config import Config
from osvc_ha.systems.etcd.state import MB

from .process import matters
from .snapshots import run, unpack

# etcd wants a port even for a unix socket, whose file is then named so.
CLIENTS = "unix://clients:0"
PEERS = "unix://peers:0"


class Copy(NamedTuple):
    """Describes a copy of etcd's data. home: the folder of that etcd. login: the options of etcdctl."""

    config: Config
    home: Path
    host: Host
    login: Sequence[str]

    def ask(self, *words: str) -> str:
        """Return what etcdctl prints."""
        program = shutil.which(self.config.etcdctl) or self.config.etcdctl
        return run(self.host, "/usr/bin/env", "-C", str(self.home), program, *self.login, "--command-timeout=100s", *words)

    def list_keys(self) -> list[str]:
        """Return all keys."""
        return [_text(pair["key"]) for pair in self._get("", "--keys-only")]

    def below(self, prefix: str) -> dict[str, str]:
        """Return the keys that begin so, without the prefix, and their values."""
        return {_text(pair["key"])[len(prefix) :]: _text(pair.get("value", "")) for pair in self._get(prefix)}

    def without(self, prefixes: Iterable[str]) -> Path:
        """Return a snapshot without the keys that begin so."""
        for prefix in prefixes:
            self.ask("del", "--prefix", "--", prefix)
        self.ask("snapshot", "save", "without.db")
        return self.home / "without.db"

    def answers(self) -> bool:
        """Does it serve?"""
        with suppress(ApplyError):
            return (self.home / CLIENTS.rpartition("/")[2]).exists() and bool(self.ask("get", "any", "--write-out=json"))
        return False

    def _get(self, prefix: str, *more: str) -> list[dict[str, Any]]:
        return list(json.loads(self.ask("get", "--prefix", "--write-out=json", *more, "--", prefix)).get("kvs", ()))


@contextmanager
def opened(config: Config, file: Path, host: Host, parent: Path = scratch.PARENT) -> Iterator[Copy]:
    """The file stays as it is."""
    with scratch.folder(host, parent) as home:
        unpack(config, file, home / "data", host)
        url, serving, login = _make_root(home, host) if config.logins else (CLIENTS, (), ())
        urls = f"--listen-client-urls={url}", f"--advertise-client-urls={url}", f"--listen-peer-urls={PEERS}", *serving
        quick = "--election-timeout=100", "--heartbeat-interval=10"
        argv = (config.etcd, "--data-dir=data", *urls, *quick, f"--quota-backend-bytes={8192 * MB}", "--logger=zap", "--log-outputs=stderr")
        copy = Copy(config, home, host, (f"--endpoints={url}", *login))
        with scratch.server(argv, home, copy.answers, host, variables=server_environment(""), matters=matters):
            yield copy


def _make_root(home: Path, host: Host) -> tuple[str, Sequence[str], Sequence[str]]:
    """Return the URL, and the options of etcd and etcdctl, that let root in by a certificate. The copy may have another password."""
    # Not at the top: only a service with logins needs cryptography here.
    from osvc_ha.machine.issuing import self_signed

    cert = home / "root.crt"
    key = home / "root.key"
    for file, text in zip((cert, key), self_signed(ROOT, ("clients",))):
        host.replace(file, text, 0o600)
    serving = f"--trusted-ca-file={cert}", f"--cert-file={cert}", f"--key-file={key}", "--client-cert-auth=true"
    return CLIENTS.replace("unix", "unixs"), serving, (f"--cert={cert}", f"--key={key}", "--insecure-skip-tls-verify")


def _text(coded: str) -> str:
    return base64.b64decode(coded).decode(errors="replace")


# Patroni's keys in a snapshot. They are never restored.
#
# They say who led, and which replicas had all commits, when the snapshot was saved. A Patroni that finds its own name as the leader
# promotes itself without an election, however far behind it is. Without the keys the nodes compare their data before one of them starts.
# That needs them stopped.

SECONDS = 3.0


def clusters(copy: Copy) -> list[str]:
    """Return the prefix of each cluster's keys. Patroni keeps the identifier of the database in `initialize`."""
    names = set(copy.list_keys())
    found = sorted(name.removesuffix("initialize") for name in names if name.endswith("/initialize"))
    return [scope for scope in found if f"{scope}config" in names and copy.below(scope)["initialize"].isdecimal()]


def refuse_running(prefixes: Sequence[str], copy: Copy, cluster: Cluster) -> None:
    """Raise UnsafePlan while a member of one of these clusters answers, or OpenSVC runs one that the snapshot does not know."""
    for prefix in prefixes:
        scope = prefix.split("/")[-2]
        path = next((path for path in cluster.objects if short_name(path) == scope), "")
        running = {name for name, url in _members(copy.below(prefix)) if _listens(url)} | set(cluster.staying(path) if path else ())
        if running:
            raise UnsafePlan(
                f"Patroni's cluster {scope} runs on {' '.join(sorted(running))}, and a replica that is behind could become its leader; "
                f"stop {path or 'it'} on all nodes first"
            )


def _members(keys: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Names, and the URLs of their REST API. `failsafe` also has those that were stopped at that time."""
    for key, text in keys.items():
        with suppress(ValueError, KeyError, TypeError, AttributeError):
            if key == "failsafe":
                yield from json.loads(text).items()
            elif key.startswith("members/"):
                yield key.removeprefix("members/"), json.loads(text)["api_url"]


def _listens(url: str) -> bool:
    with suppress(OSError, ValueError):
        place = urlsplit(url)
        reach(place.hostname or "", place.port or 0, distance.allow(SECONDS, 1.5, place.hostname or "")).close()
        return True
    return False
