"""An operator gives random commands to generated projects, while commands and nodes die. tests/soak/operator does that on real nodes."""

import os
import random
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import cache
from types import SimpleNamespace

import pytest
import yaml

from osvc_ha.admin.operations.folders import without_folder
from osvc_ha.cluster.images import Image
from osvc_ha.cluster.imported import DATA, DIGEST, FOLDERS, GENERATION
from osvc_ha.cluster.labels import ENABLE
from osvc_ha.cluster.spreading import Spreader
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, HaError, UnsafePlan
from osvc_ha.project.apply import changing
from osvc_ha.project.apply.converging import Converger, describe_found
from osvc_ha.project.apply.sources import read_templates
from osvc_ha.project.ledger import files
from osvc_ha.project.ledger.watching import Watcher, plan_here
from osvc_ha.project.ledger.writer import Busy, claim_project
from osvc_ha.project.plan.head import OldContainer, Stage
from osvc_ha.project.plan.observed import Observed
from osvc_ha.project.plan.pinning import pin_service
from osvc_ha.project.plan.revision import Files, Revision, Service, Store, Tree, Verb, name_generation, name_moved
from osvc_ha.project.plan.rolling_back import write_rollback
from osvc_ha.project.plan.scopes import fit_config
from osvc_ha.project.plan.steps import Do, list_work, plan_project, preview_head
from osvc_ha.project.translate.project import Choices, File, Project, make_allowed_name
from osvc_ha.project.translate.services import imported
from tests.support.clusters.simulated import Killed, Machine, Orders, Simulated, World
from tests.support.sites.generated_site import EDITS, change_container, draw_site, edit_site

SEEDS = range(int(os.environ.get("OPERATOR_SEEDS", "12")))
STEPS = {"update": 10, "broken": 3, "rollback": 4, "restore": 3, "remove": 1, "power": 5, "join": 1}
STORE = {"DEFAULT": {"topology": "flex"}, "env": {"nodes": "{clusternodes}", "image": "store", DATA: "/data", ENABLE: "true"}}
DIRECTORY = "/srv/site"


@cache
def list_templates():
    return read_templates("3", Host())


def resolve_site(site):
    """Return a project as Compose resolves it."""
    texts = site.write_files()
    document = yaml.safe_load(texts["compose.yaml"].replace("${SECRET}", f"Secret-{site.secret}-Zq").replace("$$", "$"))
    for fields in document["services"].values():
        mounts = [entry.replace("./", f"{DIRECTORY}/").split(":") for entry in fields["volumes"]]
        kinds = {True: "bind", False: "volume"}
        fields["volumes"] = [
            {"type": kinds["/" in source], "source": source, "target": to, "read_only": bool(ro)} for source, to, *ro in mounts
        ]
        fields["ports"] = [{"published": port.partition(":")[0], "target": 80, "protocol": "tcp"} for port in fields.get("ports", ())]
        fields["networks"] = dict.fromkeys(fields["networks"])
        fields["depends_on"] = {name: {"condition": "service_started"} for name in fields.get("depends_on", ())}
    document.update({kind: {name: {"name": name} for name in document[kind]} for kind in ("networks", "volumes")})
    written = [fields["environment"].get("COLOR") for fields in document["services"].values() if "environment" in fields]
    return Project(document, DIRECTORY, {f"{DIRECTORY}/app.conf": File(texts["app.conf"])}, written=written)


class Operator:
    """sites: what each revision has to serve, by its number."""

    def __init__(self, seed, monkeypatch):
        self.chance = random.Random(seed)
        self.site = draw_site(self.chance, 9000)
        self.project = make_allowed_name(self.site.name.lower())
        self.world = World(self.project, monkeypatch)
        self.sites = {}
        self.serial = 1
        self.joined = 3

    def read_head(self):
        return files.read_vote(self.project, self.world.machines[self.world.living[0]]).head

    def read_current(self):
        name = self.read_head().current
        return files.read_revision(self.project, name, self.world.machines[self.world.living[0]]) if name else None

    def draft(self, site, verb, writer, orders):
        current = writer.current
        number = writer.head.last + 1
        generation = name_generation(number) if verb is Verb.RESTORE else current.generation if current else ""
        choices = Choices(namespace=self.project, agent="3", home=orders.local, replicate=("auto",), networks="span", generation=generation)
        result = imported(resolve_site(site), choices, orders.read(), list_templates())
        kept = [one for one in (current, writer.find_revision(writer.head.before)) if one]
        services = {result.network.path: Service(result.network.config, rank=-2)}
        for service in result.services:
            path = service.group.path
            trees = [Tree(name, source, f"folder{site.folder}") for source, name in service.group.carried.items()]
            plain = Service(service.config, service.objects, files=Files("/mounts", trees), rank=service.group.rank)
            images = [(site.image_name, Image("id", f"{site.image:012}", "amd64", ()))]
            known = current.services.get(path) if current else None
            services[path] = pin_service(plain, images, known, [one.services[path] for one in kept if path in one.services])
            orders.host.images.update(pin.reference for pin in services[path].pins)
        stores = {path: Store(store.kind, {GENERATION: generation}) for path, store in result.stores.items()}
        folders = [name_moved(group.path, name) for group in result.groups for name in group.folders.values()]
        moved = sorted({*(current.moved if current else ()), *folders, *stores})
        return Revision(number, verb, 0.0, None, services, stores, moved=moved, generation=generation)

    def move_in(self, goal, orders):
        """Do what the cutover does: stop what has run, start the stores here, and then the changed services, held."""
        world = self.world
        world.compose_runs = False
        for path, store in goal.stores.items():
            member = world.services[path]
            if not member.running or member.config["env"].get(GENERATION, "") != store.version:
                member.thawed -= {*world.living}
                member.running.clear()
                world.pass_moment()
                member.config = {**member.config, "env": {**member.config["env"], **store.values}}
                member.provisioned.add(orders.local)
                world.start_instance(path, orders.local)
        for path, service in goal.services.items():
            world.pass_moment()
            found = world.services.get(path)
            if found and found.config["env"].get(DIGEST) == service.version:
                continue
            config = fit_config(service, f"{self.project}/svc/network", orders.read())
            held = world.services.setdefault(path, Simulated(config))
            held.config = config
            if held.containers:
                held.thawed -= {*world.living}
                held.running.clear()
                held.config = {
                    **config,
                    "env": {key: "false" if key == ENABLE else value for key, value in config["env"].items() if key != DIGEST},
                }
            for node in world.living if held.is_flex else [orders.local]:
                world.pass_moment()
                held.provisioned.add(node)
                world.start_instance(path, node)
        return ()

    def command(self, verb, site):
        """Give a command on any node, with an accident or without. Return whether its revision counts."""
        world = self.world
        node = self.chance.choice(world.living) if verb is not Verb.IMPORT else world.living[0]
        orders = world.commanding = Orders(world.machines[node])
        before = self.read_head().current
        has_accident = self.chance.random() < 0.5
        if has_accident:
            victim = self.chance.choice([None, *world.living] if len(world.living) == 3 and verb is not Verb.IMPORT else [None])
            world.accident = self.chance.randrange(70), lambda: self.strike(victim, node)
        has_ended_well = False
        with suppress(Killed), self.noting_error(), changing.open_change(self.project, orders) as writer:
            changing.refuse_unfinished_end(self.project, writer.current, orders)
            goal = self.write_goal(verb, site, writer, orders)
            for path in goal.stores:
                world.services.setdefault(path, Simulated(STORE))
            old = [OldContainer(node, "1", "old", True, "always")] if world.compose_runs else []
            converger = Converger(writer, orders)
            found = replace(describe_found(self.project, goal, orders), containers=old)
            converger.change(goal, found, lambda: None, lambda hasty: () if goal.is_end else self.move_in(goal, hasty))
            has_ended_well = not converger.failures
        world.settle()
        has_counted = self.read_head().current != before
        assert has_counted or not has_ended_well
        if not has_accident:
            assert has_ended_well != any(one.is_broken for one in site.containers.values()), world.said[-10:]
        return has_counted

    @contextmanager
    def noting_error(self):
        try:
            yield
        except HaError as error:
            self.world.said.append(f"error: {error}")

    def write_goal(self, verb, site, writer, orders):
        number = writer.head.last + 1
        if verb is Verb.REMOVE:
            return Revision(number, verb, 0.0, None)
        if verb is Verb.ROLLBACK:
            before = writer.find_revision(writer.head.before)
            self.sites[number] = self.sites[before.number]
            return write_rollback(self.project, writer.current, before, "", number, 0.0)
        self.sites[number] = site
        return self.draft(site, verb, writer, orders)

    def strike(self, victim, commanding):
        if victim:
            self.world.cut_power(victim)
        self.world.is_killed = victim in (None, commanding)

    def import_site(self):
        while not self.command(Verb.IMPORT, self.site):
            assert self.world.compose_runs and not any(one.running for one in self.world.services.values())

    def return_node(self):
        returned = [machine for machine in self.world.machines.values() if not machine.is_up]
        for machine in returned:
            machine.is_up = True
        self.world.settle(returned)

    def take_step(self, kind):
        world = self.world
        self.serial += 1
        down = sorted(world.machines.keys() - {*world.living})
        if kind == "update" or (kind == "rollback" and not self.read_head().before):
            self.command(Verb.UPDATE, edit_site(self.site, self.chance.choice(EDITS), self.serial, self.chance))
        elif kind == "broken":
            site = change_container(
                replace(self.site, secret=self.serial), self.chance.choice(sorted(self.site.containers)), is_broken=True
            )
            assert not self.command(Verb.UPDATE, site)
        elif kind in ("rollback", "restore"):
            self.command(Verb(kind), self.site)
        elif kind == "remove" and self.command(Verb.REMOVE, self.site):
            self.check_removed()
        elif kind == "join" and down:
            self.joined += 1
            world.replace_node(down[0], f"n{self.joined}")
            world.settle(world.living)
        elif kind == "power" and down:
            self.return_node()
        elif kind == "power":
            world.cut_power(self.chance.choice(world.living))
            world.settle()

    def check_removed(self):
        world = self.world
        assert not any(one.running or one.config["env"].get(ENABLE) == "true" for one in world.services.values())
        if self.read_current():
            with pytest.raises(UnsafePlan, match="is not removed from"):
                changing.refuse_unfinished_end(self.project, self.read_current(), Orders(world.machines[world.living[0]]))
        self.return_node()
        assert not world.services and not self.read_head().current
        world.compose_runs = True
        self.import_site()

    def check(self):
        """One revision runs, with the answers of Compose and the right data. Each living node could take over, and says so."""
        world = self.world
        heads = {files.read_vote(self.project, world.machines[node]).head.current for node in world.living}
        current = self.read_current()
        assert len(heads) == 1 and self.read_head().stage is Stage.DONE and not world.compose_runs
        site = self.site = self.sites[current.number]
        serving = {
            keys["name"].partition(".")[2]: (path, one) for path, one in world.services.items() if one.running for keys in one.containers
        }
        assert serving.keys() == site.containers.keys()
        for name, (path, service) in serving.items():
            assert [page for _, page in service.running.values()] == [site.spell_page(name)] and service.config["env"][ENABLE] == "true"
            if site.containers[name].has_files:
                assert {world.machines[node].mounted[path] for node in world.living} == {f"folder{site.folder}"}
        for path in current.stores:
            assert world.services[path].running == dict.fromkeys(world.living, ("", current.generation))
        for path in current.parts:
            assert {*world.living} <= world.services[path].thawed & world.services[path].provisioned, path
        for node in world.living:
            assert list_work(plan_here(self.project, world.read(node), world.machines[node])) == []


@pytest.mark.parametrize("seed", SEEDS)
def test_the_cluster_runs_exactly_one_revision_after_each_step(seed, monkeypatch):
    """Half of the commands meet an accident: they are killed, their node loses power, or another one does."""
    operator = Operator(seed, monkeypatch)
    operator.import_site()
    operator.check()
    for kind in operator.chance.choices(list(STEPS), list(STEPS.values()), k=40):
        operator.take_step(kind)
        operator.check()


@pytest.fixture
def operator(monkeypatch):
    operator = Operator(0, monkeypatch)
    operator.import_site()
    return operator


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_a_second_command_says_that_it_waits_and_then_gives_up(operator, node):
    """Its turn comes when the first has ended."""
    world = operator.world
    second = Orders(world.machines[node])
    with changing.open_change(operator.project, Orders(world.machines["n1"])):
        with pytest.raises(Busy, match=r"another command works on \S+, on n1"), changing.open_change(operator.project, second):
            pass
        assert world.said[-1] == f"waiting for another command that works on {operator.project}, on n1"
    with changing.open_change(operator.project, second) as writer:
        assert writer.current == operator.read_current()


def test_a_node_without_a_majority_gets_no_turn(operator):
    """The head stays as it was."""
    head = operator.read_head()
    for node in ("n2", "n3"):
        operator.world.cut_power(node)
    with pytest.raises(UnsafePlan, match="majority"), claim_project(operator.project, Orders(operator.world.machines["n1"])):
        pass
    assert operator.read_head() == head


def test_a_service_with_a_plain_folder_gets_no_node_that_joins(monkeypatch):
    """After `unreplicate` only one node has its files, though the revision describes a replicated folder."""
    # As on agent 2.1, where an order of the nodes does not include later ones.
    monkeypatch.setattr(Spreader, "choose_nodes", lambda *_, **__: "n1 n3 n2")
    operator = Operator(3, monkeypatch)
    operator.import_site()
    world = operator.world
    service = next(one for one in world.services.values() if FOLDERS in one.config["env"])
    service.config = without_folder(service.config, list_templates()["folder-snapshots"], "n1")
    world.cut_power("n3")
    world.replace_node("n3", "n4")
    world.settle(world.living)
    assert world.list_scope(service) == ("n1",) and "n4" in world.services[f"{operator.project}/svc/network"].running


def test_no_rollback_leads_behind_a_restore(operator):
    """The version before would get the data that the restore has replaced."""
    for verb, site in ((Verb.UPDATE, replace(operator.site, secret=2)), (Verb.RESTORE, operator.site)):
        while not operator.command(verb, site):
            pass
        before = operator.read_head().before
        assert bool(before) == (verb is Verb.UPDATE)
    with pytest.raises(ConfigError, match="has had no update since its restore"):
        write_rollback(operator.project, operator.read_current(), None, "", 9, 0.0)


def test_a_new_dependency_starts_before_its_client_is_replaced(operator):
    """The client's new container would wait a minute for it, and then start without it."""
    name, client = next(iter(operator.site.containers.items()))
    new = replace(client, port=9099, has_volume=False, needs=())
    site = replace(operator.site, containers={**operator.site.containers, "zeta": new, name: replace(client, needs=("zeta",))})
    with changing.open_change(operator.project, orders := Orders(operator.world.machines["n1"])) as writer:
        goal = operator.draft(site, Verb.UPDATE, writer, orders)
        observed = Observed(operator.project, orders.read(), {})
        steps = [(step.do, step.path) for step in plan_project(goal, writer.current, preview_head(writer.head, 2), observed)]
    replaced = next(path for do, path in steps if do is Do.REPLACE and "zeta" in str(goal.services[path].config))
    assert steps.index((Do.START, f"{operator.project}/svc/zeta")) < steps.index((Do.REPLACE, replaced))


def test_a_service_fails_over_although_a_new_node_is_not_ready_for_it(monkeypatch):
    """Its node is lost just after the join."""
    operator = Operator(3, monkeypatch)
    operator.import_site()
    world = operator.world
    service = next(one for one in world.services.values() if not one.is_flex and len(world.list_scope(one)) == 3)
    world.machines["n4"] = Machine(world, "n4")
    world.settle(world.living)
    service.provisioned.remove("n4")
    world.cut_power(next(iter(service.running)))
    world.settle()
    assert service.running and "n4" in service.provisioned


def test_the_failing_tries_of_other_nodes_do_not_end_a_nodes_pause(monkeypatch):
    """Otherwise all nodes would try all the time. The loss of a node does end it."""
    operator = Operator(3, monkeypatch)
    operator.import_site()
    world = operator.world
    next(one for one in world.services.values() if not one.is_flex and "n3" not in one.running).provisioned.discard("n3")
    tries = []
    world.machines["n1"].launch = lambda *_: tries.append(world.time)
    watcher = Watcher(SimpleNamespace(host=world.machines["n1"]))
    for _ in range(100):
        world.time += 1
        with claim_project(operator.project, Orders(world.machines["n2"]), 0) as writer:
            writer.write(writer.head)
        watcher._check_project(operator.project, world.read("n1"))
    assert [at - tries[0] for at in tries] == [0, 15, 45]
    world.cut_power("n2")
    watcher._check_project(operator.project, world.read("n1"))
    assert len(tries) == 4
