"""A cluster on nodes that boot, for each agent."""

import os

import pytest

from osvc_ha.lab.mongo_program import why_no_mongod
from tests.support.clusters.boot_lab import BootLab
from tests.support.nodes import boot_image


@pytest.fixture(scope="session")
def debian():
    """Its version. The journey pastes the same packages and units on Debian 13."""
    if why := boot_image.why_not() or why_no_mongod():
        pytest.skip(why)
    return os.environ.get("DEBIAN", "12")


def all_serve(lab):
    """The status ends with 0 for a stopped service too."""
    code, document = lab.status("n1")
    return code == 0 and all(one["serving"] for one in document["stores"])


@pytest.fixture
def cluster(agent, debian, bench):
    """docs/start.md with its databases, all serving. A test that leaves it otherwise costs the next one a new cluster.

    Agent 2.1 has Redis alone: an agent boots and stops all services alike.
    """
    databases = BootLab.add_databases if agent.version == "3" else BootLab.await_serving
    lab = bench.take(f"boot {agent.version} {debian}", lambda: BootLab(agent, debian), BootLab.start, databases)
    yield lab
    if lab.alive() != ("n1", "n2", "n3") or any(map(lab.frozen, lab.alive())) or not all_serve(lab):
        bench.clear()
