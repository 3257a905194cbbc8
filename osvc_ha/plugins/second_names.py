"""Gives images a second name. The containerd store deletes an image when a build takes its last one, even under a running container."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.sources import images
from osvc_ha.cluster.images import OWN_NAMES, strip_algorithm
from osvc_ha.host import Host
from osvc_ha.machine.engine.errors import EngineError

if TYPE_CHECKING:
    from osvc_ha.machine.engine.client import Engine

SECONDS = 120.0
RUNNING_NAME = f"{OWN_NAMES}running"
MEMBER_NAME = f"{OWN_NAMES}store"


def uses_containerd(engine: Engine) -> bool:
    """Is this Docker's containerd store? False if the engine does not say."""
    with suppress(EngineError):
        return engine.read_setup().uses_containerd
    return False


def keep_image(engine: Engine, image_id: str, repository: str) -> str:
    """Give an image a second name, and return it. repository: RUNNING_NAME or MEMBER_NAME.

    It is for the containerd store only. In the classic one, `image prune --all` may leave that name in place of the first.
    """
    name = spell_second_name(image_id, repository)
    engine.name_image(image_id, name)
    return name


def spell_second_name(image_id: str, repository: str) -> str:
    """Return the name that ``keep_image`` gives."""
    return f"{repository}:{strip_algorithm(image_id)[:12]}"


def hold_member_image(engine: str, reference: str, host: Host) -> str:
    """Return the word with which a store's member is started.

    In the containerd store that is a name, because `image prune --all` deletes the image of a container that was started by its id.
    """
    own = open_engine(engine, host, SECONDS)
    if uses_containerd(own) and (found := images.find_image(engine, reference, host)):
        return keep_image(own, found.id, MEMBER_NAME)
    return images.translate_reference(engine, reference, host)
