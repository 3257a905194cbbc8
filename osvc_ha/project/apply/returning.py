"""Puts a project's files and data where its Compose files expect them, on this node. Whatever is there is renamed, and stays."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path, PurePath

from osvc_ha.agents.orders import Orders
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.engine.values import ContainerDetails
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.project.backup.points import name_point
from osvc_ha.project.plan.record import Place, Record
from osvc_ha.project.translate.containers import is_within

from . import host_names, reading

BITNAMI_VOLUME = re.compile(r"/bitnami/(?:postgresql|mongodb)/?\Z")


class Placing:
    """Moves data into folders and volumes of this node. kept: the new names of what was there."""

    def __init__(self, orders: Orders) -> None:
        self._orders = orders
        self._host = orders.host
        self._suffix = f".before-{name_point(orders.host.now())}"
        self.kept: list[str] = []

    def place_folder(self, staged: Path, source: str) -> None:
        """Move a folder or a file to a path, or into a volume."""
        self._move_in(staged, source if source.startswith("/") else self._make_volume(source))
        self._orders.run(["sync"], seconds=LONGEST)

    def _make_volume(self, name: str) -> str:
        return Docker(self._host, self._orders.seconds).create_volume(name)

    def _set_aside(self, path: str) -> None:
        if os.path.isdir(path) and not os.path.islink(path) and not os.listdir(path):
            os.rmdir(path)
        elif os.path.lexists(path):
            os.rename(path, path + self._suffix)
            self.kept.append(path + self._suffix)

    def _move_in(self, staged: Path, target: str) -> None:
        target = os.path.normpath(target)
        if os.path.ismount(target):
            return self._fill_mount(staged, Path(target))
        self._set_aside(target)
        os.makedirs(os.path.dirname(target), exist_ok=True)
        self._orders.run(["mv", "--no-target-directory", str(staged), target], seconds=LONGEST)
        return None

    def _fill_mount(self, staged: Path, mount: Path) -> None:
        """The top of a file system cannot be renamed."""
        names = [name for name in os.listdir(mount) if name != "lost+found"]
        aside = mount / self._suffix
        aside.mkdir(0o700)
        self.kept.append(str(aside))
        for name in names:
            (mount / name).rename(aside / name)
        self._orders.run(["cp", "--archive", f"{staged}/.", str(mount)], seconds=LONGEST)


class Returning(Placing):
    """Does that once for a whole project. record: with the paths that are wanted here."""

    def __init__(self, record: Record, orders: Orders) -> None:
        super().__init__(orders)
        self._record = record

    def run_compose(self, *words: str) -> str:
        """Run a command of Compose for the project."""
        return reading.run_compose(list(map(Path, self._record.compose_files)), self._record.profiles, words, LONGEST, self._host)

    def write_files(self, replace: bool) -> None:
        """Write the Compose files and the small files that they name. replace: also those that this node has with another text.

        Our file of host names is always replaced, because an older one may name a container that is gone.
        """
        for path, (text, mode, owner) in self._record.files.items():
            is_ours = os.path.basename(path) == host_names.FILE
            if not os.path.lexists(path) or ((replace or is_ours) and _read_bytes(path) != text.encode()):
                self._set_aside(path)
                self._host.replace(Path(path), text, mode)
                os.chown(path, *map(int, owner.split(":")))

    def place_data(self, staged: Mapping[Place, Path]) -> None:
        """Move the data into the mounts of new containers, which do not run yet."""
        binds = {place: path for place, path in staged.items() if place.source.startswith("/") and not place.system}
        for place, path in binds.items():
            self._move_in(path, place.source)
        for place in (place for place in staged if place.source.startswith("/") and place.system):
            os.makedirs(place.source, exist_ok=True)
        self.run_compose("create", "--force-recreate", "--no-build", *self._record.containers)
        for place, path in ((place, path) for place, path in staged.items() if place not in binds):
            container = self._inspect(place.container)
            if place.system:
                self._place_store(place, path, container)
                mark_initialised(container)
            else:
                self._move_in(path, self._choose_target(place, container))
        self._orders.run(["sync"], seconds=LONGEST)

    def _choose_target(self, place: Place, container: ContainerDetails) -> str:
        for mount in container.mounts:
            if mount.source and PurePath(mount.target) == PurePath(place.target):
                return mount.source
        raise ApplyError(f"{container.name} has no volume at {place.target}; check the Compose files in {self._record.directory}")

    def _inspect(self, name: str) -> ContainerDetails:
        if not (ids := self.run_compose("ps", "--all", "--quiet", name).split()):
            raise ApplyError(f"Compose has made no container for {name}; check the Compose files in {self._record.directory}")
        return Docker(self._host, self._orders.seconds).read_container(ids[0])

    def _place_store(self, place: Place, folder: Path, container: ContainerDetails) -> None:
        sources = {mount.target: mount.source for mount in container.mounts if mount.source}
        holder = max((inside for inside in sources if is_within(place.target, inside.rstrip("/"))), key=len, default=None)
        target = Path(sources[holder], os.path.relpath(place.target, holder)) if holder else None
        if owner := place.owner or (target and target.exists() and f"{target.stat().st_uid}:{target.stat().st_gid}"):
            self._orders.run(["chown", "-hR", owner, str(folder)], seconds=LONGEST)
        if target is None:
            Docker(self._host, LONGEST).copy_into_container(folder, container.id, place.target)
        elif place.parts and target.is_dir():
            # Its other entries may be the server's settings.
            for name in os.listdir(folder):
                self._move_in(folder / name, str(target / name))
        else:
            self._move_in(folder, str(target))


def mark_initialised(container: ContainerDetails) -> None:
    """Keep Bitnami's image from running its init scripts on data that has come back. It notes their run beside the data."""
    for mount in container.mounts:
        if mount.source and BITNAMI_VOLUME.match(mount.target):
            with suppress(FileExistsError):
                Path(mount.source, ".user_scripts_initialized").touch(exist_ok=False)


def _read_bytes(path: str) -> bytes:
    return Path(path).read_bytes() if os.path.isfile(path) else b""


def move_record(record: Record, directory: str) -> Record:
    """Return a record for the same project in another directory."""

    def move(path: str) -> str:
        return directory + path[len(record.directory) :] if is_within(path, record.directory) else path

    return record._replace(
        directory=directory,
        folder=move(record.folder),
        compose_files=list(map(move, record.compose_files)),
        files={move(path): file for path, file in record.files.items()},
        places=[replace(place, source=move(place.source)) for place in record.places],
    )


def refuse_shared(copy: Record) -> None:
    """Raise UnsafePlan if a copy of a project would write to the original's data."""
    for source in _list_shared(copy):
        raise UnsafePlan(f"{source} is outside of the project, so the copy would share it with the original; restore in place instead")


def _list_shared(copy: Record) -> Iterator[str]:
    """A volume with a name of its own does not begin with its project's."""
    for place in (place for place in copy.places if place.source):
        is_own = is_within(place.source, copy.directory) if place.source.startswith("/") else place.source.startswith(f"{copy.name}_")
        yield from () if is_own else (place.source,)
    yield from (path for path in (*copy.compose_files, copy.folder) if not is_within(path, copy.directory))
