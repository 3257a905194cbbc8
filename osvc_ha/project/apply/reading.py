"""Reads a project. Compose itself resolves includes, variables and profiles."""

from __future__ import annotations

import json
import os
import re
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache
from itertools import islice
from pathlib import Path
from typing import Any
lazy import tomllib

import yaml

from osvc_ha.cluster.databases import Database
from osvc_ha.host import Host
from osvc_ha.machine.database_files import find_database
from osvc_ha.machine.engine.programs import find_compose
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.untrusted import walk_entries
from osvc_ha.planner.errors import ConfigError
from osvc_ha.project.translate.containers import MACHINE, SYSTEM, TIME, Mount
from osvc_ha.project.translate.project import Project

from . import literals
from .mounted import read_small_file, resolve_source

USUAL = ("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")
VOLUMES = "/var/lib/docker/volumes"
MOST_SETTINGS = 10_000
SECONDS = 120.0
NOT_RESOLVED = "is not what `docker compose config --format json` prints; use that command of Compose 2"
UNSET = re.compile(r'The \\?"(\w+)\\?" variable is not set')


def usual_files() -> list[str]:
    """Return the files that Compose would take in this directory."""
    variables = {**literals.read_env_file(Path()), **os.environ}
    if named := variables.get("COMPOSE_FILE"):
        return named.split(variables.get("COMPOSE_PATH_SEPARATOR") or ":")
    for name in filter(os.path.exists, USUAL):
        overrides = [file for end in ("yml", "yaml") if os.path.exists(file := f"{Path(name).stem}.override.{end}")]
        return [name, *overrides[:1]]
    raise ConfigError(f"this directory has none of {', '.join(USUAL)}; name the Compose file")


def read_project(files: Sequence[Path], profiles: Sequence[str], host: Host, name: str = "") -> Project:
    """Read Compose files, or one that ends in .json, from `docker compose config --format json`. name: in place of the directory's."""
    texts = {file: _text(file, host) for file in files}
    directory = files[0].absolute().parent.resolve()
    if [file.suffix for file in files] == [".json"]:
        return _project(texts[files[0]], str(files[0]), directory)
    written = [_parsed(file, text) for file, text in texts.items()]
    with tempfile.TemporaryDirectory() as folder:
        argv = [*_name_project(files, profiles, Path(folder), host), *([f"--project-name={name}"] if name else ()), "config"]
        done, listed = of_each(lambda option: host.run([*argv, option], SECONDS), ("--format=json", "--environment")).values()
        if unset := sorted(set(UNSET.findall(done.err))):
            raise ConfigError(f"{files[0]}: {', '.join(unset)} not set; add each to .env, if only as {unset[0]}=")
        if done.code:
            raise ConfigError(f"{files[0]}: Compose refuses it: {done.words.splitlines()[-1]}")
        project = _project(done.out, "the answer of Compose", directory)
        variables = dict(line.partition("=")[::2] for line in listed.out.splitlines())
        variables.update(_exact(project.document, argv, Path(folder, "variables.json"), host))
        documents = literals.read_with_includes(files)
        every = _read_all_profiles(documents, argv, host)
    return project._replace(
        variables={**project.variables, **variables},
        written=literals.list_values(literals.list_strings(written, set())),
        literals=literals.list_literals(documents),
        inactive={name: profile for name, profile in every.items() if name not in ("<<", *project.document["services"])},
    )


def run_compose(files: Sequence[Path], profiles: Sequence[str], words: Sequence[str], seconds: float, host: Host) -> str:
    """Run a command of Compose for a project, and return its output."""
    with tempfile.TemporaryDirectory() as folder:
        done = host.run([*_name_project(files, profiles, Path(folder), host), *words], seconds)
    if done.code:
        raise ConfigError(f"`docker compose {' '.join(words)}` has failed: {done.words.splitlines()[-1]}")
    return done.out


def start_document(file: Path, name: str, variables: Mapping[str, str], seconds: float, host: Host) -> None:
    """Start a resolved project under a name. variables: for its configs and secrets."""
    argv = [*_program(host), f"--project-name={name}", f"--file={file}", "up", "--detach", "--pull=never"]
    done = host.run(argv, seconds, env={**variables, **host.environ})
    if done.code:
        raise ConfigError(f"`docker compose up` has failed: {done.words.splitlines()[-1]}")


def _name_project(files: Sequence[Path], profiles: Sequence[str], folder: Path, host: Host) -> list[str]:
    """Return Compose with the options that name a project. folder: for the files that have to be converted."""
    texts = ((file, _text(file, host), folder / f"{number}.{file.name}") for number, file in enumerate(files))
    named = [_current(file, text, _parsed(file, text), to) for file, text, to in texts]
    options = (*(f"--file={file}" for file in named), *(f"--profile={profile}" for profile in profiles))
    return [*_program(host), f"--project-directory={files[0].absolute().parent.resolve()}", *options]


def _read_all_profiles(documents: Sequence[Any], argv: Sequence[str], host: Host) -> dict[str, str]:
    """Map each service, active or not, to its first profile."""
    services = [pair for document in documents for pair in (document.get("services") or {}).items() if isinstance(pair[1], dict)]
    if any("include" in document for document in documents) or any(fields.keys() & {"profiles", "extends", "<<"} for _, fields in services):
        # Compose refuses this if an inactive service lacks its env_file. What the files themselves say has to do then.
        with suppress(ValueError, LookupError):
            services = list(json.loads(host.run([*argv[:-1], "--profile=*", "config", "--format=json"], SECONDS).out)["services"].items())
    named = {name: fields["profiles"][0] for name, fields in services if fields.get("profiles")}
    return {name: named.get(name, "PROFILE") for name, _ in services}


def _exact(document: Mapping[str, Any], argv: Sequence[str], file: Path, host: Host) -> dict[str, str]:
    """Return the variables that become files. Compose's list cannot tell where a value of several lines ends."""
    sources = (source for kind in ("configs", "secrets") for source in document.get(kind, {}).values())
    if not (names := [source["environment"] for source in sources if "environment" in source]):
        return {}
    file.write_text(json.dumps({"name": "variables", "services": {"all": {"image": "none", "environment": names}}}))
    done = host.run([*(word for word in argv[:-1] if not word.startswith("--file=")), f"--file={file}", "config", "--format=json"], SECONDS)
    found = _project(done.out, "the answer of Compose", file.parent).document["services"]["all"]["environment"]
    return {name: value for name, value in found.items() if value is not None}


def _program(host: Host) -> list[str]:
    if found := find_compose(host):
        return found
    raise ConfigError("Docker Compose 2 is not installed; install it, or name a .json file from `docker compose config --format json`")


def _text(file: Path, host: Host) -> str:
    if not file.is_file():
        raise ConfigError(f"{file}: no such file; name a Compose file")
    return host.read(file) or ""


def _parsed(file: Path, text: str) -> dict[str, Any]:
    try:
        found = literals.parse_documents(text)
    except ConfigError as error:
        raise ConfigError(f"{file}, {error}") from None
    if not found or not isinstance(found[0], dict):
        raise ConfigError(f"{file}: has no services; name a Compose file")
    return found[0]


def _current(file: Path, text: str, document: Mapping[str, Any], to: Path) -> Path:
    """Compose no longer reads version 1, which has the services at the top."""
    if document.keys() & {"services", "include", "version", "volumes", "networks", "name"}:
        return file
    for old, new in (("net", "network_mode: \\2"), ("log_driver", "logging: {driver: \\2}")):
        text = re.sub(rf"(?m)^( +){old}: *(\S+)", rf"\1{new}", text)
    mounts = (mount for service in document.values() if isinstance(service, dict) for mount in service.get("volumes", ()))
    volumes = {match[1]: {"name": match[1]} for mount in mounts if (match := re.match(r"(\w[\w.-]+):/", str(mount)))}
    body = "".join(f"  {line}\n" for line in text.splitlines() if line.rstrip() != "---")
    to.write_text(f"volumes: {json.dumps(volumes)}\nservices:\n{body}", encoding="utf-8")
    return to


def _project(text: str, origin: str, directory: Path) -> Project:
    try:
        document = json.loads(text.replace("$$", "$"))
        mounts = [mount for service in document["services"].values() for mount in service.get("volumes", ()) if mount["type"] == "bind"]
        folders = {os.path.realpath(mount["source"]) for mount in mounts if not mount.get("read_only")}
        # A container that writes to the project's own directory can change the Compose file too.
        writable = [folder for folder in folders if Mount("bind", folder, "", True).is_data and not directory.is_relative_to(folder)]
        for mount in mounts:
            source = os.path.normpath(mount["source"])
            # Two spellings of one folder have to stay together. The system's own links differ between the nodes.
            mount["source"] = (
                source if source in TIME or MACHINE.match(source) or SYSTEM.match(source) else resolve_source(source, writable)
            )
        paths = {mount["source"] for mount in mounts if mount["source"].startswith(f"{directory}/")}
        paths |= {source["file"] for kind in ("configs", "secrets") for source in document.get(kind, {}).values() if "file" in source}
        if not document["services"] or not document["name"]:
            raise ConfigError(f"{origin}: has no active service; add --profile")
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise ConfigError(f"{origin}: {NOT_RESOLVED}") from error
    absent = tuple(path for path in TIME if not os.path.isfile(path))
    files = {path: file for path in paths if (file := read_small_file(resolve_source(path, writable)))}
    private = literals.read_env_file(directory)
    return Project(
        document,
        str(directory),
        files,
        {**private, **os.environ},
        settings=dict(_read_settings(document)),
        parse=_parse_settings,
        absent=absent,
        private=set(private.values()),
        find_database=cache(_find_database),
    )


def _find_database(source: str) -> Database | None:
    """Search a folder, or a volume in its usual place. This step needs no engine; the trial asks it for the real place."""
    return find_database(source if source.startswith("/") else f"{os.path.realpath(VOLUMES)}/{source}/_data")


def _read_settings(document: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the files that a Traefik may take its settings from."""
    for service in (service for service in document["services"].values() if "traefik" in service.get("image", "")):
        sources = (mount["source"] for mount in service.get("volumes", ()) if mount["type"] == "bind")
        for source in (Path(source) for source in sources if not MACHINE.match(source)):
            inside = (source / name for name, _ in islice(walk_entries(source), MOST_SETTINGS)) if source.is_dir() else ()
            for path in (path for path in (source, *inside) if path.suffix in (".yml", ".yaml", ".toml")):
                if Path(real := os.path.realpath(path)).is_relative_to(source) and (file := read_small_file(real)):
                    yield str(path), file.text


def _parse_settings(name: str, text: str) -> Any:
    """The errors of both parsers quote the text, which may have a secret."""
    with suppress(yaml.YAMLError, RecursionError, ValueError):
        return tomllib.loads(text) if name.endswith(".toml") else yaml.safe_load(text)
    raise ValueError("its syntax is wrong")
