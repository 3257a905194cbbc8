"""Puts the project of the folder `tally` on a held lab, and imports it with the manual's commands."""

import io
import tarfile
from pathlib import Path

from tests.support.clusters.held_lab import NODES

SITES = Path(__file__).parent
BORROWED = ("store-images", "postgres-entrypoint", "redis-entrypoint")
NAME = "tally"
HOME = f"/srv/{NAME}"
PORT = 8080
DONE = "/srv/tally-is-imported"
STEP_SECONDS = 900
FIRST_WRITE = f"curl -fsS --retry 60 --retry-delay 1 --retry-all-errors 127.0.0.1:{PORT}/write/$(date +%s)"
STEPS = (
    "if om prod/svc/redis ls | grep -q redis; then om prod/svc/redis purge --wait; fi",
    "test -e .env || echo PASSWORD=$(cat /proc/sys/kernel/random/uuid) >.env",
    "./make-images",
    "docker compose up --detach",
    FIRST_WRITE,
    "osvc-ha import compose --yes",
    f"touch {DONE}; sync",
)


def is_imported(lab):
    return lab.run("n1", f"test -e {DONE}").returncode == 0


def pack_project():
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        archive.add(SITES / NAME, ".")
        for name in BORROWED:
            archive.add(SITES / "gitea" / name, name)
    return packed.getvalue()


def import_project(lab, say):
    for node in NODES:
        lab.shell(node, "systemctl enable --now containerd docker.socket docker", STEP_SECONDS)
    lab.shell("n1", f"mkdir -p {HOME}; tar -xC {HOME}", given=pack_project())
    for line in STEPS:
        say(f"n1: {line}")
        lab.shell("n1", f"cd {HOME}; {line}", STEP_SECONDS)
