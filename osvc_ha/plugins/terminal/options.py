"""Options that several commands share, and the values they produce."""

from __future__ import annotations

import functools
import json
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click
lazy import yaml

from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, ObserveError, Unfit
from osvc_ha.planner.registry import SETTINGS, SYSTEMS, load_system
from osvc_ha.planner.types import System, Verb
from osvc_ha.planner.yaml_checks import refuse_unfit
from osvc_ha.plugins.terminal.shape import complete_service, complete_system, output

# Reads the settings file: keywords by system, in YAML. Values stay text, so that 0640 does not become a number.

NO_YAML = "not valid YAML; indent with spaces, write `keyword: value`, and quote values that start with a special character"
Settings = dict[str, Mapping[str, str]]


def read_settings(path: Path | None, host: Host, usual: Path) -> Settings:
    """Read the named file, or the default one if it exists. ConfigError names the mistake but no value, which may be secret."""
    file = path or usual
    try:
        text = host.read(file)
    except ObserveError as error:
        if isinstance(error.__cause__, UnicodeDecodeError):
            raise ConfigError(f"{file}: is not UTF-8 text; save it as UTF-8") from None
        raise
    if text is None:
        if path is not None:
            raise ConfigError(f"{path}: no such file")
        return {}
    found = _load_yaml(file, text)
    if not isinstance(found, dict) or not all(isinstance(value, dict) for value in found.values()):
        raise ConfigError(f"{file}: should contain systems with their keywords, such as `haproxy: {{bind: '*'}}`")
    for name in found:
        if name not in SYSTEMS:
            raise ConfigError(f"{file}: {name}: no such system; choose from {', '.join(SYSTEMS)}")
    return {
        name: {str(key): _spell_value(value, f"{file}: {name}: {key}") for key, value in words.items()} for name, words in found.items()
    }


def _load_yaml(file: Path, text: str) -> Any:
    # Some keyboards produce a non-breaking space, which YAML treats as a letter.
    text = text.replace("\xa0", " ")
    try:
        refuse_unfit(text, lambda whole: yaml.compose(whole, _make_loader()))
        return yaml.load(text, _make_loader()) or {}  # noqa: S506
    except Unfit as error:
        raise ConfigError(f"{file}: {error}") from None
    except yaml.MarkedYAMLError as error:
        # The library's message quotes the line, which may contain a secret.
        mark = error.problem_mark or error.context_mark
        where = f"line {mark.line + 1}: " if mark else ""
        raise ConfigError(f"{file}: {where}{NO_YAML}") from None
    # A wrong value behind a tag such as !!int, and a list as a key, are no YAMLError.
    except yaml.YAMLError, RecursionError, ValueError, TypeError, LookupError, AttributeError:
        raise ConfigError(f"{file}: not valid YAML; save it as plain text") from None


def _make_loader() -> Any:
    """Return YAML's safe loader, except that numbers and dates stay text."""

    class Plain(yaml.SafeLoader):
        yaml_implicit_resolvers = {
            first: [(tag, pattern) for tag, pattern in rules if tag.rpartition(":")[2] in ("bool", "null", "merge")]
            for first, rules in yaml.SafeLoader.yaml_implicit_resolvers.items()
        }

    return Plain


def _spell_value(value: object, where: str) -> str:
    if isinstance(value, (dict, list)):
        raise ConfigError(f"{where}: should be a single value, not a list or a mapping")
    if value is None:
        return ""
    return str(value).lower() if isinstance(value, bool) else str(value).strip()


__all__ = [
    "SETTINGS",
    "SYSTEMS",
    "Asked",
    "Source",
    "Wanted",
    "keywords",
    "load_system",
    "one_system",
    "source",
    "load_systems",
]

FIRST_WORD = re.compile(r"[\w.-]*")


def source[F: Callable[..., Any]](function: F) -> F:
    """Add --snapshot and --node: the source of the Cluster."""
    function = click.option("--node", default="", help="Use this node's view of the snapshot. Default: the node that took it.")(function)
    return click.option(
        "--snapshot", type=click.Path(path_type=Path), help="Read the cluster from this file, and not from this node's agent."
    )(function)


def keywords[F: Callable[..., Any]](function: F) -> F:
    """Add --settings and --set: a system's keywords."""
    function = sets(function)
    return click.option(
        "--settings", type=click.Path(path_type=Path), help=f"Keywords by system, in YAML. Default: {SETTINGS} when it is there."
    )(function)


def sets[F: Callable[..., Any]](function: F) -> F:
    """Add --set: single keywords."""
    return click.option(
        "--set",
        "pairs",
        multiple=True,
        metavar="KEYWORD=VALUE",
        help="Set one keyword, with precedence over other sources. With several systems, write SYSTEM.KEYWORD=VALUE.",
    )(function)


def service[F: Callable[..., Any]](function: F) -> F:
    """Add --service: the service whose resource has the keywords."""
    text = "Take the keywords from this service's resource. Default: the only service on this node with such a resource."
    return click.option("--service", "path", default="", metavar="PATH", help=text, shell_complete=complete_service)(function)


def verb[F: Callable[..., Any]](function: F) -> F:
    """Add VERB or --verb: the action."""
    choice = click.Choice([verb.value for verb in Verb])
    function = click.argument("verb_said", metavar="[VERB]", type=choice, required=False)(function)
    return click.option("--verb", "word", type=choice, help="The action that OpenSVC would request; the same as VERB.  [default: follow]")(
        function
    )


def choose_verb(said: str | None, option: str | None) -> Verb:
    """Return the verb from the argument or the option."""
    if said and option and said != option:
        raise ConfigError(f"--verb {option}: conflicts with {said}; give only one verb")
    return Verb(said or option or Verb.FOLLOW.value)


@dataclass(frozen=True)
class Asked:
    """A request to one system on this node. form: "text" or "json"."""

    system: System[Any, Any, Any]
    config: Any
    cluster: Cluster
    verb: Verb
    host: Host
    form: str


def one_system(function: Callable[[Asked], None]) -> click.Command:
    """Make a command for one SYSTEM, with all options of such a request. Its help is the function's docstring."""

    def command(system_name: str, verb_said: str | None, word: str | None, **common: Any) -> None:
        function(_gather_request(system_name, choose_verb(verb_said, word), **common))

    command.__doc__ = function.__doc__
    named = click.argument("system_name", metavar="SYSTEM", shell_complete=complete_system)(
        verb(service(source(keywords(output(command)))))
    )
    return click.command("command")(named)


def of_system(name: str) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Add the same options for a command of this system. The function gets the request, then its own options."""

    def decorate(function: Callable[..., None]) -> Callable[..., None]:
        @functools.wraps(function)
        def command(**said: Any) -> None:
            common = {key: said.pop(key) for key in ("path", "snapshot", "node", "settings", "pairs", "form")}
            function(_gather_request(name, Verb.START, **common), **said)

        return service(source(keywords(output(command))))

    return decorate


def _gather_request(
    name: str, asked: Verb, path: str, snapshot: Path | None, node: str, settings: Path | None, pairs: tuple[str, ...], form: str
) -> Asked:
    from osvc_ha.agents.feed import SettledFeed

    host = Host()
    wanted = Wanted((name,), settings, pairs, path, host, snapshot is not None)
    reader = Source(snapshot, node, host, SettledFeed(host) if asked is Verb.FOLLOW else None)
    cluster = reader.read()
    [(system, config)] = wanted.of(cluster, reader)
    return Asked(system, config, cluster, asked, host, form)


class Wanted:
    """The keywords of the named systems: from --set, else from a service, else from the settings file.

    Mistakes in --set and the settings are reported before any agent is asked.
    frozen: the cluster is a snapshot, so no agent is asked at all.
    """

    def __init__(self, names: Sequence[str], settings: Path | None, pairs: Sequence[str], service: str, host: Host, frozen: bool) -> None:
        self._systems = [load_system(name) for name in dict.fromkeys(names)]
        self._settings = read_keywords(settings, host) if self._systems else {}
        self._said = split_pairs([system.name for system in self._systems], pairs)
        self._service = service
        self._host = host
        self._frozen = frozen
        for system in self._systems:
            own = self._merge_own_keywords(system.name)
            try:
                system.parse(own)
            except ConfigError as error:
                # A missing keyword may be set in the service.
                if self._is_complete(system.name) or any(f"{name}={value}" in str(error) for name, value in own.items()):
                    raise

    def of(self, cluster: Cluster, reader: Source) -> list[tuple[System[Any, Any, Any], Any]]:
        """Return each system with its Config. HaError when something is wrong."""
        return [(system, system.parse(self._gather_keywords(system, cluster, reader))) for system in self._systems]

    def _is_complete(self, name: str) -> bool:
        """Are the keywords complete, from the settings or with --set path=?"""
        return not self._service and (name in self._settings or "path" in self._said[name])

    def _merge_own_keywords(self, name: str) -> dict[str, str]:
        return {**self._settings.get(name, {}), **self._said[name]}

    def _gather_keywords(self, system: System[Any, Any, Any], cluster: Cluster, reader: Source) -> dict[str, str]:
        if self._is_complete(system.name):
            return self._merge_own_keywords(system.name)
        from osvc_ha.agents.siblings import find_resources
        from osvc_ha.plugins.terminal import service as services

        evaluated = services.evaluate_snapshot(cluster) if self._frozen else reader.evaluated
        found: tuple[tuple[str, str], ...]
        if self._service:
            found = (services.find_named_resource(system.name, self._service, cluster),)
        else:
            every = find_resources(system.name, cluster)
            # A snapshot may contain only the type of a resource.
            every = tuple(resource for resource in every if not self._frozen or services.has_keywords(cluster, *resource))
            found = tuple(resource for resource in every if not services.is_disabled(evaluated(*resource))) if len(every) > 1 else every
        if len(found) == 1:
            [(path, rid)] = found
            said = services.read_service_keywords(system, path, rid, evaluated, None if self._frozen else self._host)
            return {**said, **self._said[system.name]}
        try:
            system.parse(self._merge_own_keywords(system.name))
        except ConfigError as error:
            if not found:
                raise
            raise ConfigError(
                f"{system.name}: several services have it; choose --service {' or --service '.join(path for path, _ in found)}"
            ) from error
        return self._merge_own_keywords(system.name)


def load_systems(
    names: tuple[str, ...], settings: Path | None, pairs: Sequence[str], host: Host
) -> list[tuple[System[Any, Any, Any], Any]]:
    """Return each named system with its Config, from the settings file and --set."""
    systems = [load_system(name) for name in dict.fromkeys(names)]
    given = read_keywords(settings, host) if systems else {}
    said = split_pairs(tuple(system.name for system in systems), pairs)
    return [(system, system.parse({**given.get(system.name, {}), **said[system.name]})) for system in systems]


def split_pairs(names: Sequence[str], pairs: Sequence[str]) -> dict[str, dict[str, str]]:
    """Return the keywords of --set, by system. ConfigError for anything but KEYWORD=VALUE, and for an unknown system."""
    given: dict[str, dict[str, str]] = {name: {} for name in names}
    for pair in pairs:
        name, equals, value = pair.partition("=")
        prefix, dot, keyword = name.partition(".")
        if not equals or not name:
            # Do not print the value, which may be a secret.
            raise ConfigError(f"--set {FIRST_WORD.match(pair)[0]}: write KEYWORD=VALUE")  # type: ignore[index]
        if dot and prefix not in names:
            raise ConfigError(f"--set {pair}: {prefix} is not one of the named systems ({', '.join(names)})")
        if not dot and len(names) > 1:
            raise ConfigError(f"--set {pair}: name the system too, for example {names[0]}.{pair}")
        if dot:
            given[prefix][keyword] = value
        else:
            given[names[0]][name] = value
    return given


@functools.lru_cache(maxsize=1)
def read_keywords(path: Path | None, host: Host) -> Settings:
    """Return the keywords by system, from the named file or the default one. A command reads the file once, because it may be a pipe."""
    return read_settings(path, host, SETTINGS)


def find_document(output: str) -> dict[str, Any] | None:
    """Return what `--format json` has printed on another node; None without a document. ssh and login scripts print lines, too."""
    try:
        found: dict[str, Any] = json.loads(output[f"\n{output}".rindex("\n{") :])
    except ValueError:
        return None
    return found
