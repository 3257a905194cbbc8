"""osvc-ha demo: the main features on this machine."""

from __future__ import annotations

import shutil
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, NamedTuple

import click

from osvc_ha.planner.errors import ApplyError, ConfigError, HaError
from osvc_ha.plugins.terminal import shape

# The programs of the Redis scenes, and their Debian packages.
PROGRAMS = {"redis-server": "redis-server", "redis-sentinel": "redis-sentinel", "haproxy": "haproxy"}
Chosen = Sequence[tuple[int, Any]]


@click.command()
@shape.output
@click.option("--scene", "only", multiple=True, type=int, help="Run only the scene with this number. May be repeated.")
@click.option("--drbd", is_flag=True, help="Run the DRBD scenes, with real DRBD between User-Mode-Linux nodes.")
@click.option("--keep-going/--stop-at-failure", default=True, show_default=True, help="Continue after a failed scene.")
def command(form: str, only: tuple[int, ...], drbd: bool, keep_going: bool) -> None:
    """Start three nodes on loopback addresses, each with redis-server, Sentinel and HAProxy. Inject the faults of
    production under load, and print what the clients saw. Then do the same with a MongoDB replica set, a web service and
    PostgreSQL, if mongod, traefik and patroni are installed. Nothing is left behind.

    Exit code 0 when every scene was safe and went the intended way: no acknowledged write was lost, one leader
    remained, and the logs show the expected events. A scene that was only slow gets a remark.
    """
    from osvc_ha.lab.report import print_scenes, scene_table

    show = Show(_progress(), only, keep_going)
    began = time.monotonic()
    try:
        if drbd:
            _play_drbd(show)
        else:
            _play_processes(show)
    except HaError:
        if form == "text":
            sys.stdout.writelines(f"{line}\n" for line in scene_table(show.results))
            sys.stdout.flush()
        raise
    passed = show.results and all(result.passed for result in show.results)
    show.say(f"{'all scenes passed' if passed else 'SOME SCENES FAILED'} in {time.monotonic() - began:.0f} s")
    sys.exit(print_scenes(show.results, sys.stdout, form, show.skipped))


@dataclass
class Show:
    """Runs scenes and collects their results. only: the chosen numbers, all if empty. of: the number of scenes."""

    say: Callable[[str], None]
    only: tuple[int, ...]
    keep_going: bool
    of: int = 0
    results: list[Any] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)

    @property
    def over(self) -> bool:
        """Has a scene failed, with --stop-at-failure?"""
        return not self.keep_going and any(not result.passed for result in self.results)

    def chosen(self, scenes: Sequence[Any], first: int) -> list[tuple[int, Any]]:
        """Return the chosen ones of these scenes, with their numbers."""
        numbered = enumerate(scenes, first)
        return [] if self.over else [(number, scene) for number, scene in numbered if not self.only or number in self.only]

    def run(self, scenes: Chosen, play: Callable[[Any, int], Any]) -> None:
        """Run scenes, with a line for each."""
        for number, scene in scenes:
            self.say(f"[{number}/{self.of}] {scene.name}")
            result = replace(play(scene, number), number=number)
            self.results.append(result)
            self.say(f"      {'ok' if result.passed else 'FAILED'}: {'; '.join(_figures(result))}")
            for line in (*result.events, *(f"remark: {remark}" for remark in result.remarks)):
                self.say(f"      {line}")
            if self.over:
                break
        self.say("cleaning up")


class Act(NamedTuple):
    """The scenes of one system. missing: why they cannot run here. play: gets the show, and the chosen scenes with their numbers."""

    name: str
    scenes: Sequence[Any]
    missing: str
    play: Callable[[Show, Chosen], None]


def _acts() -> tuple[Act, ...]:
    from osvc_ha.lab import far_lab, far_scenes
    from osvc_ha.lab.http_programs import why_no_traefik
    from osvc_ha.lab.http_scenes import HTTP_SCENES
    from osvc_ha.lab.mongo_program import why_no_mongod
    from osvc_ha.lab.mongo_scenes import MONGO_SCENES
    from osvc_ha.lab.patroni_scenes import PATRONI_SCENES
    from osvc_ha.lab.postgres_programs import why_no_patroni
    from osvc_ha.lab.programs import why_missing
    from osvc_ha.lab.scenes import AUDIT_SCENES, DRILL_SCENES, SCENES

    absent = [f"{name} (apt-get install {package})" for name, package in PROGRAMS.items() if shutil.which(name) is None]
    no_redis = f"{' and '.join(absent)} missing" if absent else ""
    return (
        Act("Redis", SCENES, no_redis, _play_redis),
        Act("MongoDB", MONGO_SCENES, why_no_mongod(), _play_mongo),
        Act("HTTP", HTTP_SCENES, why_no_traefik(), _play_http),
        Act("PostgreSQL", PATRONI_SCENES, why_no_patroni({}) or why_missing("haproxy"), _play_patroni),
        Act("drill", DRILL_SCENES, no_redis, _play_redis),
        Act("far apart", far_scenes.FAR_SCENES, no_redis or far_lab.why_not(), lambda show, chosen: show.run(chosen, far_scenes.show)),
        Act("audit", AUDIT_SCENES, no_redis, _play_redis),
    )


def _play_processes(show: Show) -> None:
    """A scene has the same number on every machine."""
    acts = _acts()
    if all(act.missing for act in acts):
        raise ApplyError(f"the demo cannot run: {'; '.join(dict.fromkeys(act.missing for act in acts))}")
    show.of = sum(len(act.scenes) for act in acts)
    first = 1
    _refuse_others(show)
    for act in acts:
        chosen = show.chosen(act.scenes, first)
        first += len(act.scenes)
        if chosen and act.missing:
            show.say(f"skipping the {act.name} scenes: {act.missing}")
            show.skipped.append(f"The {act.name} scenes were skipped: {act.missing}.")
        elif chosen:
            act.play(show, chosen)


def _refuse_others(show: Show) -> None:
    for number in show.only:
        if not 1 <= number <= show.of:
            raise ConfigError(f"--scene {number}: no such scene; choose 1 to {show.of}")


def _play_drbd(show: Show) -> None:
    from osvc_ha.lab.drbd_scenes import DRBD_SCENES, play
    from osvc_ha.lab.uml.drbd import DrbdLab

    show.of = len(DRBD_SCENES)
    _refuse_others(show)
    chosen = show.chosen(DRBD_SCENES, 1)
    if chosen:
        with DrbdLab() as lab:
            show.say(f"three User-Mode-Linux nodes, {' '.join(lab.names)}, the last one without a disk; files in {lab.directory}")
            began = time.monotonic()
            lab.make()
            show.say(f"DRBD connected and in sync, with a file system, after {time.monotonic() - began:.1f} s; no node is Primary")
            show.run(chosen, lambda scene, number: play(lab, scene, number))


def _play_redis(show: Show, chosen: Chosen) -> None:
    from osvc_ha.lab.processes import Run, reserve
    from osvc_ha.lab.scenes import play

    with Run() as run, reserve(prefer="127.0.1") as reserved:
        lab = _bring_up(run, reserved, show.say)

        def played(scene: Any, number: int) -> Any:
            result = play(lab, scene, number)
            for line in (lab.host.read(run.directory / "verdict") or "").splitlines():
                show.say(f"      {line}")
            return result

        show.run(chosen, played)


def _bring_up(run: Any, reserved: Any, say: Any) -> Any:
    from osvc_ha.lab.redis_lab import Lab

    began = time.monotonic()
    lab = Lab(run, reserved)
    say(f"three nodes on {', '.join(reserved.addresses)}: redis, Sentinel, HAProxy; files in {run.directory}")
    lab.bring_up()
    say(f"cluster ready for a failover after {time.monotonic() - began:.1f} s; clients use port {lab.write_port} of every node")
    return lab


def _play_mongo(show: Show, chosen: Chosen) -> None:
    from osvc_ha.lab.mongo_lab import MongoLab
    from osvc_ha.lab.mongo_scenes import play
    from osvc_ha.lab.processes import Run, reserve

    with Run() as run, reserve() as reserved:
        lab = MongoLab(run, reserved)
        show.say(f"three nodes on {', '.join(reserved.addresses)}: mongod; files in {run.directory}")
        began = time.monotonic()
        lab.start(*lab.nodes)
        lab.await_complete()
        show.say(f"replica set with three votes after {time.monotonic() - began:.1f} s; its writer uses {lab.uri}")
        show.run(chosen, partial(play, lab))


def _play_http(show: Show, chosen: Chosen) -> None:
    from osvc_ha.lab.http_lab import NAME, HttpLab
    from osvc_ha.lab.http_scenes import play
    from osvc_ha.lab.processes import Run, reserve

    with Run() as run, reserve() as reserved:
        lab = HttpLab(run, reserved)
        lab.bring_up()
        show.say(f"three nodes on {', '.join(reserved.addresses)}: Traefik, for https://{NAME}:{lab.write_port}; files in {run.directory}")
        show.run(chosen, partial(play, lab))


def _play_patroni(show: Show, chosen: Chosen) -> None:
    from osvc_ha.lab.patroni_lab import PatroniLab
    from osvc_ha.lab.patroni_scenes import play
    from osvc_ha.lab.processes import Run, reserve

    with Run() as run, reserve() as reserved, (lab := PatroniLab(run, reserved)).opened():
        show.say(f"three nodes on {', '.join(reserved.addresses)}: etcd, Patroni, PostgreSQL, HAProxy; files in {run.directory}")
        lab.bring_up()
        show.say(f"a leader and two synchronous standbys; clients use port {lab.write_port} of every node")
        show.run(chosen, partial(play, lab))


def _figures(result: Any) -> list[str]:
    seen = result.seen
    lost = f"{seen.acked} writes acknowledged, {seen.lost} lost"
    return [f"outage {seen.outage:.2f} s", f"failed per client {seen.failed}", lost] + ([result.why] if result.why else [])


def _progress() -> Any:
    began = time.monotonic()

    def say(line: str) -> None:
        click.echo(f"{time.monotonic() - began:6.1f} s  {line}", err=True)

    return say
