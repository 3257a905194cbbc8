"""What `update` and `import compose` with --host bring along: the project in this directory, and its images."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

from osvc_ha.cli import remote_words, sent
from osvc_ha.cluster.projects import read_namespace
from osvc_ha.machine.parcels import Slip
from osvc_ha.machine.peers import Peer
from osvc_ha.planner.errors import ConfigError
from osvc_ha.project import landing, sending, sent_images
lazy from osvc_ha.cli import importing

FROM = "--from"
VALUED = (FROM, "--image", "--within", "--format")


class Luggage(NamedTuple):
    """Holds a project for a parcel. folder: its name in the parcel. entries: by their names in the parcel."""

    folder: str
    entries: dict[str, Path]
    slip: Slip


def pack_project(words: Sequence[str], node: Peer, say: Callable[[str], None]) -> Luggage | None:
    """Return the project that an update has to bring; None if it needs nothing of this machine. With --yes this sends the images."""
    names = remote_words.list_arguments(words, VALUED)
    if not names or any(remote_words.list_given(words, "--image")):
        return None
    named = [given.value for given in remote_words.list_given(words, FROM)]
    directory = Path(named[-1] if named else ".").absolute()
    if not directory.is_dir():
        raise ConfigError(f"{FROM} {directory}: is no directory of this machine; name the one with the Compose file")
    imported = node.ask(sending.find_imported, read_namespace(names[0]))
    files = sending.find_compose_files(directory, imported)
    if named and not files:
        raise ConfigError(f"{FROM} {directory}: has no Compose file; name the project's directory on this machine")
    if not files or not (imported or named):
        say(f"nothing is sent, because {'this directory has no Compose file' if imported else f'{names[0]} is of no Compose project'}")
        return None
    return _pack_shipment(sending.gather_shipment(files, imported, node.host), words, node, say)


def pack_new_project(words: Sequence[str], node: Peer, say: Callable[[str], None]) -> Luggage:
    """Return this directory for its import, as ``pack_project`` does. UnsafePlan if a node has the project."""
    given = importing.compose.make_context("compose", list(words[2:])).params
    named = [Path(file) for file in given["files"]]
    files = named or sending.find_compose_files(Path.cwd(), None)
    if not files or files[0].absolute().parent != Path.cwd() or any(file.is_absolute() or ".." in file.parts for file in named):
        raise ConfigError("import compose: sends this directory; run it beside the Compose file, and name other files from here")
    shipment = sending.add_data(sending.gather_shipment(files, None, node.host, given["profile"]))
    node.ask(landing.refuse_known_project, shipment.name)
    return _pack_shipment(shipment, words, node, say, shipment.name)


def _pack_shipment(shipment: sending.Shipment, words: Sequence[str], node: Peer, say: Callable[[str], None], name: str = "") -> Luggage:
    """name: of the directory on the node, if not the one that it has here."""
    lacking = sent_images.find_lacking(shipment.images, node, say)
    count = sum(not path.is_dir(follow_symlinks=False) for path in shipment.entries.values())
    variables = f", and the variables {', '.join(shipment.variables)}" if shipment.variables else ""
    for line in (f"sending {count} {'file' if count == 1 else 'files'} of {shipment.directory} to {node.node}{variables}", *shipment.notes):
        say(line)
    images = {}
    if remote_words.is_confirmed(words):
        images = sent_images.send_images(lacking, node, say)
    elif lacking:
        say(f"! --yes also sends the new {'image' if len(lacking) == 1 else 'images'} {', '.join(lacking)}, which this preview lacks")
    # Compose takes the directory's name for the project's.
    folder = Path(sent.PROJECT, name or shipment.directory.name)
    return Luggage(str(folder), {str(folder / entry): path for entry, path in shipment.entries.items()}, Slip(shipment.variables, images))


def name_directory(words: Sequence[str], directory: Path) -> list[str]:
    """Return the command line that reads the project from a directory of the node."""
    given = list(remote_words.list_given(words, FROM))
    if given:
        return given[-1].replace_value(words, str(directory))
    end = len(remote_words.list_own_words(words))
    return [*words[:end], FROM, str(directory), *words[end:]]
