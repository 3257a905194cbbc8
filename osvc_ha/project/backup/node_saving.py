"""One node's part of saving a project. It works side by side on its folders and stores, and meets the other nodes in one pause.

The coordinator sends a word, and each node repeats it when it has done that step. STEPS has the words in their order.
"""

from __future__ import annotations

import os
import queue
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_EXCEPTION, Future, ThreadPoolExecutor, wait
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, NamedTuple, Protocol

import msgspec

from osvc_ha.admin.operations.file_copies import run_rsync
from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.sources.images import translate_reference
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.host import Host
from osvc_ha.machine import freezer, scratch
from osvc_ha.machine.dialogues import await_word, send_note
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.interruption import InterruptibleHost
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.planner.registry import load_system
from osvc_ha.plugins.saving import Facts, load_saving
from osvc_ha.project.containers import list_containers
from osvc_ha.project.plan.record import Place

from .folder_layers import copy_file, save_folder
from .points import POINT, name_image, name_place
from .restic import Locked, Repository, Restic

BULK = "bulk"
LAST_CALL = "last call"
PAUSE = "pause"
MOMENT = "moment"
RESUME = "resume"
REST = "rest"
STEPS = (BULK, LAST_CALL, PAUSE, MOMENT, RESUME, REST)
# Each restic takes about 100 MB.
AT_ONCE = 2
SCRATCH = Path("/var/lib/osvc_ha/saving")
TOO_LONG = f"the pause has taken more than {freezer.LONGEST_PAUSE} s, so the containers went on; replicate busy folders by snapshots"


class Sink(Protocol):
    """Takes one layer. Returns its bytes."""

    def __call__(self, folder: Path, name: str, excluded: Sequence[str]) -> int:
        """name: of the layer."""


class IntoRepository(msgspec.Struct, tag=True):
    """Says that each layer becomes a snapshot of a restore point."""

    repository: Repository
    point: str


class IntoFolder(msgspec.Struct, tag=True):
    """Says that each layer is copied into a folder of its own, below a root on a node."""

    node: str
    root: str


Destination = IntoRepository | IntoFolder


class Saved(NamedTuple):
    """Holds what a node has saved. parts: name -> its facts and bytes."""

    parts: dict[str, dict[str, Any]]
    notes: list[str]


@answerable
def save_parts(host: Host, project: str, places: Sequence[Place], images: Sequence[str], destination: Destination) -> Saved:
    """Save folders, stores and images, as a dialogue: send a note after each step, and wait for the word to go on."""
    interruptible = InterruptibleHost()
    orders = Orders(LONGEST, lambda line: None, interruptible)
    words = queue.SimpleQueue[str | None]()

    def listen() -> None:
        """The caller's end also ends a copy that runs."""
        while word := await_word(None):
            words.put(word)
        words.put(None)
        interruptible.interrupt()

    def meet(step: str) -> None:
        send_note(step)
        if words.get() is None:
            raise ApplyError("the node that leads the backup is gone")

    work = Work(project, _make_sink(destination, orders), isinstance(destination, IntoRepository), orders)
    threading.Thread(target=listen, daemon=True).start()
    return work.run(places, images, meet, interruptible.interrupt)


def _make_sink(destination: Destination, orders: Orders) -> Sink:
    if isinstance(destination, IntoRepository):
        restic = Restic(destination.repository, orders.local, orders.host)
        tags = [f"{POINT}={destination.point}"]
        return lambda folder, name, excluded: restic.add_folder(folder, name, tags, excluded)

    def copy(folder: Path, name: str, excluded: Sequence[str]) -> int:
        run_rsync(str(folder), destination.root, name, destination.node, orders, "--sparse", *(f"--exclude=/{path}" for path in excluded))
        return 0

    return copy


class _Ended(Exception):
    """Another part has failed, or the coordinator is gone."""


class _Part:
    """Is the Saver of one folder or store."""

    def __init__(self, name: str, scratch: Path, trusted: str, work: Work) -> None:
        self.scratch = scratch
        self.size = 0
        self._layers = 0
        self._name = name
        self._trusted = trusted
        self._work = work

    def add(self, folder: Path, excluded: Sequence[str] = ()) -> None:
        """Only the path above a store's directory may have links."""
        if self._trusted and folder.is_relative_to(self._trusted):
            folder = Path(os.path.realpath(self._trusted), folder.relative_to(self._trusted))
        self._layers += 1
        self.size += self._work.take_layer(folder, f"{self._name}.{self._layers}", excluded)

    def await_last_call(self) -> None:
        """Wait for that step."""
        self._work.pass_gate(LAST_CALL, self)

    @contextmanager
    def moment(self) -> Iterator[None]:
        """The pause ends when each part has left its context."""
        self._work.pass_gate(MOMENT, self)
        yield
        self._work.pass_gate(REST, self)


class Work:
    """Saves the parts of this node. pauses: false while nothing runs that could write."""

    def __init__(self, project: str, sink: Sink, pauses: bool, orders: Orders) -> None:
        self._sink = sink
        self._pauses = pauses
        self._orders = orders
        self._host = orders.host
        self._scratch = Path(os.path.realpath(SCRATCH), project)
        self._turn = threading.Semaphore(AT_ONCE)
        self._changed = threading.Condition()
        # The last step that the coordinator has opened, and the step at which each part waits.
        self._step = 0
        self._is_ended = False
        self._waiting = dict[object, int]()

    def take_layer(self, folder: Path, name: str, excluded: Sequence[str]) -> int:
        """Give a layer to the sink, a few at a time."""
        with self._turn:
            if self._is_ended:
                raise _Ended
            return self._sink(folder, name, excluded)

    def pass_gate(self, step: str, part: object) -> None:
        """Wait until the coordinator has come to a step."""
        with self._changed:
            self._waiting[part] = STEPS.index(step)
            self._changed.notify_all()
            self._changed.wait_for(lambda: self._is_ended or self._step >= STEPS.index(step))
            if self._is_ended:
                raise _Ended

    def run(self, places: Sequence[Place], images: Sequence[str], meet: Callable[[str], None], end: Callable[[], None]) -> Saved:
        """Return the facts and the size of each part. meet: says that a step is done, and waits for the next. end: kills our programs."""
        self._host.remove_tree(self._scratch)
        self._scratch.mkdir(0o700, parents=True)
        with ThreadPoolExecutor(len(places) + 1) as pool, ExitStack() as stack:
            stack.callback(Host().remove_tree, self._scratch)
            parts = {place: self._make_part(place) for place in places}
            saves = {part: pool.submit(self._save_place, place, part) for place, part in parts.items()}
            try:
                for save in saves.values():
                    save.add_done_callback(lambda _: self._wake())
                notes = self._take_steps(saves, places, meet)
                wait(saves.values(), return_when=FIRST_EXCEPTION)
                results = {name_place(place): {"facts": saves[part].result(), "bytes": part.size} for place, part in parts.items()}
                for identity in images:
                    self._save_image(identity)
                return Saved(results, notes)
            finally:
                with self._changed:
                    self._is_ended = True
                    self._changed.notify_all()
                end()
                wait(saves.values())

    def _wake(self) -> None:
        with self._changed:
            self._changed.notify_all()

    def _take_steps(self, saves: Mapping[_Part, Future[Facts]], places: Sequence[Place], meet: Callable[[str], None]) -> list[str]:
        def do_step(step: str) -> None:
            def is_done() -> bool:
                for save in (save for save in saves.values() if save.done()):
                    save.result()
                return all(save.done() or self._waiting.get(part, 0) > self._step for part, save in saves.items())

            with self._changed:
                self._step = STEPS.index(step)
                self._changed.notify_all()
                self._changed.wait_for(is_done)
            meet(step)

        do_step(BULK)
        cgroups = self._find_writers(places) if self._pauses else set()
        do_step(LAST_CALL)
        with freezer.taking_turn(alone=True), freezer.pausing(freezer.choose_freezers({*map(Path, filter(None, cgroups))}), TOO_LONG):
            do_step(PAUSE)
            do_step(MOMENT)
        do_step(RESUME)
        with self._changed:
            self._step = STEPS.index(REST)
            self._changed.notify_all()
        if "" in cgroups:
            return [f"{self._orders.local} has no cgroup v2 for its containers, so they were not paused; boot with cgroup v2"]
        return []

    def _find_writers(self, places: Sequence[Place]) -> set[str]:
        """Only those containers are paused that write to a folder. Without them no file comes or goes."""
        cluster = self._orders.read()
        top = freezer.find_top()
        project = self._scratch.name
        names = {f"{project}.{place.container}" for place in places if place.is_written and not place.system}
        own = (list_containers(service) for path, service in cluster.objects.items() if path.startswith(f"{project}/"))
        together = (several for several in own if names & {container.name for container in several})
        found = (open_engine(one.engine, self._host).find_container(one.name) for several in together for one in several)
        return {freezer.locate_own_cgroup(container.pid, top, self._host) for container in found if container and container.pid}

    def _read_store_config(self, place: Place) -> Any:
        return read_config(load_system(place.system), self._orders.read().object(place.service))

    def _make_part(self, place: Place) -> _Part:
        (own := self._scratch / name_place(place)).mkdir(0o700)
        return _Part(name_place(place), own, self._read_store_config(place).directory if place.system else "", self)

    def _save_place(self, place: Place, part: _Part) -> Facts:
        try:
            if place.system:
                return load_saving(place.system).save(self._read_store_config(place), self._orders.read(), part, self._host)
            if not os.path.exists(place.current):
                raise ApplyError(f"{place.current} is missing; repeat the deploy if the project no longer has it")
            if place.is_written and self._pauses:
                return save_folder(place.current, part, self._host)
            path = Path(os.path.realpath(place.current))
            facts = {} if path.is_dir() else copy_file(path, part.scratch, self._host)
            part.add(part.scratch if facts else path)
            return facts
        except Locked:
            raise
        except (HaError, OSError) as error:
            raise ApplyError(f"{place.title}: {error}") from error

    def _save_image(self, identity: str) -> None:
        with scratch.folder(self._host, self._scratch) as folder:
            own = translate_reference(DOCKER, identity, self._host)
            open_engine(DOCKER, self._host, LONGEST).save_image(own, folder / "image.tar")
            self.take_layer(folder, name_image(identity), ())
