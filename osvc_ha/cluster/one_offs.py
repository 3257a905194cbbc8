"""How a one-off container differs from the resource after which it is made. Pure."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from osvc_ha.cluster.containers import arguments, options_in
from osvc_ha.cluster.imported import ENTRYPOINT_WORDS
from osvc_ha.cluster.overlap import is_true, spell_twin
from osvc_ha.planner.errors import ConfigError

# The service's stop waits so long for a one-off container that ignores its signal, as a shell does.
STOP_SECONDS = 3
# The options that serve the lasting container: its clients, its health and its end. Each has a value.
LASTING = re.compile(r"--(health-.*|network-alias|net-alias|restart|stop-timeout)\Z")
SWITCHES = ("--interactive", "--tty", "-i", "-t", "-it", "-P", "--publish-all", "--no-healthcheck")
# With this, Docker's resolver would pass on no name without a dot. Only the containers of agent 3 need it.
NO_DOTS = "--dns-option=ndots:0"
# In the environment of the engine's client, these would change the client itself.
OF_CLIENT = re.compile(r"PATH\Z|HOME\Z|TMPDIR\Z|DOCKER_|LD_")


class Wishes(NamedTuple):
    """Holds what a person asks of a one-off container. entrypoint: None keeps the container's."""

    command: Sequence[str] = ()
    user: str = ""
    variables: Mapping[str, str] = {}
    entrypoint: Sequence[str] | None = None
    workdir: str = ""
    has_terminal: bool = False


class Creation(NamedTuple):
    """Describes a container for its engine. command: the image and its arguments. variables: these must be in no command line."""

    options: list[str]
    command: list[str]
    variables: dict[str, str]


def spell_one_off(keys: Mapping[str, str], replaced: Mapping[str, str], secrets: Mapping[str, str], wishes: Wishes) -> Creation:
    """Return a one-off container without an address. keys and replaced: as for ``spell_twin``. Of two options, the later one counts."""
    inherited, (image, *words) = spell_twin(keys, replaced)
    options = list(_drop_lasting(inherited))
    options += _spell_keywords(keys)
    # Traefik may serve every container, or the image may have labels.
    options += ("--label=traefik.enable=false", "--label=osvc.l4.enable=false", "--no-healthcheck", f"--stop-timeout={STOP_SECONDS}")
    options += ("--rm", "--interactive")
    if wishes.has_terminal:
        options.append("--tty")
    if wishes.user:
        options.append(f"--user={wishes.user}")
    if wishes.workdir:
        options.append(f"--workdir={wishes.workdir}")
    if wishes.entrypoint is not None:
        options.append(f"--entrypoint={''.join(wishes.entrypoint[:1])}")
        words = [*wishes.entrypoint[1:], *wishes.command]
    elif wishes.command:
        words = [*words[: _count_entrypoint_words(keys, words)], *wishes.command]
    variables = {**secrets, **wishes.variables}
    options = [word for word in options if not (word.startswith("--env=") and word.split("=")[1] in variables)]
    options += (f"--env={name}={value}" for name, value in variables.items() if OF_CLIENT.match(name))
    return Creation(options, [image, *words], {name: value for name, value in variables.items() if not OF_CLIENT.match(name)})


def _drop_lasting(options: Sequence[str]) -> Iterator[str]:
    words = iter(options)
    for word in words:
        name, equals, _ = word.partition("=")
        if LASTING.match(name):
            if not equals:
                next(words, None)
        elif name not in SWITCHES and not word.startswith("--label=traefik.") and word != NO_DOTS:
            yield word


def _spell_keywords(keys: Mapping[str, str]) -> Iterator[str]:
    """Yield the options for the keywords that no twin has. `netns` has the engine's word here."""
    if is_true(keys.get("privileged", "")):
        yield "--privileged"
    if keys.get("netns"):
        yield f"--net={keys['netns']}"
    if keys.get("utsns"):
        yield f"--uts={keys['utsns']}"
    yield from (f"--device={device}" for device in shlex.split(keys.get("devices", "")))


def _count_entrypoint_words(keys: Mapping[str, str], words: Sequence[str]) -> int:
    """The engine's option takes one word, so the rest of an entrypoint stands in front of the command."""
    options = options_in(arguments(keys.get("run_args", "")))
    if not words or not any(options.get("--entrypoint", ())):
        return 0
    count = dict(label.partition("=")[::2] for label in options.get("--label", ())).get(ENTRYPOINT_WORDS, "")
    if not count.isdecimal():
        raise ConfigError(f"{keys.get('name', 'the container')}: its config does not say where its entrypoint ends; add --entrypoint")
    return int(count)
