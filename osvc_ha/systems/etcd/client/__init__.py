"""Looks at etcd, and does the steps. Decisions are in plan/."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import logs, processes
from osvc_ha.machine.etcd_api import call
from osvc_ha.machine.http_api import Closed
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.types import Step, Verb
from osvc_ha.systems.etcd.config import IDENTITY, LOG, Config
from osvc_ha.systems.etcd.plan import desired
from osvc_ha.systems.etcd.state import Actual, Answer, Desired, parse_answer, parse_member

from . import certificates, logins, members, process, snapshots

DO = {**process.DO, **members.DO, **snapshots.DO, "issue": certificates.issue, "require-logins": logins.require_logins}


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return this node's process and files, and what each member says."""
    wanted = desired(config, cluster, Verb.FOLLOW)
    pid = process.find(config, host)
    identity = host.read(config.file(IDENTITY), lossy=True)
    unfit = certificates.unfit(config, host)
    actual = Actual(
        pid,
        processes.age_of(pid, host),
        processes.command_line(pid, host),
        has_data=process.has_data(config, host),
        has_files=bool(process.own_files(config, host)),
        identity=identity if identity is None or identity.isdecimal() else "",
        snapshots=snapshots.ages(config, host),
        unfit=unfit,
        long_log=logs.is_long(config.file(LOG)),
    )
    if not wanted.scope:
        return actual
    silent = {name for name, node in cluster.nodes.items() if node.silent}
    return _with_members(replace(actual, issued=not unfit and certificates.is_issued(wanted, host)), wanted, silent, host)


def _with_members(actual: Actual, wanted: Desired, silent: set[str], host: Host) -> Actual:
    config = wanted.config

    def status(node: str) -> Answer | ObserveError:
        if node in silent:
            return ObserveError("its node is silent")
        try:
            return parse_answer(call(members.api(config, wanted.url(node), host), "maintenance/status"))
        except ObserveError as error:
            return error

    reported = of_each(status, wanted.addresses)
    actual = replace(
        actual,
        answers={node: answer for node, answer in reported.items() if isinstance(answer, Answer)},
        troubles={node: str(error) for node, error in reported.items() if isinstance(error, ObserveError)},
        closed=tuple(node for node, answer in reported.items() if isinstance(answer, Closed)),
    )
    if actual.leader:
        with suppress(ObserveError):
            listed = call(members.api(config, wanted.url(actual.leader), host), "cluster/member/list")
            actual = replace(actual, members=tuple(map(parse_member, listed.get("members", ()))))
        actual = replace(actual, unguarded=config.logins and wanted.local in actual.answers and logins.is_unguarded(wanted, host))
    elif not actual.has_data and not actual.pid:
        said = of_each(lambda node: members.says_empty(node, wanted, host), actual.closed)
        actual = replace(actual, empty=tuple(node for node in said if said[node]))
    return replace(actual, listens=bool(actual.pid) and (wanted.local in actual.answers or members.listens(wanted)))


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step. Waiting is looking again."""
    if step.do != "wait":
        DO[step.do](step.context, step, host)
