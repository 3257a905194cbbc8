"""The steps of an operator, and what has to hold after each: one revision, the answers of Compose, all data, and a true status."""

from __future__ import annotations

import json
from dataclasses import replace

from tests.soak.operator.stage import Wrong
from tests.support.sites.generated_site import CONTAINERS, EDITS, change_container, draw_site, edit_site

WEIGHTS = {"update": 12, "same": 2, "broken": 3, "rollback": 4, "backup": 2, "restore": 2, "power": 6, "leave": 1, "remove": 1, "join": 1}
WORK = "/root/work"
# The longest that a command runs after it has stored its revision.
SECONDS = {"update": 15, "rollback": 15, "restore": 40, "leave": 25, "remove": 15, "import": 45}
PSQL = "psql -U app -Atqc"


class Operator:
    """site, before: what runs, and what a rollback brings. data: each container with data -> what was written there.

    unsure: what a power cut may have taken from a folder. retired: the names of containers whose data has stayed behind.
    """

    def __init__(self, make_stage, chance, first_port):
        self.chance = chance
        self.site = draw_site(chance, first_port)
        self.stage = make_stage(self.site.name)
        self.before = None
        self.backup = None
        self.data = {}
        self.unsure = set()
        self.retired = set()
        self.serial = 1
        self.number = 0

    def begin(self):
        stage = self.stage
        stage.make_store_images(stage.home)
        stage.put_site(self.site, stage.home, stage.directory)
        stage.lab.shell(stage.home, f"cd {stage.directory}; docker compose up --detach", 300)
        self._import()

    def end(self):
        stage = self.stage
        if stage.down:
            stage.return_node()
            stage.await_rest()
        stage.run(stage.living[0], f"remove {stage.project} --delete-data --yes")
        for node in stage.nodes:
            stage.lab.run(node, f"cd {stage.directory} && docker compose down --volumes; rm -rf {stage.directory} {WORK}", 120)

    def take_step(self, kind):
        self.serial += 1
        getattr(self, f"_{kind}")()
        self.check()

    def _choose_node(self):
        return self.chance.choice(self.stage.living)

    def _command(self, verb, node, words, directory="/", can_cut=True):
        """Run a command, or kill it half way. Return whether its revision counts."""
        stage = self.stage
        if self.chance.random() < 0.65:
            stage.run(node, words, directory=directory)
            has_counted = True
        else:
            cuts_power = can_cut and stage.down is None and self.chance.random() < 0.4
            stage.interrupt(node, words, self.chance.uniform(0, SECONDS[verb]), cuts_power, directory)
            has_counted = None
        number = stage.await_rest()
        if has_counted and number == self.number and verb != "update":
            raise Wrong(f"{verb} has ended with 0, and the revision is still {number}")
        has_counted = has_counted or number != self.number
        self.number = number
        stage.say(f"    revision {number} counts")
        return has_counted

    def _import(self):
        """Compose runs the project, also after each import that has not counted."""
        stage = self.stage
        self.number = 0
        while True:
            self.check(stage.home)
            if self._command("import", stage.home, "import compose --yes", stage.directory, can_cut=False):
                break
        stage.run(stage.home, f"backup {stage.project} --keep 50 --schedule none")
        self.before = None
        self.retired = set()

    def _put(self, site):
        """Return the node and the options of an update to this project."""
        stage = self.stage
        node = self._choose_node()
        is_home = node == stage.home
        stage.put_site(site, node, stage.directory if is_home else WORK)
        return node, "--here" if is_home else f"--from {WORK}"

    def _update(self):
        edit = self.chance.choice(EDITS)
        site = edit_site(self.site, edit, self.serial, self.chance, self.retired)
        self.stage.say(f"    edit: {edit}")
        node, where = self._put(site)
        if self._command("update", node, f"update {self.stage.project} {where} --yes"):
            self.before = self.site
            self._adopt(site)

    def _adopt(self, site):
        gone = [
            name for name in self.data if name not in site.stores and not (name in site.containers and site.containers[name].has_volume)
        ]
        self.retired.update(gone)
        self.data = {name: tokens for name, tokens in self.data.items() if name not in gone}
        self.site = site

    def _same(self):
        node, where = self._put(self.site)
        started = self._read_starts()
        self.stage.run(node, f"update {self.stage.project} {where} --yes")
        self.number = self.stage.await_rest()
        if self._read_starts() != started:
            raise Wrong("an update without a change has restarted a container")
        # It may have brought the folders' dates.
        self.before = None

    def _read_starts(self):
        return [self.stage.execute(name, "cut -d' ' -f22 /proc/1/stat") for name in self.site.containers]

    def _broken(self):
        site = change_container(replace(self.site, secret=self.serial), self.chance.choice(sorted(self.site.containers)), is_broken=True)
        node, where = self._put(site)
        if "everything runs as before" not in self.stage.run(node, f"update {self.stage.project} {where} --yes", (5, 6)):
            raise Wrong("a failed update has not said that everything runs as before")

    def _rollback(self):
        if self.before is None:
            self._update()
        elif self._command("rollback", self._choose_node(), f"rollback {self.stage.project} --yes"):
            newer = self.site
            self._adopt(self.before)
            self.before = newer

    def _backup(self):
        said = self.stage.run(self._choose_node(), f"backup {self.stage.project} --format json 2>/dev/null; true")
        if "backup" not in json.loads(said):
            raise Wrong(f"the backup has failed: {said}")
        self.backup = json.loads(said)["backup"], self.site, {name: set(tokens) for name, tokens in self.data.items()}
        self.unsure.clear()

    def _take_backup_state(self):
        _, site, data = self.backup
        self._adopt(site)
        self.data = {name: set(tokens) for name, tokens in data.items()}
        self.before = None

    def _restore(self):
        stage = self.stage
        if self.backup is None or stage.down:
            # A backup may be only on the node that is down.
            self._backup()
            self.check()
        node = stage.home if stage.home in stage.living else self._choose_node()
        if self._command("restore", node, f"restore {stage.project} --backup {self.backup[0]} --here --yes"):
            self._take_backup_state()
        else:
            self.backup = None

    def _power(self):
        stage = self.stage
        if stage.down:
            stage.say(f"    {stage.down} returns")
            stage.return_node()
        else:
            node = self._choose_node()
            stage.say(f"    {node} loses power")
            stage.cut_power(node)
        stage.await_rest()

    def _join(self):
        stage = self.stage
        if not stage.down:
            self._power()
            self.check()
        stage.say(f"    a new node replaces {stage.down}")
        stage.replace_node()
        self.backup = None
        stage.await_rest()

    def _await_erased(self):
        stage = self.stage
        if stage.down:
            stage.say(f"    {stage.down} returns")
            stage.return_node()
        if stage.await_rest() or f"{stage.project}/svc/" in stage.lab.shell(stage.living[0], "om '**' ls"):
            raise Wrong("the cluster still has the project")

    def _leave(self):
        stage = self.stage
        node = stage.home if stage.home in stage.living else self._choose_node()
        if self._command("leave", node, f"leave {stage.project} --here --yes", can_cut=False):
            self.check(node)
            self._await_erased()
            stage.home = node
            stage.lab.shell(node, f"rm -rf {stage.directory}/opensvc")
            self._import()

    def _remove(self):
        stage = self.stage
        self._backup()
        if self._command("remove", self._choose_node(), f"remove {stage.project} --yes"):
            ports = [container.port for container in self.site.containers.values()]
            stage.wait(lambda: stage.find_other_answer(replace(self.site, containers={}), stage.living, ports))
            self._await_erased()
            stage.home = stage.home if stage.home in stage.nodes else stage.nodes[0]
            stage.run(stage.home, f"restore {stage.project} --here --yes")
            self.number = stage.await_rest()
            self._take_backup_state()
            self.retired = set()

    def check(self, compose_node=None):
        """compose_node: Compose has to run the project there."""
        stage = self.stage
        site = self.site
        used = {container.port for container in site.containers.values()}
        closed = {*range(site.first_port, site.first_port + len(CONTAINERS))} - used
        stage.wait(lambda: stage.find_other_answer(site, [compose_node] if compose_node else stage.living, closed))
        holders = [*site.stores, *(name for name, container in site.containers.items() if container.has_volume)]
        for name in holders:
            self._check_data(name, compose_node)
        self._check_network(compose_node)
        if not compose_node and stage.await_rest() != self.number:
            raise Wrong(f"the revision is no longer {self.number}")

    def _check_data(self, name, compose_node):
        """Read all that was written, and write more."""
        stage = self.stage
        token = f"t{self.serial}x{self.chance.randrange(10**6)}"
        kind = self.site.stores.get(name)
        container = next(iter(self.site.containers)) if kind == "redis" else name
        script = {
            "redis": f"(printf 'SADD tokens {token}\\r\\nSMEMBERS tokens\\r\\n'; sleep 0.5) | nc {name} 6379",
            "postgres": f"{PSQL} \"CREATE TABLE IF NOT EXISTS t (t text); INSERT INTO t VALUES ('{token}')\" && {PSQL} 'TABLE t'",
            None: f"echo {token} >>/data/tokens && cat /data/tokens",
        }[kind]
        found = set()

        def find_trouble():
            found.update((stage.execute(container, script, compose_node) or "").split())
            return None if token in found else f"{name} takes no write"

        stage.wait(find_trouble)
        tokens = {word for word in found if word.startswith("t")} - {token}
        wanted = self.data.get(name, set())
        if (wanted - tokens - self.unsure or tokens - wanted) and not (name in self.retired and name not in self.data):
            raise Wrong(f"{name} lacks {sorted(wanted - tokens)}, and should not have {sorted(tokens - wanted)}")
        self.data[name] = {*tokens, token}
        if kind is None:
            self.unsure = {*(self.unsure - wanted), token}

    def _check_network(self, compose_node):
        if len(self.site.containers) > 1:
            caller, callee = self.chance.sample(sorted(self.site.containers), 2)
            is_joined = bool({*self.site.containers[caller].networks} & {*self.site.containers[callee].networks})
            wanted = self.site.spell_page(callee) if is_joined else ""

            def find_trouble():
                found = (self.stage.execute(caller, f"timeout 3 wget -qO- http://{callee}/", compose_node) or "").strip()
                return None if found == wanted else f"{caller} gets {found!r} from {callee}, and not {wanted!r}"

            self.stage.wait(find_trouble)
