"""A running cluster of each agent that is at hand: all tests with the one, then all with the other."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Iterator

import pytest

from tests.support.clusters import opensvc2, opensvc3
from tests.support.clusters.agent_lab import Agent, Blueprint, Lab
from tests.support.clusters.agreement import agree
from tests.support.clusters.driver_services import Services
from tests.support.clusters.ha_lab import HaLab

SERVERS = ("redis-server", "redis-sentinel", "redis-cli", "haproxy")
# Agent -> the variable that says where it is, and how to run it from there.
AGENTS = {"2.1": ("OSVC2_AGENT", opensvc2.agent), "3": ("OSVC3_OM", opensvc3.agent)}
# The fixtures whose cluster serves several files.
SHARED = ("samples", "alone", "installed")


def why_not(version: str) -> str:
    """The reason an agent cannot run here; empty when it can."""
    variable, _ = AGENTS[version]
    if os.geteuid() != 0:
        return "namespaces need root"
    return "" if os.environ.get(variable) else f"{variable} not set"


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "only_on(version): the other agent lacks this behaviour, or does not differ in it")
    config.addinivalue_line("markers", "destructive: leaves a shared cluster unfit for other tests, so it runs after them")


def is_for_its_agent(item: pytest.Item) -> bool:
    only = item.get_closest_marker("only_on")
    return not only or "agent" not in item.fixturenames or item.callspec.params["agent"] == only.args[0]


def rank_by_cluster(item: pytest.Item) -> tuple[int, bool]:
    """A file with a cluster of its own keeps its order."""
    kinds = [number for number, fixture in enumerate(SHARED, 1) if fixture in getattr(item, "fixturenames", ())]
    return max(kinds, default=0), item.get_closest_marker("destructive") is not None


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Each shared cluster is started once. pytest sorts by agent afterwards."""
    config.hook.pytest_deselected(items=[item for item in items if not is_for_its_agent(item)])
    items[:] = sorted(filter(is_for_its_agent, items), key=rank_by_cluster)


class Bench:
    """Room for one cluster: the machine has few cores, and agents that come late give up."""

    def __init__(self) -> None:
        self.lab: Lab | None = None
        self._of = ""

    def take(self, of: str, make: Callable[[], Lab], *steps: Callable[[Lab], object]) -> Lab:
        """The cluster of this kind; another one that is there has to go. So does one whose steps have failed."""
        if self.lab is None or self._of != of:
            self.clear()
            self.lab = make()
            try:
                for step in steps:
                    step(self.lab)
            except BaseException:
                self.clear()
                raise
            self._of = of
        return self.lab

    def clear(self) -> None:
        """Power off."""
        if self.lab is not None:
            self.lab.close()
        self.lab = None


@pytest.fixture(scope="session")
def bench() -> Iterator[Bench]:
    """Empty at first and at the end."""
    found = Bench()
    yield found
    found.clear()


# Of the session, so that pytest does not change agents with each test.
@pytest.fixture(scope="session", params=list(AGENTS))
def agent(request: pytest.FixtureRequest) -> Agent:
    """Each agent that is here."""
    version: str = request.param
    if why_not(version):
        pytest.skip(f"agent {version}: {why_not(version)}")
    variable, make = AGENTS[version]
    return make(os.environ[variable])


@pytest.fixture
def samples(agent: Agent, bench: Bench) -> Lab:
    """Nodes n1, n2, n3: a flex service on all of them, a failover service on n2, a secret. Leave it as you found it."""
    return bench.take(f"samples {agent.version}", lambda: Lab(agent), Lab.add_secret)


@pytest.fixture
def lab(samples: Lab) -> Lab:
    """Unless a file has a fixture of this name."""
    return samples


@pytest.fixture
def servers() -> None:
    """Redis and HAProxy are on this machine."""
    absent = [name for name in SERVERS if shutil.which(name) is None]
    if absent:
        pytest.skip(f"not installed: {', '.join(absent)}; `make test-agent` as root installs them")


@pytest.fixture
def alone(agent: Agent, bench: Bench, servers: None) -> Lab:
    """A cluster of n1 alone, with osvc_ha installed."""
    return bench.take(f"alone {agent.version}", lambda: HaLab(agent, blueprint=Blueprint(nodes=("n1",), labelled=True)))


@pytest.fixture
def installed(agent: Agent, bench: Bench, servers: None) -> Lab:
    """Nodes n1, n2, n3 with osvc_ha installed. n4 beside them has no power yet."""
    return bench.take(f"servers {agent.version}", lambda: HaLab(agent))


@pytest.fixture
def serving(installed: HaLab, bench: Bench) -> HaLab:
    """The same with Redis behind HAProxy on n1, n2 and n3, all well, whatever an earlier test has left behind."""
    try:
        installed.bring_up()
        agree(installed)
        return installed
    except AssertionError:
        bench.clear()
        fresh = bench.take(f"servers {installed.agent.version}", lambda: HaLab(installed.agent), HaLab.bring_up, agree)
        assert isinstance(fresh, HaLab)
        return fresh


@pytest.fixture
def services(alone: Lab) -> Iterator[Services]:
    """None yet, on a cluster of one node."""
    found = Services(alone)
    yield found
    found.clear()
