"""Looks at Patroni, PostgreSQL and etcd, and does the steps. Decisions are in plan/."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import distance, logs
from osvc_ha.machine.port_holders import pid_at
from osvc_ha.machine.postgres_programs import major_of, programs_for
from osvc_ha.machine.processes import age_of
from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.types import Step, Verb
from osvc_ha.systems.patroni.config import DATA, LOG, Config, parse
from osvc_ha.systems.patroni.plan import desired
from osvc_ha.systems.patroni.state import Actual, Server
from osvc_ha.systems.patroni.state.image import Choice
from osvc_ha.systems.patroni.state.keys import Stored

from . import confirming, disk, handover, images, members, process, repository, store
from .given import read_given

DO = {**confirming.DO, **disk.DO, **handover.DO, **members.DO, **process.DO, **repository.DO, **store.DO}


def parse_here(keywords: Mapping[str, str]) -> Config:
    """Run ``parse``, with this node's directory for `programs = auto`."""
    config = parse(keywords)
    return config if config.image else replace(config, programs=programs_for(config.programs, config.file(DATA)))


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return what the members and etcd say, then this node's processes and files: a death during the check is seen."""
    wanted = desired(config, cluster, Verb.FOLLOW)
    given = read_given(config, host, wanted.addresses[wanted.local])
    answers, closed = members.ask_all(wanted, given)
    actual = Actual(given=given, answers=answers, closed=closed, now=host.now(), round_trips=distance.measured(wanted.addresses))
    try:
        keys = store.keys_of(wanted, given)
        actual = replace(actual, stored=Stored(keys.read()))
        # A Patroni that keeps its key fresh is let in.
        if given.etcd_root and not (wanted.local in answers and wanted.local in actual.stored.members):
            actual = replace(actual, barred=store.is_barred(wanted, given, keys))
    except ObserveError as error:
        actual = replace(actual, no_etcd=str(error))
    if wanted.local in answers and answers[wanted.local].state == "running":
        actual = replace(actual, server=members.ask_server(wanted, wanted.local, host))
    elif wanted.local in answers and answers[wanted.local].state == "unknown":
        # That is also all that Patroni says when its login is refused.
        actual = replace(actual, server=Server(members.ask_server(wanted, wanted.local, host).trouble or actual.server.trouble))
    if actual.server.writable and actual.stored.leader == wanted.local:
        actual = replace(actual, etcd_heir=store.heir(wanted, given), strays=members.find_stray_servers(wanted, answers, host))
        actual = replace(actual, others=members.others(wanted, answers, host))
    if not config.launch:
        return replace(actual, age=age_of(pid_at(wanted.addresses[wanted.local], config.rest_port, host), host))
    pid = process.find(config, host)
    actual = replace(
        actual,
        pid=pid,
        age=age_of(pid, host),
        major=major_of(config.programs, host) if config.programs and answers.keys() - {wanted.local} and actual.server.trouble else 0,
        choice=images.choose_image(config, actual.stored, bool(pid), host) if config.image else Choice(),
        postmaster=process.postmaster(config, host),
        files={name: text for name in disk.WRITTEN if (text := host.read(config.file(name), lossy=True)) is not None},
        last_error=process.last_error(config),
        long_log=logs.is_long(config.file(LOG)),
    )
    return replace(actual, disk=disk.read_disk(actual, wanted, host))


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step. Waiting is looking again."""
    if step.do != "wait":
        DO[step.do](step.context, step, host)
