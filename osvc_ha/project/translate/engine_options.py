"""The part of a container's options that an engine can refuse, in a form that needs nothing of the project. Pure."""

from __future__ import annotations

import csv
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from osvc_ha.cluster.run_words import RunWords

from .resource import spell_mount

# These take any text, may have a secret, or name what exists only at the start.
LEFT_OUT = "env env-file label health-cmd hostname entrypoint ip mac-address volume volumes-from net"
NAMESPACES = ("--pid", "--ipc")
# Stands for the name of the trial's own volume.
VOLUME = "<volume>"
ANY_FILE = "/dev/null"


class Sample(NamedTuple):
    """Describes a container that stands for all with the same options."""

    image: str
    options: tuple[str, ...]
    command: tuple[str, ...]


def make_sample(words: RunWords) -> Sample:
    """Return a container that an engine takes if it takes this one, and that touches none of its data."""
    pairs = list(_pair_options(words.options))
    left_out = {f"--{name}" for name in LEFT_OUT.split()}
    options = ["--net=host" if ("--net", "host") in pairs else "--net=none"]
    for name, value in pairs:
        if name == "--mount" and value:
            options.append(f"--mount={_replace_source(value)}")
        elif name not in left_out and not (name in NAMESPACES and str(value).startswith("container:")):
            options.append(name if value is None else f"{name}={value}")
    has_command = words.command or any(name == "--entrypoint" and value for name, value in pairs)
    return Sample(words.image, tuple(options), ("true",) if has_command else ())


def _pair_options(words: Sequence[str]) -> Iterator[tuple[str, str | None]]:
    for word, following in zip(words, (*words[1:], "-")):
        if word.startswith("-"):
            name, equals, value = word.partition("=")
            if equals:
                yield name, value
            else:
                yield name, None if following.startswith("-") else following


def _replace_source(mount: str) -> str:
    fields = dict(field.partition("=")[::2] for field in next(csv.reader([" ".join(mount.splitlines())])))
    if fields.get("type") == "bind":
        fields["source"] = ANY_FILE
    elif fields.get("type") == "volume":
        # A driver would make its volume for real, and the engine would fill it with the image's files.
        fields.update({"source": VOLUME, "volume-nocopy": "true", "volume-opt": "", "volume-driver": ""})
    return spell_mount(fields)
