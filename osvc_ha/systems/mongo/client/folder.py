"""The folder of this node's mongod: its configuration, data and log, the files with secrets, and the account that owns them."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path

from osvc_ha.cluster.seedlist import parse_seedlist, seedlist_file
from osvc_ha.host import Host
from osvc_ha.machine import tuner
from osvc_ha.machine.accounts import account, give, own_folder
from osvc_ha.machine.purged_data import set_data_aside
from osvc_ha.machine.secret_files import trouble
from osvc_ha.machine.tls import utf16_trouble
from osvc_ha.planner.errors import ApplyError, ConfigError, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.plugins import containers
from osvc_ha.systems.mongo.config import COPIED, Config
from osvc_ha.systems.mongo.state import Disk

from .rendering import is_rendered, read_given, rendered

COPIES = tuple(f"{keyword}.copy" for keyword in COPIED)
OWN_FILES = ("mongod.conf", "mongod.log", "mongod.log.1", "mongod.pid", "launch.log", "initiate.lock", tuner.FILE, *COPIES)
"""What of ``directory`` is ours, beside data and socket."""
# In the data, from its adoption until it has begun its replica set.
ADOPTED = "osvc_ha.adopted"
# The name of its container among those of a member.
SERVER = "server"
PACKAGE = "MongoDB's package mongodb-org-server brings the account mongod or mongodb"


def configuration(config: Config) -> Path:
    """Return the text of mongod.conf."""
    return Path(config.directory) / "mongod.conf"


def disk(config: Config, name: str, others: Iterable[str], runs: bool, process: bool, host: Host) -> Disk:
    """Return what is in the folder. name: this node's member's, without port; others: those of the other members.

    runs: mongod listens, or its process is there. A mongod.conf of other keywords counts as none.
    """
    text = host.read(configuration(config), lossy=True) or ""
    try:
        # What it should be now matters only before a start.
        is_right = is_rendered(text, config, name, read_given(config, host)) and (runs or text == rendered(config, name, others, host))
        mistake = ""
    except ConfigError as error:
        # The last good mongod.conf stays in force.
        is_right = bool(text)
        mistake = str(error)
    names = host.names(Path(config.data))
    return Disk(
        config=is_right,
        has_data=any(name.startswith("WiredTiger") or name == "storage.bson" for name in names),
        secret_trouble=secret_trouble(config, host) or ("" if text else mistake),
        mistake=mistake,
        adopted=ADOPTED in names,
        image=containers.read_started_image(config, SERVER, host),
        log=_log_size(config),
        reported=parse_seedlist(host.read(seedlist_file(Path(config.seedlists), config.path), lossy=True)),
        process=process,
        data_folder=_is_there(config.data, host),
    )


def write_config(config: Config, step: Step, host: Host) -> None:
    """Write mongod.conf, and the data directory, for its own account alone."""
    name, _, _ = step.arg("host").rpartition(":")
    host.replace(configuration(config), rendered(config, name.strip("[]"), step.context.hosts.values(), host), 0o600, 0o700)
    host.make_directory(Path(config.data), 0o700)


def remove_directory(config: Config, step: Step, host: Host) -> None:
    """Set the data aside, and remove our other files with the member list for DNS. Whatever else is in ``directory`` is not ours."""
    host.remove(seedlist_file(Path(config.seedlists), config.path))
    containers.forget_container(config, SERVER, host)
    if host.names(Path(config.data)):
        set_data_aside(Path(config.data), host)
    for folder in {config.data, config.home} - {config.directory}:
        host.remove_tree(Path(folder))
    for name in (*OWN_FILES, Path(config.socket).name):
        host.remove(Path(config.directory) / name)
    host.remove_directory(Path(config.directory))


def secret_trouble(config: Config, host: Host) -> str:
    """Return why mongod cannot start as its account, or with its keyfile, password or certificate, as a sentence; "" when it can."""
    sentences = (
        _account_trouble(config),
        # In a container it may come from elsewhere; what is here is what osvc_ha reads.
        trouble("keyfile", config.keyfile, host, lines=True) if config.launch or _is_there(config.keyfile, host) else "",
        trouble("password_file", config.password_file, host) if config.username else "",
        trouble("tls_cert_key", config.tls_cert_key, host, lines=True) if config.tls else "",
        *(utf16_trouble(keyword, getattr(config, keyword)) for keyword in ("tls_ca", "tls_cert_key") if config.tls),
    )
    return next(filter(None, sentences), "")


def _account_trouble(config: Config) -> str:
    try:
        _ = account(config.user) if config.user else None
    except ApplyError as error:
        return f"user={config.user}: {error}; {PACKAGE}"
    return ""


def _is_there(file: str, host: Host) -> bool:
    try:
        return bool(file and host.mode(Path(file)))
    except ObserveError:
        return False


def hand_over(config: Config, host: Host) -> None:
    """Before a start: fresh copies of the files that only root may read, and the account owns all that mongod writes.

    Also what an earlier mongod wrote under another account.
    """
    if not config.user:
        return
    copy_secrets(config, host)
    own_folder(Path(config.home), config.user)
    owner = account(config.user).pw_uid
    for path in _files(config):
        if os.lstat(path).st_uid != owner:
            give(path, config.user)


def copy_secrets(config: Config, host: Host) -> None:
    """Copy the secrets for a mongod with an account of its own."""
    for keyword in COPIED if config.user else ():
        source = str(getattr(config, keyword))
        if source and (config.tls or keyword == "keyfile"):
            text = host.read(Path(source))
            if text is None:
                raise ApplyError(f"{source}: no such file; mongod needs it")
            host.replace(Path(config.named(keyword)), text, 0o400)
            give(config.named(keyword), config.user)


def _files(config: Config) -> Iterator[str]:
    """Yield the folder, our files in it, and the data with all that is in it, wherever a link leads."""
    folder = os.path.realpath(config.directory)
    yield folder
    yield from filter(os.path.lexists, (os.path.join(folder, name) for name in OWN_FILES))
    data = os.path.realpath(config.data)
    yield data
    for inside, folders, files in os.walk(data):
        yield from (os.path.join(inside, name) for name in (*folders, *files))


def _log_size(config: Config) -> int | None:
    """In bytes; None when there is no such file. One that cannot be read counts as empty: it could not be renamed either."""
    try:
        return Path(config.log).stat().st_size
    except FileNotFoundError:
        return None
    except OSError:
        return 0


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {
    "write-config": write_config,
    "remove-directory": remove_directory,
}
