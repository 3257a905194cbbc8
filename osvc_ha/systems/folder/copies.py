"""What an import, `osvc-ha unreplicate` and `osvc-ha receive` ask of the copies of a folder."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path

from osvc_ha.cluster.conventions import MIRROR, SNAPSHOTS, locate_folder
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.copies import Copies

from .client.answers import answer_questions, make_receiver
from .client.link import LONGEST, Link
from .client.methods import load_method
from .client.mirror import programs
from .client.saved_half import read_saved_half
from .client.starting import copy_ahead, start_folder
from .client.trial import try_sending
from .config import Config, parse
from .plan import desired as find_desired
from .plan import find_addresses
from .state import MADE, Desired, Record


def _ask_node(config: Config, word: str, node: str, host: Host) -> Record:
    if node:
        with closing(Link(node, config, host)) as link:
            return link.ask(word, LONGEST)
    getattr(own := make_receiver(config, host), word)()
    return own.disk.read()


def _read_age(path: str, method: str, node: str, host: Host) -> float | None:
    record = _ask_node(parse({"path": path, "method": method}), "show", node, host)
    if method == MIRROR:
        return 0.0 if len(record.pairing.holders) > 1 else None
    return record.age if record.copy else None


def _locate_report(path: str, standby: str) -> Path:
    return parse({"path": path}).report(standby)


@contextmanager
def _lend_folder(path: str, method: str, cluster: Cluster, host: Host) -> Iterator[None]:
    # What an earlier try has left is replaced, however old it is.
    config = replace(parse({"path": path, "method": method}), max_age=0.0, final_timeout=LONGEST)
    peers = tuple(node for node in cluster.alive() if node != cluster.local)
    addresses = find_addresses(config, cluster, cluster.alive())
    desired = Desired(Verb.START, config, cluster.local, peers, peers, peers, addresses=addresses)
    try:
        start_folder(desired, host)
        yield
        load_method(config).finish(desired, host)
    finally:
        load_method(config).deactivate(config, Host())


def _abandon_snapshots(path: str, directory: str, node: str, host: Host) -> tuple[str, ...]:
    return _ask_node(parse({"path": path, "directory": directory, "method": SNAPSHOTS}), "abandon", node, host).aside


def _detach_mirror(directory: str, host: Host) -> None:
    namespace, _, name = Path(directory).name.partition(".")
    if Path(directory).is_dir() and read_saved_half(Path(directory), host).promised.number:
        config = parse({"path": f"{namespace}/svc/{name}", "directory": directory, "method": MIRROR})
        load_method(config).deactivate(config, host)
        load_method(config).open_disk(config, host).detach()


def _prepare_method(path: str, method: str, cluster: Cluster, host: Host) -> None:
    copy_ahead(find_desired(parse({"path": path, "method": method}), cluster, Verb.START), host)


def _list_only_copies(local: str, host: Host) -> list[str]:
    folders = Path(locate_folder("any")).parent
    pairings = {name: read_saved_half(folders / name, host).pairing for name in host.names(folders) if (folders / name).is_dir()}
    return [name for name, pairing in pairings.items() if pairing.stage == MADE and pairing.holders == (local,)]


def _explain_lack(host: Host) -> str:
    programs.load_modules(host)
    return programs.explain_lack(host) or programs.explain_next_lack(host)


COPIES = Copies(
    answer_questions,
    try_sending,
    _read_age,
    _locate_report,
    _lend_folder,
    _abandon_snapshots,
    _detach_mirror,
    _prepare_method,
    _list_only_copies,
    _explain_lack,
)
