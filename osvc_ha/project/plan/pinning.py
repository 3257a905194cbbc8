"""Gives a service's images and secrets names that no other version uses. So nothing that runs notices the preparation of the next."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from itertools import count

from osvc_ha.cluster import given_files
from osvc_ha.cluster.containers import RESOURCE_PREFIX, VERSION_LABEL
from osvc_ha.cluster.images import PINNED, Image
from osvc_ha.cluster.imported import DIGEST
from osvc_ha.cluster.types import Sections
from osvc_ha.project.translate.project import digest

from .revision import Pin, Service

LABELLED = re.compile(rf"--label={re.escape(VERSION_LABEL)}=(\w+)")
VARIABLES = "secrets_environment"
LONGEST_TAG = 100
Objects = Mapping[str, Mapping[str, str]]


def pin_service(service: Service, images: Sequence[tuple[str, Image | None]], known: Service | None, kept: Collection[Service]) -> Service:
    """Return a translated service as a revision has it. images: of its containers, by name. known: what runs. kept: in all revisions.

    An image with other files or settings is a change too. A service without a change keeps the names that it has.
    """
    env = service.config["env"]
    version = digest(" ".join((env[DIGEST], *(image.identity if image else "" for _, image in images))), 16)
    if known and known.version == version:
        return replace(known, files=service.files, rank=service.rank, originals=service.originals)
    pins = [pin_image(name, image) for name, image in dict(images).items()]
    service = replace(service, config=pin_images({**service.config, "env": {**env, DIGEST: version}}, pins), pins=pins)
    return label_containers(pin_keys(service, [one.objects for one in kept]))


def pin_image(name: str, image: Image | None) -> Pin:
    """Describe the image that a name means. A preview may lack it."""
    if image is None:
        return Pin(name, name, "")
    return Pin(name, name_pinned(name, image.identity), image.id, next(iter(image.digests), ""))


def name_pinned(name: str, identity: str) -> str:
    """Return the name that only one content of an image has. A name with a digest is one already."""
    if "@" in name:
        return name
    folder, slash, last = name.rpartition("/")
    repository, _, tag = last.partition(":")
    return f"{folder}{slash}{repository}:{(tag or 'latest')[:LONGEST_TAG]}{PINNED}{identity.removeprefix('sha256:')[:12]}"


def pin_images(config: Sections, pins: Sequence[Pin]) -> Sections:
    """Return a config that names each image by its content. Traefik's is in [env]."""
    references = {pin.name: pin.reference for pin in pins}

    def pin_value(key: str, value: str) -> str:
        if key in ("image", "container_image"):
            return references.get(value, value)
        if key == "run_args":
            return re.sub(r"(?<=type=image,source=)[^,\s]+", lambda name: references.get(name[0], name[0]), value)
        return value

    return {name: {key: pin_value(key, value) for key, value in keys.items()} for name, keys in config.items()}


def label_containers(service: Service) -> Service:
    """Return a service whose containers tell its version, because the config may be ahead of them."""
    config = dict(service.config)
    for rid, keys in service.config.items():
        if rid.startswith(RESOURCE_PREFIX) and "name" in keys:
            config[rid] = {**keys, "run_args": f"{keys['run_args']}\n    --label={VERSION_LABEL}={service.version}"}
    return replace(service, config=config)


def read_label(keys: Mapping[str, str]) -> str:
    """Return the version that a container of this section tells; "" for one of an earlier release."""
    found = LABELLED.search(keys.get("run_args", ""))
    return found[1] if found else ""


def pin_keys(service: Service, kept: Collection[Objects]) -> Service:
    """Return a service whose keys replace no value of the kept versions. A key that they no longer need is used again."""
    names: dict[tuple[str, str], str] = {}
    objects: dict[str, dict[str, str]] = {}
    for path, values in service.objects.items():
        own = objects.setdefault(path, {})
        for key, value in values.items():
            taken = {name for other in kept for name, old in other.get(path, {}).items() if old != value}
            taken.update(own, values.keys() - {key})
            candidates = (f"{key}.v{number}" if number > 1 else key for number in count(1))
            name = next(candidate for candidate in candidates if candidate not in taken)
            own[name] = value
            names[path.partition("/")[2], key] = name
    return replace(service, config=_rename_keys(service.config, names), objects=objects)


def list_keys(config: Sections) -> list[tuple[str, str]]:
    """Return KIND/OBJECT and the key of each value that a config names."""
    sources = [f"sec/{entry.partition('=')[2]}" for keys in config.values() for entry in keys.get(VARIABLES, "").split()]
    sources += (value.split()[0] for key, value in config["env"].items() if key.startswith(given_files.PREFIX) and value)
    return [source.rpartition("/")[::2] for source in sources if source != given_files.EMPTY]


def _rename_keys(config: Sections, names: Mapping[tuple[str, str], str]) -> Sections:
    def rename_source(source: str, kind: str = "") -> str:
        owner, slash, key = source.rpartition("/")
        return owner + slash + names.get((kind + owner, key), key)

    def rename_value(key: str, value: str) -> str:
        if key == VARIABLES:
            entries = (entry.partition("=") for entry in value.split())
            return " ".join(f"{variable}={rename_source(source, 'sec/')}" for variable, _, source in entries)
        if key.startswith(given_files.PREFIX):
            source, space, rights = value.partition(" ")
            return rename_source(source) + space + rights
        return value

    return {name: {key: rename_value(key, value) for key, value in keys.items()} for name, keys in config.items()}
