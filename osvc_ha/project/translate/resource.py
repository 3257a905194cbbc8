"""Writes the resource of one container, key by key. Pure."""

from __future__ import annotations

import math
import re
import shlex
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import takewhile
from typing import Any

from osvc_ha import PROGRAM
from osvc_ha.cluster import given_files
from osvc_ha.cluster.config_text import UNWRITABLE, joined
from osvc_ha.cluster.containers import ON_FAILURE, UNLIMITED, mounts_in, options_in
from osvc_ha.cluster.conventions import GIVEN_FILES, SNAPSHOTS, locate_application, locate_carried, locate_hosts, name_network
from osvc_ha.cluster.imported import ENTRYPOINT_WORDS, STOP_FIRST, UPDATE
from osvc_ha.cluster.networks import TCP, UDP
from osvc_ha.cluster.node_ports import BOUND, CONTAINERS, NODES_ONLY
from osvc_ha.cluster.one_shots import RESTING, SCHEDULE, TAGS
from osvc_ha.cluster.types import Sections, short_name
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.secrecy import HIDDEN

from .containers import COMPLETES, TIME, Container, Mount, locate_target
from .groups import Group
from .network import NODE_PREFIX, Network
from .project import CHANGED, KEPT, REFUSED, Choices, File, Keys, Project, digest
from .secrets import NAME, Secrets
from .ties import LOOPBACK, is_forwarded, is_single

# Keys with an option of `docker run` that takes their value, or each of their values. Without a colon the option has the key's name.
OPTIONS = """
    annotations:annotation cap_add cap_drop cgroup:cgroupns cpu_period cpu_quota cpu_shares cpus cpuset:cpuset-cpus
    deploy.resources.limits.cpus:cpus deploy.resources.limits.memory:memory deploy.resources.limits.pids:pids-limit
    deploy.resources.reservations.memory:memory-reservation device_cgroup_rules:device-cgroup-rule dns dns_opt:dns-option dns_search
    domainname expose group_add healthcheck.disable:no-healthcheck healthcheck.interval:health-interval healthcheck.retries:health-retries
    healthcheck.start_period:health-start-period healthcheck.timeout:health-timeout init logging.driver:log-driver logging.options:log-opt
    mac_address mem_limit:memory mem_reservation:memory-reservation mem_swappiness:memory-swappiness memswap_limit:memory-swap
    oom_kill_disable oom_score_adj pids_limit platform read_only runtime security_opt shm_size stop_signal storage_opt sysctls:sysctl tmpfs
    working_dir:workdir
"""
# Keys with a keyword of both agents.
KEYWORDS = "hostname privileged stdin_open:interactive tty user userns_mode:userns uts:utsns"
# The agents hand a secret to the engine's client in its environment, where these would change the client itself.
OF_CLIENT = re.compile(r"PATH\Z|HOME\Z|TMPDIR\Z|DOCKER_|LD_|.*[^\w.-]", re.ASCII)
LONGEST_SHOWN = 200
LINE_BREAK = re.compile(r"[\r\n]")
HOSTS = "/etc/hosts"
UNITS = {"h": 3600, "m": 60, "s": 1, "ms": 1e-3}
IN_CONFIG = "it may have a secret, so only the deployed config has all of it"


@dataclass
class Draft:
    """Collects what the containers of a group add to their service. objects: cfg or sec -> key -> value.

    takes_lines: the agent passes a secret with a line break on.
    """

    project: Project
    choices: Choices
    group: Group
    node_port: Callable[[int], int]
    network: Network
    takes_lines: bool
    env: dict[str, str] = field(default_factory=dict)
    objects: dict[str, dict[str, str]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        containers = self.group.containers
        width = len(str(len(containers)))
        self.object_name = f"{self.group.name}-compose"
        self.rids = {
            container.name: f"container#{number:0{width}}{re.sub('[^a-z0-9]', '', container.name.lower())}"
            for number, container in enumerate(containers, 1)
        }
        services = self.project.document["services"].values()
        self.jobs = {name for fields in services for name, need in fields.get("depends_on", {}).items() if need["condition"] == COMPLETES}

    def name_in_engine(self, name: str) -> str:
        """Return the name of a container in the engine. ConfigError if it is not imported."""
        if name not in self.rids:
            raise ConfigError(f"services.{name}: is not imported, and a container of {self.group.path} shares its namespaces or volumes")
        return f"{self.choices.namespace}.{name}"

    def keep(self, kind: str, name: str, value: str) -> str:
        """Put a value into the cfg or sec object, and return its key. The agents ignore the case of some keys."""
        keys = self.objects.setdefault(kind, {})
        key = re.sub(r"[^a-z0-9_.-]+", "-", name.lower()).strip(".-")[-100:]
        if any(key in others for others in self.objects.values()):
            key += f"-{digest(name)}"
        keys[key] = value
        return key

    def add_file(self, kind: str, name: str, file: File) -> str:
        """Have each node write a file before a start, and return its path."""
        key = self.keep(kind, name, file.text) if file.text else f"empty-{digest(name)}"
        source = f"{kind}/{self.object_name}/{key}" if file.text else given_files.EMPTY
        self.env[given_files.PREFIX + key] = f"{source} {file.mode:04o} {file.owner}"
        return f"{locate_application(self.group.path)}/{GIVEN_FILES}/{key}"


class Resource:
    """Turns the keys of one Compose service into a section."""

    def __init__(self, container: Container, keys: Keys, secrets: Secrets, draft: Draft) -> None:
        self._container = container
        self._keys = keys
        self._secrets = secrets
        self._draft = draft
        self._section = {
            "type": "docker",
            "image": container.image,
            "name": draft.name_in_engine(container.name),
            "rm": "true",
            **({} if draft.group.everywhere else {"shared": "true"}),
        }
        # The agents have to fill in the reference in this one, so it is not quoted.
        self._own_address = ""
        self._arguments: list[tuple[str, str]] = []

    def write_sections(self) -> tuple[dict[str, str], dict[str, str]]:
        """Return the section for the agent, and the same without secrets."""
        self._carry_network()
        self._carry_hosts()
        self._carry_ports()
        self._carry_variables()
        self._carry_mounts()
        self._carry_labels()
        self._carry_plain_keys()
        self._carry_lifecycle()
        if self._draft.group.way == SNAPSHOTS and (self._draft.choices.agent != "3" or self._container.schedule):
            # A snapshot freezes this cgroup, which the engine does not notice. Agent 3 gives one to each that it starts.
            self._add_option("cgroup-parent", f"osvc_ha.{self._section['name'].replace('-', '_')}.slice")
        command = self._take_command()
        self._order_start()
        self._keys.refuse_rest()
        whole = self._write_section(command, [word for word, _ in self._arguments])
        public = self._write_section(self._secrets.hide_words(command), [word for _, word in self._arguments])
        return whole, public

    def _write_section(self, command: Sequence[str], arguments: Sequence[str]) -> dict[str, str]:
        section = dict(self._section)
        if command:
            section["command"] = joined(command)
        section["run_args"] = joined(arguments, "\n    ").replace("--net\n   ", "--net") + self._own_address
        return section

    def _add_option(self, option: str, value: object, key: str = "", secret: bool = False) -> None:
        """Add an option of `docker run`. key: of a value that people write freely."""
        word = f"--{option}={_spell_value(value)}"
        self._refuse_unwritable(key or option, [word])
        secret = secret or bool(key and self._secrets.may_be_in(_spell_value(value)))
        if secret:
            self._keys.note(key, CHANGED, IN_CONFIG)
        name = f"{_spell_value(value).partition('=')[0]}=" if option in ("env", "label") else ""
        self._arguments.append((word, f"--{option}={name}{HIDDEN}" if secret else word))

    def _refuse_unwritable(self, key: str, words: Iterable[str]) -> None:
        if any(UNWRITABLE.search(word) or (not word and self._draft.choices.agent == "3") for word in words):
            what = "an empty argument or a control character, which the agent would lose"
            raise ConfigError(f"services.{self._container.name}.{key}: has {what}; pass it through a variable and `sh -c`")

    def _carry_network(self) -> None:
        keys = self._keys
        draft = self._draft
        for key in ("pid", "ipc"):
            if mode := keys.take(key):
                self._add_option(key, f"container:{draft.name_in_engine(mode[8:])}" if mode.startswith("service:") else mode)
        keys.take("container_name", f"it is a name on the network; the container is called {self._section['name']}")
        keys.take("links")
        for network in keys.each("networks"):
            network.take("aliases")
            network.take("ipv4_address", "its peers reach it at this address too; its own interface has another one")
        mode = keys.take("network_mode") or "bridge"
        if mode.startswith("service:") and draft.name_in_engine(mode[8:]):
            self._section["netns"] = draft.rids[mode[8:]]
        elif mode in ("bridge", "default"):
            # The agents look for this very word.
            self._arguments += [(word, word) for word in ("--net", name_network(draft.network.path))]
            self._join_network(draft.network)
            if draft.choices.agent == "3":
                # With the agent's own ndots:2, each lookup of a neighbour would first ask the provider's resolver for three other names.
                self._add_option("dns-option", "ndots:0")
        else:
            self._section["netns"] = mode

    def _join_network(self, network: Network) -> None:
        """Give the container its addresses. The project's resolver comes before the container's own ones."""
        table = network.table
        member = network.members[self._container.name]
        if self._draft.group.everywhere:
            self._own_address = f"\n    --ip={{env.{NODE_PREFIX}}}.{member.number}"
        else:
            self._keys.take("mac_address")
            self._add_option("ip", table.find_address(member, ""))
            self._add_option("mac-address", table.find_mac(member))
        self._add_option("dns", table.resolver)
        if HOSTS not in (*self._container.files, *(mount.target for mount in self._container.mounts)):
            self._add_option(
                "mount",
                spell_mount({"type": "bind", "source": locate_hosts(self._draft.group.path, self._section["name"]), "target": HOSTS}),
            )

    def _carry_hosts(self) -> None:
        extra = [re.split("[=:]", entry, maxsplit=1) for entry in self._keys.take("extra_hosts") or ()]
        private = any(self._secrets.is_filled_in(address) or self._secrets.may_be_in(name) for name, address in extra)
        member = self._draft.network.members.get(self._container.name)
        if member and member.host and extra and self._draft.group.moves:
            self._keys.note("extra_hosts", KEPT, f"`host-gateway` leads to {member.host} from every node")
        for name, address in extra:
            self._add_option("add-host", f"{name}:{address}", "extra_hosts" if private else "", private)

    def _carry_ports(self) -> None:
        moves = self._draft.group.moves
        for keys in self._keys.each("ports"):
            port = {key: keys.take(key) or "" for key in ("host_ip", "published", "target", "protocol", "mode", "name", "app_protocol")}
            address = port["host_ip"]
            outer = port["published"]
            if moves and is_forwarded(port) and port["protocol"] == UDP:
                keys.note("published", KEPT, "every node forwards it")
                continue
            if moves and is_forwarded(port):
                # The kernel forwards no call to loopback. That listener also keeps other programs from the port, as Docker's proxy did.
                outer = self._add_listener(outer, LOOPBACK[0])
                keys.note("published", KEPT, "every node forwards it")
            elif moves and address in LOOPBACK and port["protocol"] == TCP and is_single(port):
                outer = self._add_listener(outer, address)
                address = ""
                # Under Compose no container reaches such a port.
                self._draft.env[CONTAINERS] = BOUND
                keys.note("published", CHANGED, f"every node listens there, and forwards to {outer}, which only the nodes reach")
                keys.note("host_ip", KEPT, "every node serves it on its loopback, so a proxy in front of it has to run on every node")
            elif moves and address in LOOPBACK:
                keys.note("host_ip", CHANGED, "it gets no listener, so it answers only on the node where the service runs")
            if ":" in address:
                address = f"[{address}]"
            value = f"{address}:{outer}:{port['target']}/{port['protocol']}".lstrip(":")
            if not any(word == f"--publish={value}" for word, _ in self._arguments):
                self._add_option("publish", value)

    def _add_listener(self, port: str, loopback: str) -> int:
        """Give every node a listener on loopback, and return the port to which it forwards."""
        env = self._draft.env
        label = f"osvc.l4.port{port}"
        outer = self._draft.node_port(int(port))
        env.update({"osvc.l4.enable": "true", f"{label}.port": str(port), f"{label}.target_port": str(outer)})
        env[NODES_ONLY] = f"{env.get(NODES_ONLY, '')} {outer}".strip()
        env[f"{label}.bind"] = " ".join(dict.fromkeys((*env.get(f"{label}.bind", "").split(), loopback)))
        return outer

    def _carry_variables(self) -> None:
        container = self._container
        draft = self._draft
        secret = []
        self._keys.take("environment")
        for name, value in container.variables.items():
            key = f"environment.{name}"
            public = not value or (value in draft.project.written and not NAME.search(name) and not self._secrets.may_be_in(value))
            if OF_CLIENT.match(name) or (public and value.isprintable() and len(value) <= LONGEST_SHOWN):
                self._add_option("env", f"{name}={value}", "" if public else key, not public)
            elif not draft.takes_lines and LINE_BREAK.search(value):
                self._carry_lines(name, value, public)
            else:
                secret.append(f"{name}={draft.object_name}/{draft.keep('sec', f'{container.name}.{name}', value)}")
        if secret:
            self._section["secrets_environment"] = " ".join(secret)

    def _carry_lines(self, name: str, value: str, public: bool) -> None:
        """Agent 3.0 gives the engine a file with one secret a line. So a value of several lines can only be an argument, which all see."""
        key = f"environment.{name}"
        if not public:
            what = "has a line break and may be secret, which agent 3 cannot give to a container"
            raise ConfigError(f"services.{self._container.name}.{key}: {what}; put it into a file under `secrets`")
        self._add_option("env", f"{name}={value}", key)

    def _carry_mounts(self) -> None:
        container = self._container
        for kind in ("configs", "secrets"):
            for entry in self._keys.take(kind) or ():
                target = locate_target(kind, entry)
                file = container.files[target]
                self._mount_file("cfg" if kind == "configs" and self._is_public(entry["source"]) else "sec", target, file)
        for keys, mount in zip(self._keys.each("volumes"), container.mounts):
            self._carry_mount(keys, mount)
        for entry in self._keys.take("volumes_from") or ():
            name, colon, mode = entry.partition(":")
            self._add_option("volumes-from", mode if name == "container" else f"{self._draft.name_in_engine(name)}{colon}{mode}")

    def _is_public(self, config: str) -> bool:
        """May a config stand in git? Only the Compose file is known to be there, and no pattern finds every secret in another file."""
        text = self._draft.project.document["configs"][config].get("content", "")
        # Agent 2.1 would evaluate a value of one line in a cfg object.
        return "\n" in text and not (NAME.search(text) or self._secrets.may_be_in(text) or self._secrets.is_filled_in(text))

    def _mount_file(self, kind: str, target: str, file: File) -> None:
        source = self._draft.add_file(kind, f"{self._container.name}.{target[1:]}", file)
        self._add_option("mount", spell_mount({"type": "bind", "source": source, "target": target, "readonly": True}))

    def _carry_mount(self, keys: Keys, mount: Mount) -> None:
        group = self._draft.group
        if not keys.take("source") and mount.kind == "volume":
            keys.note("", CHANGED, f"the anonymous volume is called {mount.source}, and begins empty")
        for key in ("type", "target", "read_only", "bind.create_host_path"):
            keys.take(key)
        if mount.source in self._draft.project.absent:
            return keys.note("source", CHANGED, "it is left out: this node has no such file, and Compose has mounted an empty folder")
        root = None if mount.source in self._container.apart else group.find_folder(mount.source)
        if mount.target in self._container.files and not root:
            keys.note("source", CHANGED, "the agents carry the file to each node; import again after a change")
            return self._mount_file("sec", mount.target, self._container.files[mount.target])
        fields = {"type": mount.kind, "source": mount.source, "target": mount.target, "readonly": not mount.writable, **mount.options}
        for key in ("bind.propagation", "volume.nocopy", "volume.subpath", "image.subpath", "tmpfs.size"):
            fields[key.replace(".", "-")] = keys.take(key)
        if mode := keys.take("tmpfs.mode"):
            fields["tmpfs-mode"] = f"{mode:o}"
        if root and group.way:
            path = group.locate_copy(mount.source)
            fields["source"] = path
            edits = "import again after a change" if root in self._draft.project.files else "a later edit of it is not copied"
            keys.note("source", CHANGED, f"it is replicated, as {path}; the original stays; {edits}")
            if mount.kind == "volume":
                # Unlike a bind mount, an empty volume gets the image's files and owner.
                device = {"volume-opt=type": "none", "volume-opt=o": "bind", "volume-opt=device": path}
                fields.update({"source": f"osvc-ha.{short_name(group.path)}.{group.folders[root]}", **device})
        elif mount.source in group.carried:
            path = f"{locate_carried(group.path)}/{group.carried[mount.source]}"
            fields["source"] = path
            keys.note("source", CHANGED, f"each node has a copy, as {path}; `osvc-ha update` carries a change of the original")
        elif mount.writable and mount.is_data and group.everywhere:
            keys.note("source", CHANGED, "each node has its own")
        elif mount.kind == "bind" and mount.is_data and not group.pinned and mount.source not in TIME:
            keys.note("source", KEPT, "each node needs it, and each edit of it; the audit names those that lack it")
        return self._add_option(
            "mount", spell_mount(fields), "volumes" if mount.options else "", any(map(self._secrets.is_filled_in, mount.options.values()))
        )

    def _carry_labels(self) -> None:
        before = self._keys.take("labels")
        for name, value in self._container.labels.items():
            if name == "traefik.docker.network":
                self._keys.note(f"labels.{name}", REFUSED, "the container has only one network")
                continue
            if name not in before:
                self._keys.note(f"labels.{name}", CHANGED, "it is copied from another container, or from Traefik's settings")
            secret = bool(re.search(r"(?i)(auth\.users|authorization)\Z", name)) or self._secrets.is_filled_in(value)
            self._add_option("label", f"{name}={value}", f"labels.{name}", secret)

    def _carry_plain_keys(self) -> None:
        keys = self._keys
        for key, _, option in (word.partition(":") for word in OPTIONS.split()):
            value = keys.take(key)
            flag = option or key.replace("_", "-")
            if isinstance(value, dict):
                for name, each in value.items():
                    self._add_option(flag, f"{name}={each}", key, self._secrets.is_filled_in(each))
            elif value is not None:
                several = value if isinstance(value, list) else [value]
                for each in several:
                    self._add_option(flag, each)
        for key, _, keyword in (word.partition(":") for word in KEYWORDS.split()):
            if value := keys.take(key):
                self._section[keyword or key] = _spell_value(value)
        for name, limit in (keys.take("ulimits") or {}).items():
            self._add_option(
                "ulimit", f"{name}={limit.get('soft', 0)}:{limit.get('hard', 0)}" if isinstance(limit, dict) else f"{name}={limit}"
            )
        if devices := keys.take("devices"):
            self._section["devices"] = joined(":".join(device.values()) if isinstance(device, dict) else device for device in devices)
        if [key for key in ("gpus", "deploy.resources.reservations.devices") if keys.take(key, "the container gets all GPUs")]:
            self._add_option("gpus", "all")
        keys.take("image")
        keys.take("profiles")
        keys.take("build", f"`docker compose build` makes {self._container.image}, and the other nodes get that image from this one")
        keys.take("pull_policy", "each node gets the image of this one, so a failover needs no registry")

    def _carry_lifecycle(self) -> None:
        keys = self._keys
        section = self._section
        for key in ("scale", "deploy.replicas", "deploy.mode"):
            keys.take(key, "one container runs on every node" if self._draft.group.everywhere else "one container runs, and fails over")
        if keys.take("deploy.update_config.order", "with a writable folder, the old container always stops first") == STOP_FIRST:
            self._draft.env[UPDATE] = STOP_FIRST
        parts = re.findall(r"([\d.]+)(ms|[hms])", keys.take("stop_grace_period") or "10s")
        grace = math.ceil(sum(float(number) * UNITS[unit] for number, unit in parts))
        self._add_option("stop-timeout", grace)
        # Agent 3 passes this on, and agent 2.1 kills after it.
        section["stop_timeout"] = f"{grace + 20}s"
        self._set_restarts()
        effect = "" if self._container.may_end else ", and an unhealthy container is restarted"
        kind, *words = keys.take("healthcheck.test", f"the image's /bin/sh runs it{effect}") or [""]
        if kind == "NONE":
            self._add_option("no-healthcheck", True)
        elif kind:
            line = shlex.join(words) if kind == "CMD" else " ".join(words)
            self._add_option("health-cmd", line, "healthcheck.test", any(map(self._secrets.is_filled_in, words)))

    def _set_restarts(self) -> None:
        container = self._container
        draft = self._draft
        section = self._section
        policy, _, attempts = container.restart.partition(":")
        index = draft.rids[container.name].partition("#")[2]
        again = "at each start of the service" if draft.group.everywhere else "at each start of the service until it has finished"
        if container.schedule:
            section.update({"optional": "true", TAGS: RESTING})
            if draft.choices.agent == "3":
                # Its provision ignores the tags. A plain `disable` would hide the container from our logs, fence and images too.
                section["disable@nodes"] = "true"
            draft.env[f"{SCHEDULE}.{index}"] = " ".join(container.schedule.split())
            draft.env[ON_FAILURE + index] = (attempts.lstrip("0") or UNLIMITED) if policy == "on-failure" else "0"
            how = "it runs only by its schedule, on one node and by that node's clock"
        elif container.name in draft.jobs:
            section.update(detach="false", start_timeout="10m")
            how = f"it runs {again}, and that start fails with it"
        elif not container.may_end:
            section.update(start_timeout="60s", restart="2")
            how = "OpenSVC restarts it, so it never runs twice"
        else:
            # Agent 2.1 waits all of this time for a container that has ended before its first check.
            section.update(start_timeout="20s" if draft.choices.agent == "2.1" and not container.serves else "60s", optional="true")
            retries = policy == "on-failure" or (not policy and container.serves)
            # With 0 the status still names a failure.
            draft.env[ON_FAILURE + index] = (attempts.lstrip("0") or UNLIMITED) if retries else "0"
            how = f"it may end, and {'is restarted only after a failure' if retries else 'nothing restarts it'}"
            how += f"; it runs {'at each start of the service' if retries else again}; write `restart: always` if it has to keep running"
        if not [key for key in ("restart", "deploy.restart_policy") if self._keys.take(key, how)]:
            self._keys.note("restart", CHANGED, how)
        elif container.fields.get("restart") == policy == "no":
            self._keys.note("restart", KEPT)

    def _take_command(self) -> list[str]:
        entrypoint = self._keys.take("entrypoint")
        command = self._keys.take("command") or []
        if entrypoint is not None:
            program = "".join(entrypoint[:1])
            self._add_option("entrypoint", program, "entrypoint", self._secrets.is_filled_in(program))
        words = [*(entrypoint or ())[1:], *command]
        if entrypoint and words:
            self._add_option("label", f"{ENTRYPOINT_WORDS}={len(entrypoint) - 1}")
        self._refuse_unwritable("command", words)
        if self._secrets.hide_words(words) != words:
            self._keys.note("command", CHANGED, IN_CONFIG)
        return words

    def _order_start(self) -> None:
        draft = self._draft
        waits = []
        stores = {store.container.name for store in draft.group.stores}
        for keys, name in zip(self._keys.each("depends_on"), self._container.fields.get("depends_on", ())):
            keys.take("required")
            condition = keys.take("condition")
            path = draft.network.paths.get(name)
            if condition == "service_healthy" and name in draft.rids:
                waits.append(f"--healthy={draft.name_in_engine(name)}")
            elif path not in (None, draft.group.path) and name in self._container.calls - stores:
                waits.append(f"--after={path}:{draft.choices.namespace}.{name}:{condition.split('_')[1]}")
                keys.note("condition", CHANGED, "it is waited for on any node; one that stays away for ready_timeout holds up nothing")
            elif name not in self._container.calls:
                keys.note("condition", REFUSED, "that service is not imported")
        waits += [f"--store={store.name}" for store in draft.group.stores if store.container.name in self._container.calls]
        # The agents go on after the trigger of an optional container has failed, and leave out that of a finished job.
        # So the next container can rely on neither.
        before = takewhile(lambda other: other is not self._container, draft.group.containers)
        # The trigger also refuses a source inside of a replicated folder that has become a link out of it.
        nested = draft.group.way and any(
            draft.group.find_folder(mount.source) not in (None, mount.source) for mount in self._container.mounts
        )
        if waits or nested or self._container.schedule or all(other.may_end or other.name in draft.jobs for other in before):
            self._section["blocking_pre_start"] = " ".join((PROGRAM, "prepare", draft.group.path, *waits))
            # A provision starts the leader's containers without that trigger.
            # A reference will not do: agent 2.1 gives every section the value that it found in the first one.
            self._section["blocking_pre_provision"] = f"{self._section['blocking_pre_start']} --provision"


def _spell_value(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def spell_mount(fields: Mapping[str, Any]) -> str:
    """Return the value of --mount, which is one line of CSV."""
    pairs = (f"{key}={_spell_value(value)}" for key, value in fields.items() if value)
    return ",".join('"{}"'.format(pair.replace('"', '""')) if re.search('[,"\n]', pair) else pair for pair in pairs)


def mounts_any(config: Sections, sources: Sequence[str]) -> bool:
    """Does an imported service mount one of these folders or volumes, or a part of one?"""
    mounts = (mount for keys in config.values() for mount in mounts_in(options_in(shlex.split(keys.get("run_args", "")))))
    return any(f"{mount.get('source', '')}/".startswith(f"{source}/") for mount in mounts for source in sources)
