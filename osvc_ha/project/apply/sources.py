"""Reads a project for a revision: in its directory, in another one as if it lay there, or from the files that the cluster has."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.admin.doctor.planned import template_of
from osvc_ha.admin.operations import folders
from osvc_ha.agents.sockets import local_name
from osvc_ha.cluster.types import Cluster, Node, Sections
from osvc_ha.host import Host
from osvc_ha.machine import node_files
from osvc_ha.machine.routes import list_routes
from osvc_ha.planner.errors import ConfigError
from osvc_ha.project.ledger.files import FOLDER, make_folder
from osvc_ha.project.plan.record import Record
from osvc_ha.project.translate import network, proxy
from osvc_ha.project.translate.containers import is_within
from osvc_ha.project.translate.earlier_imports import refuse_earlier_import
from osvc_ha.project.translate.project import Choices, File, Project, make_allowed_name
from osvc_ha.project.translate.services import Import, deployed, imported

from . import host_names, literals, output, reading
from .mounted import read_small_file

AGENTS = ("2.1", "3")
# Without a cluster, this name stands for the second node of DRBD.
SECOND_NODE = "second-node"
UNPACKED = "unpacked-"


class Source(NamedTuple):
    """Holds a project as it was read. All of its paths are those of the project's own directory.

    folder: the import's. files: the Compose files, and the small files that they name. moves: each such path -> where it was read.
    """

    project: Project
    choices: Choices
    folder: Path
    files: Mapping[str, File]
    moves: Mapping[str, str] = {}

    def locate(self, path: str) -> str:
        """Return where this node has a file or a folder of the project; "" if it has none."""
        found = _move_path(path, self.moves)
        if not os.path.lexists(found) and not is_within(path, self.project.directory):
            found = path
        return found if os.path.exists(found) else ""


def list_files(choices: Choices, folder: Path) -> list[Path]:
    """Return the Compose files of an import."""
    return [Path(os.path.normpath(folder / file)) for file in choices.files]


def read_in_place(choices: Choices, folder: Path, host: Host) -> Source:
    """Read a project in its directory."""
    project = reading.read_project(list_files(choices, folder), choices.profile, host)
    files = [str(file) for file in list_files(choices, folder.resolve())]
    return Source(project, choices, folder.resolve(), _read_named_files(files, project.directory))


def read_stored_choices(record: Record) -> Choices:
    """Return the options of the import that a record describes."""
    file = f"{record.folder}/{output.SETTINGS}"
    return output.read_choices_in(record.files[file][0], file)


def drop_stale_host_names(choices: Choices, folder: Path, moves: Mapping[str, str] = {}) -> Choices:
    """Return an update's options without our file of host names, if a checkout lacks it or it names a container that is gone.

    Compose would refuse the project then, and the services keep their host names anyway.
    """
    own = [name for name in choices.files if os.path.basename(name) == host_names.FILE]
    if not own:
        return choices
    named = {name: _list_containers(_move_path(str(file), moves)) for name, file in zip(choices.files, list_files(choices, folder))}
    ours = named.pop(own[0])
    return choices if ours and ours <= set().union(*named.values()) else choices._replace(files=tuple(named))


def _list_containers(path: str) -> set[str]:
    """Compose says what is wrong with a file that cannot be read."""
    file = read_small_file(os.path.realpath(path))
    documents = []
    with suppress(ConfigError):
        documents = literals.parse_documents(file.text) if file else []
    sections = (document.get("services") for document in documents if isinstance(document, dict))
    return {str(name) for section in sections if isinstance(section, dict) for name in section}


def read_elsewhere(record: Record, directory: str, host: Host) -> Source:
    """Read the files of another directory as those of a project."""
    real = os.path.realpath(directory)
    moves = {record.directory: real}
    own = output.read_choices(Path(_move_path(record.folder, moves)), host)
    stored = read_stored_choices(record)
    choices = own._replace(namespace=stored.namespace, home=stored.home, agent=stored.agent) if own.files else stored
    choices = drop_stale_host_names(choices, Path(record.folder), moves)
    if not all(is_within(str(file), record.directory) for file in list_files(choices, Path(record.folder))):
        raise ConfigError(f"--from {directory}: {record.name} has Compose files outside of its directory; update it where it lies")
    source = read_moved(record, choices, moves, host)
    if outside := sorted(text for text in source.project.written if text.startswith("../")):
        raise ConfigError(f"--from {directory}: {outside[0]} leads out of that directory; write the path that it has on the nodes")
    return source


@contextmanager
def unpack_record(project: str, record: Record, trees: Mapping[str, Path], host: Host) -> Iterator[Mapping[str, str]]:
    """Write a record's files below a private folder, and yield the moves for ``read_moved``. trees: a mounted path -> its copy."""
    parent = make_folder(project, host)
    for left in parent.glob(f"{UNPACKED}*"):
        # Only a killed command leaves one for so long.
        if host.now() - left.stat().st_mtime > node_files.LONGEST:
            host.remove_tree(left)
    with tempfile.TemporaryDirectory(prefix=UNPACKED, dir=os.path.realpath(parent)) as root:
        for path, copy in sorted(trees.items()):
            Path(root + path).parent.mkdir(FOLDER, parents=True, exist_ok=True)
            node_files.run_program(["cp", "--archive", "--reflink=auto", "--no-target-directory", str(copy), root + path], host)
        for path, (text, mode, owner) in record.files.items():
            if not os.path.lexists(root + path):
                host.replace(Path(root + path), text, mode)
                os.chown(root + path, *map(int, owner.split(":")))
        yield {"": root}


def read_moved(record: Record, choices: Choices, moves: Mapping[str, str], host: Host) -> Source:
    """Read a project whose files lie elsewhere. moves: as in Source."""
    files = [_move_path(str(file), moves) for file in list_files(choices, Path(record.folder))]
    read = reading.read_project(list(map(Path, files)), choices.profile, host, record.name)
    back = {real: path for path, real in moves.items()}
    project = read._replace(
        document=_move_paths(read.document, back),
        directory=_move_path(read.directory, back),
        files={_move_path(path, back): file for path, file in read.files.items()},
        settings={_move_path(path, back): text for path, text in read.settings.items()},
    )
    named = {_move_path(path, back): file for path, file in _read_named_files(files, read.directory).items()}
    return Source(project, choices, Path(record.folder), named, moves)


def _move_path(path: str, moves: Mapping[str, str]) -> str:
    for old, new in moves.items():
        if path.startswith(f"{old}/") or path == old != "":
            return new + path.removeprefix(old)
    return path


def _move_paths(value: Any, moves: Mapping[str, str]) -> Any:
    """Compose has made each path absolute, and the folder's name is too rare for any other text to have it."""
    if isinstance(value, dict):
        return {key: _move_paths(member, moves) for key, member in value.items()}
    if isinstance(value, list):
        return [_move_paths(member, moves) for member in value]
    return _move_path(value, moves) if isinstance(value, str) else value


def _read_named_files(first: list[str], directory: str) -> Mapping[str, File]:
    """Return these files, their .env, and each small text file in the directory that a YAML file among them names."""
    waiting = list(first)
    found = dict[str, File]()
    while waiting:
        if (path := os.path.normpath(waiting.pop())) in found or not (file := read_small_file(os.path.realpath(path))):
            continue
        found[path] = file
        with suppress(ConfigError):
            documents = literals.parse_documents(file.text) if path in first or path.endswith((".yml", ".yaml")) else []
            names = {".env", *(literals.DEFAULT.sub(r"\1", name) for name in literals.list_strings(documents, set()))} if documents else ()
            named = (os.path.normpath(os.path.join(os.path.dirname(path), name)) for name in names if "\0" not in name)
            waiting += (other for other in named if is_within(other, directory) and os.path.isfile(other))
    return found


def list_other_files(record: Record) -> list[str]:
    """Return the files of a record that this node has with another text."""
    differing = []
    for path, (text, _, _) in record.files.items():
        found = read_small_file(os.path.realpath(path))
        if found and found.text != text and not path.endswith(f"/{output.SETTINGS}"):
            differing.append(path)
    return differing


def read_templates(agent: str, host: Host) -> dict[str, Sections]:
    """Return the templates that an import needs, by name."""
    return {name: template_of(name, host, agent) for name in ("app", network.TEMPLATE, proxy.TEMPLATE, *folders.TEMPLATES)}


def make_up_cluster(home: str) -> Cluster:
    """Return a cluster for a machine without an agent."""
    return Cluster("", "", home, {name: Node(name, True) for name in (home, SECOND_NODE)}, {})


def name_project(source: Source) -> str:
    """Return the project's name in the cluster. ConfigError for one that the agents refuse."""
    namespace = source.choices.namespace
    if namespace and make_allowed_name(namespace) != namespace:
        raise ConfigError(f"--namespace {namespace}: is not allowed; write {make_allowed_name(namespace)}")
    return namespace or make_allowed_name(source.project.name)


def convert_source(source: Source, generation: str, cluster: Cluster | None, host: Host) -> Import:
    """Return the services that a project becomes."""
    choices = source.choices
    agent = choices.agent or (cluster.agent if cluster else "")
    home = choices.home or (cluster.local if cluster else local_name())
    if agent not in AGENTS:
        raise ConfigError("no agent answers here; add --agent 2.1 or --agent 3")
    project = source.project._replace(routes=list_routes(host)) if cluster else source.project
    choices = choices._replace(agent=agent, home=home, namespace=name_project(source), generation=generation)
    cluster = cluster or make_up_cluster(home)
    refuse_earlier_import(choices.namespace, choices, deployed(project, choices, cluster).values())
    # Compose has checked what it prints, and nobody has checked a file.
    first = list_files(choices, source.folder)[0]
    with suppress(*([LookupError, TypeError, AttributeError, ValueError] if first.suffix == ".json" else [])):
        return imported(project, choices, cluster, read_templates(agent, host))
    raise ConfigError(f"{os.path.relpath(first)}: {reading.NOT_RESOLVED}")
