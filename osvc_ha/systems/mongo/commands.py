"""osvc-ha mongo: the changes of a replica set that only a person may order."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import click

from osvc_ha.agents import service_login
from osvc_ha.host import Host
from osvc_ha.machine.output import note
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import answerable
from osvc_ha.machine.secret_files import read_secret
from osvc_ha.planner.errors import ApplyError, ConfigError, UnsafePlan
from osvc_ha.plugins.rolling import order_nodes, restart_instances
from osvc_ha.plugins.target import Target, Whereabouts
from osvc_ha.plugins.terminal import options, shape
from osvc_ha.plugins.terminal.targets import PATIENCE, of_service, open_target
from osvc_ha.systems.mongo.client.link import Fault, Trouble, is_writable, session
from osvc_ha.systems.mongo.client.peers import keys_in, peer_at
from osvc_ha.systems.mongo.client.renaming import prepare, rename
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.state.setconfig import same_host
from osvc_ha.systems.mongo.state.survivors import Remains, Report, dropped, forced, leader

# osvc-ha mongo rotate-keyfile.
#
# mongod reads its keyfile only at its start. So all restart with both keys, and then with the new one. The second round begins when the
# first has ended, so a node that has only the new key proves that the first is over.

WANTED = "write `openssl rand -base64 756` into it"


@click.command("rotate-keyfile")
@click.option("--new", "file", type=click.Path(path_type=Path), help="A file (mode 0600) with the new key.")
@PATIENCE
@shape.confirmed
@of_service()
def rotate_keyfile(target: Target, file: Path, seconds: int, yes: bool, form: str) -> None:
    """Give the members of SERVICE the key in the file of --new, by two rolling restarts. Repeat the command if it was interrupted.

    \b
    osvc-ha mongo rotate-keyfile prod/svc/mongo --new /root/new --yes
    """
    keys = _read_keys(_locate_keyfile(target), target.host)
    if not file:
        raise ConfigError("--new is missing; name a file with the new key")
    new = "".join(read_secret("--new", file, target.host, WANTED).split())
    note(new)
    if not re.fullmatch(r"[A-Za-z0-9+/=]{6,1024}", new):
        raise ConfigError(f"--new {file}: has not 6 to 1024 characters of base64; {WANTED}")
    nodes = order_nodes(target)
    scope = target.read().object(target.path).scope
    have_only_new = [target.reach(node).ask(has_only_key, target.locate(node), new) for node in scope]
    rounds = {} if any(have_only_new) else {"both keys": f'["{keys[0]}", "{new}"]'}
    rounds["the new key alone"] = new
    for text in rounds.values() if yes else ():
        if target.config.keyfile in service_login.files_of(target.path):
            service_login.change(target.path, text, target.host, service_login.KEYFILE)
        for node in scope:
            target.reach(node).ask(store_keys, target.locate(node), text)
        for node in nodes:
            restart_instances(target, node, seconds)
    lines = [f"each member restarts with {name}" for name in rounds]
    return shape.show(form, {"steps": list(rounds), "done": yes}, [*lines, "done" if yes else shape.UNCONFIRMED])


def _locate_keyfile(target: Target) -> Path:
    if not getattr(target.config, "keyfile", ""):
        raise ConfigError(f"{target.path}: is no service of mongo with a keyfile; name another")
    return Path(target.config.keyfile).resolve()


def _read_keys(file: Path, host: Host) -> list[str]:
    return keys_in(read_secret("keyfile", file, host, "copy it from another node"))


@answerable
def has_only_key(host: Host, where: Whereabouts, key: str) -> bool:
    """Is this the only key in this node's keyfile? UnsafePlan if the file has a second key, and that is another one."""
    file = _locate_keyfile(open_target(where))
    keys = _read_keys(file, host)
    if keys[1:] not in ([], [key]):
        raise UnsafePlan(f"{file} has a second key from another rotation; end that one first")
    return keys == [key]


@answerable
def store_keys(host: Host, where: Whereabouts, text: str) -> None:
    """Replace this node's keyfile."""
    file = _locate_keyfile(open_target(where))
    # In a container, mongod reads this very file.
    owner = file.stat()
    host.replace(file, f"{text}\n", 0o400)
    os.chown(file, owner.st_uid, owner.st_gid)


FORCE_SECONDS = 30.0
POLL = 0.2
NO_TLS = "if the set speaks TLS, give tls=true, tls_ca and tls_cert_key"

NO_PRIMARY = "see `osvc-ha status mongo` for the missing members"


SERVICE = click.option("--service", "--path", "path", default="", help="Take the keywords (port, login, TLS) from this service's resource.")


@click.group(commands=[rotate_keyfile])
def command() -> None:
    """Change the members or the keyfile of a MongoDB replica set."""


@command.command("force-reconfig")
@click.option("--survivors", required=True, metavar="HOST:PORT,…", help="All remaining members, with the names that the set uses.")
@SERVICE
@shape.confirmed
@options.keywords
@shape.output
def force_reconfig(survivors: str, path: str, yes: bool, settings: Path | None, pairs: tuple[str, ...], form: str) -> None:
    """Continue with a minority: make the SURVIVORS the whole replica set after the other members were lost for good.

    \b
    osvc-ha mongo force-reconfig --service prod/svc/mongo --survivors n1.db.example.com:27017
    osvc-ha mongo force-reconfig --service prod/svc/mongo --survivors n1.db.example.com:27017 --yes

    Writes that only the lost members had acknowledged are lost. Make sure that those members are off: otherwise both
    parts elect a primary and accept writes that cannot be merged. The command is refused while a majority answers, while a survivor
    does not answer, and when another member has newer data. OpenSVC is only needed for the keywords; without it, use --set.
    """
    host = Host()
    config = _config(path, settings, pairs, host)
    remains = ask_all(config, _hosts(survivors), host)
    lines = list(_describe(remains))
    if form == "text":
        shape.show(form, {}, lines)
    head = leader(remains)
    document = forced(remains)
    kept = [str(entry["host"]) for entry in document["members"]]
    gone = dropped(remains)
    shown = {"on": head, "members": kept, "dropped": list(gone), "primary": ""}
    if not yes:
        what = f"would make {' '.join(kept)} the whole replica set, by force on {head}, and remove {' '.join(gone)}"
        shape.show(form, shown, [what, "nothing was changed; make sure that the removed members are off, then add --yes"])
        return
    shown["primary"] = force(config, head, document, host)
    shape.show(form, shown, [f"{shown['primary']} is the primary of {' '.join(kept)}; removed: {' '.join(gone)}"])


@command.command("rename")
@click.argument("names", nargs=-1, required=True, metavar="OLD=NEW…")
@click.option("--service", "path", default="", help="Take the keywords (port, login, TLS) from this service's resource.")
@shape.confirmed
@options.keywords
@shape.output
def rename_members(names: tuple[str, ...], path: str, yes: bool, settings: Path | None, pairs: tuple[str, ...], form: str) -> None:
    """Rename members: OLD=NEW, each as host:port. Data, votes and clients' writes are not affected.

    \b
    osvc-ha mongo rename --service prod/svc/mongo 3f9c0d7a1b2e:27017=n1.db.example.com:27017
    osvc-ha mongo rename --service prod/svc/mongo 3f9c0d7a1b2e:27017=n1.db.example.com:27017 --yes

    For a replica set that was created elsewhere, for example in a container or as localhost. Start the service first: the
    mongod with the data has to run.
    """
    host = Host()
    config = _config(path, settings, pairs, host)
    wanted = prepare(config, _renamings(names), host)
    shown = {"on": wanted.on, "force": wanted.force, "members": [str(entry["host"]) for entry in wanted.document["members"]], "primary": ""}
    if not yes:
        shape.show(form, shown, [*wanted.lines, "nothing was changed; add --yes to rename"])
        return
    shown["primary"] = rename(config, wanted, host)
    led = f"{shown['primary']} is the primary" if shown["primary"] else f"there is no primary yet; {NO_PRIMARY}"
    shape.show(form, shown, [*wanted.lines, f"done: {led}"])


def _renamings(names: Sequence[str]) -> list[tuple[str, str]]:
    found = []
    for name in names:
        old, equals, new = name.partition("=")
        if not equals:
            raise ConfigError(f"{name!r} is not OLD=NEW, each as host:port with the names that the set uses")
        found.append((_hosts(old)[0], _hosts(new)[0]))
    return found


def _config(path: str, settings: Path | None, pairs: Sequence[str], host: Host) -> Config:
    if not path:
        [(_, found)] = options.load_systems(("mongo",), settings, pairs, host)
        assert isinstance(found, Config)
        return found
    if pairs:
        raise ConfigError("--service: the keywords have to be read from the agent; without one, give all of them with --set")
    from osvc_ha.agents.siblings import Siblings, list_resources
    from osvc_ha.cluster.types import full_path

    source = options.Source(None, "", host)
    cluster = source.read()
    service = full_path(path)
    rids = [rid for rid, name in list_resources(cluster.object(service).config).items() if name == "mongo"]
    if len(rids) != 1:
        raise ConfigError(f"--service {service}: has {len(rids)} resources of the mongo system; exactly one is required")
    (followed,) = Siblings(service, rids, source.evaluated)(cluster)
    assert isinstance(followed.config, Config)
    return followed.config


def _hosts(text: str) -> tuple[str, ...]:
    found = tuple(dict.fromkeys(word.strip() for word in text.split(",") if word.strip()))
    for member in found:
        name, colon, port = member.rpartition(":")
        if not (name and colon and port.isascii() and port.isdigit() and 0 < int(port) < 65536):
            raise ConfigError(f"--survivors: {member!r} is not host:port with a name that the set uses")
    if not found:
        raise ConfigError("--survivors: contains no member")
    return found


def ask_all(config: Config, survivors: tuple[str, ...], host: Host) -> Remains:
    """Ask the survivors, then every other member in their configurations."""
    found = list(of_each(lambda at: ask(config, at, host), survivors).values())
    others: list[str] = []
    for report in found:
        for member in report.config.members if report.config else ():
            if not any(same_host(member.host, known) for known in (*survivors, *others)):
                others.append(member.host)
    return Remains(survivors, (*found, *of_each(lambda at: ask(config, at, host), others).values()))


def ask(config: Config, at: str, host: Host) -> Report:
    """Ask one member for its state."""
    try:
        with session(peer_at(config, at, host)) as talk:
            status = talk.ask("replSetGetStatus")
            own: Mapping[str, Any] = next((member for member in status["members"] if member.get("self")), {})
            state = str(own.get("stateStr", ""))
            return Report(at, "", True, state, _optime(own.get("optime")), talk.ask("replSetGetConfig")["config"])
    except Trouble as trouble:
        hint = f"; {NO_TLS}" if trouble.hung_up and not config.tls else ""
        there = trouble.denied or trouble.hung_up or trouble.fault is Fault.COMMAND
        return Report(at, trouble.words + hint, there, denied=trouble.denied)


def _optime(found: Any) -> tuple[int, int, int]:
    """Return a {"ts": Timestamp, "t": term}. An arbiter has none."""
    if not found:
        return -1, 0, 0
    return int(found["t"]), int(found["ts"].time), int(found["ts"].inc)


def _describe(remains: Remains) -> list[str]:
    reported = []
    for report in remains.reports:
        part = "survives" if remains.survives(report.host) else "is dropped"
        moment = datetime.fromtimestamp(report.optime[1], UTC).isoformat(timespec="seconds").replace("+00:00", "Z")
        last = f"last operation {moment} (term {report.optime[0]}, {report.optime[1]}.{report.optime[2]})" if report.optime[1] else ""
        reported.append(f"{report.host} {part}: {', '.join(filter(None, (report.state, last, report.trouble)))}")
    return reported


def force(config: Config, head: str, document: Mapping[str, Any], host: Host) -> str:
    """Reconfigure with force, and wait for the primary (host:port). ApplyError with mongod's message, or without a primary."""
    try:
        with session(peer_at(config, head, host), FORCE_SECONDS) as talk:
            talk.ask("replSetReconfig", document, force=True)
    except Trouble as trouble:
        raise ApplyError(trouble.words) from trouble
    members = [str(entry["host"]) for entry in document["members"]]
    limit = config.election_timeout / 1000 + FORCE_SECONDS
    if not host.wait(lambda: any(leads(config, at, host) for at in members), limit, POLL):
        raise ApplyError(f"{head}: has the new configuration, but no primary was elected within {limit:g} s; see its log")
    return next((at for at in members if leads(config, at, host)), head)


def leads(config: Config, at: str, host: Host) -> bool:
    """Does this member say that it is the primary?"""
    try:
        with session(peer_at(config, at, host), login=False) as talk:
            return is_writable(talk.hello())
    except Trouble:
        return False
