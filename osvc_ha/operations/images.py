"""Gives nodes the very image that this node has."""

from __future__ import annotations

import shlex
from collections.abc import Collection

from osvc_ha.cluster.own_images import CONFINED
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.ssh import ssh_to
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.containers import ask_version
from osvc_ha.sources.containers import inspect

from .orders import Orders

SECONDS = 3600.0


def read_image_id(engine: str, image: str, orders: Orders, node: str = "") -> str:
    """Return the id that a name has on this node or another; "" without that image."""
    if not node:
        return str(inspect(engine, "image", image, orders.host).get("Id", ""))
    return orders.attempt([engine, "image", "inspect", "--format={{.Id}}", image], node).out.strip()


def pull_missing_image(engine: str, image: str, orders: Orders) -> None:
    """Pull an image unless this node has it."""
    if not read_image_id(engine, image, orders):
        orders.say(f"pulling {image}")
        orders.run([engine, "pull", image], seconds=SECONDS)


def try_program(engine: str, image: str, keyword: str, program: str, host: Host) -> None:
    """Raise ConfigError unless a program of the image prints its version. keyword: the value of the template that names it."""
    done, reason = ask_version(engine, image, program, CONFINED, host)
    if done.code:
        raise ConfigError(f"{program} does not run in the image {image}; choose another image, or add `--env {keyword}=PATH`: {reason}")


def copy_image(engine: str, image: str, nodes: Collection[str], orders: Orders) -> None:
    """A registry is asked first. Its tag may have moved on, or the image may be in none."""
    own = inspect(engine, "image", image, orders.host)

    def supply(node: str) -> None:
        if read_image_id(engine, image, orders, node) != own.get("Id") and own.get("RepoDigests") and image != own.get("Id"):
            orders.attempt([engine, "pull", image], node, SECONDS)
        if read_image_id(engine, image, orders, node) != own.get("Id"):
            send_image(engine, image, orders.local, node, orders)

    of_each(supply, nodes)


def send_image(engine: str, image: str, source: str, target: str, orders: Orders) -> None:
    """Copy an image from one node to another."""
    orders.say(f"copying the image {image} to {target}")
    orders.run(["sh", "-c", f'"$0" save "$1" | {shlex.join(ssh_to(target))} "$0" load', engine, image], source, SECONDS)
