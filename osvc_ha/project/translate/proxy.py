"""Turns a project's Traefik into a service of the template http-traefik, which runs its image on every node. Pure.

Its mounts keep their paths, so its files work unchanged. It runs in the node's network, and asks the project's resolver for the containers.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from pathlib import PurePath
from typing import NamedTuple

from osvc_ha.cluster.challenges import find_entry_points
from osvc_ha.cluster.config_text import UNWRITABLE, joined
from osvc_ha.cluster.conventions import OLDEST_TRAEFIK, TRAEFIK_DYNAMIC, TRAEFIK_NODES, TRAEFIK_OPTION
from osvc_ha.cluster.imported import DIGEST, PROJECT
from osvc_ha.cluster.types import Sections, short_name
from osvc_ha.planner.secrecy import HIDDEN

from .containers import Container, Mount, is_within
from .default_rule import list_default_rules
from .project import CHANGED, REFUSED, Entry, File, Kept, Keys, Project, digest
from .proxy_settings import VARIABLE, find_mount, read_static
from .secrets import Secrets, find_secrets, hide_secrets, list_secrets
from .ties import EVERYWHERE, LOOPBACK

TEMPLATE = "http-traefik"
CONTAINER = "container#1server"
# The nodes call each other by this domain, with a certificate of their own. No resolver has to know it.
DOMAIN = "osvc-ha.internal"
# In the service's directory.
CERTIFICATE = "hop.pem"
KEY = "hop.key"
VARIABLES = "compose.env"
FILES = "compose"
API_PORT = 8079
# Both agents pass these on unchanged, in a keyword and in a trigger.
PLAIN = re.compile(r"[\w.,:/@*+=\[\]-]*\Z", re.ASCII)
ADDRESS = re.compile(r"(?i)entrypoints\.([^.]+)\.address\Z")
# The beginning of a setting that is not carried over -> what holds instead.
REPLACED = {
    "entrypoints.traefik.": f"Traefik's own entry point is at 127.0.0.1:{API_PORT}",
    "api.insecure": f"the API and the dashboard answer only at 127.0.0.1:{API_PORT}, with a login",
    "providers.docker.endpoint": "each Traefik reads the engine of its own node",
    "providers.docker.exposedbydefault": "only containers with labels of Traefik are served",
    "providers.docker.network": "each container has one network",
    "providers.docker.defaultrule": "every router has a rule of its own",
    "providers.file.": f"the files are copied into the folder {TRAEFIK_DYNAMIC} of each node; import again after a change",
    "providers.providersthrottleduration": "a change takes effect within 100 ms",
}


class Copy(NamedTuple):
    """Describes what each node gets. source: a path, or a volume. own: Traefik writes there, so a node's newer files stay."""

    source: str
    own: bool = False


class Proxy(NamedTuple):
    """Holds the service. public: its config without secrets. copies, texts: by their path in ``directory``.

    ports: entry point -> the TCP port that it has on every node.
    """

    container: Container
    path: str
    config: Sections
    public: Sections
    copies: Mapping[str, Copy]
    texts: Mapping[str, File]
    ports: Mapping[str, int]

    @property
    def directory(self) -> str:
        """Where each node has its files."""
        return locate_directory(self.path)


def locate_directory(path: str) -> str:
    """Return the template's directory for a service."""
    return f"/var/lib/osvc_ha/traefik/{short_name(path)}"


def take_over(
    container: Container, others: list[Container], path: str, project: Project, template: Sections, report: list[Entry], resolver: str
) -> Proxy:
    """Convert the container, and account for its keys. Raises Kept, and changes nothing then. resolver: of the project's networks."""
    entries: list[Entry] = []
    draft = _Draft(container, project, Keys(container.fields, f"services.{container.name}.", entries), resolver)
    draft.refuse_unfit(others)
    proxy = draft.convert(path, template)
    template_of_rule = draft.get("providers.docker.defaultrule")
    routed = (one for one in others if one.is_routed)
    # All rules first, because one may raise Kept.
    default_rules = [(other, list_default_rules(other, template_of_rule, project.name)) for other in routed]
    for other, rules in default_rules:
        other.labels.update(rules)
    for other in others:
        entries += _mount_copies(other, proxy)
    report += entries
    if draft.get("providers.docker.exposedbydefault").lower() != "false":
        for labels in (one.labels for one in others if any(label.startswith("traefik.") for label in one.labels)):
            labels.setdefault("traefik.enable", "true")
    return proxy


def _find_copy(mount: Mount, container: Container, copies: Mapping[str, Copy]) -> str | None:
    """Return where a mount of another container lies among Traefik's copies; None if it does not. The dynamic files come first."""
    if not mount.is_data or mount.target in container.files or (mount.source in container.apart and not container.everywhere):
        return None
    inside = (name + mount.source[len(copy.source) :] for name, copy in copies.items() if is_within(mount.source, copy.source))
    return min(inside, key=lambda name: not name.startswith(TRAEFIK_DYNAMIC), default=None)


def _mount_copies(other: Container, proxy: Proxy) -> Iterator[Entry]:
    for number, mount in enumerate(other.mounts):
        if name := _find_copy(mount, other, proxy.copies):
            other.mounts[number] = mount._replace(kind="bind", source=f"{proxy.directory}/{name}")
            how = f"it gets the copy of {proxy.container.name} on its node"
            if not other.everywhere:
                how += ", and sees no other node's"
            yield Entry(f"services.{other.name}.volumes.{number}.data", CHANGED if other.everywhere else REFUSED, how)


class _Draft:
    def __init__(self, container: Container, project: Project, keys: Keys, resolver: str) -> None:
        self._container = container
        self._project = project
        self._keys = keys
        self._resolver = resolver
        self._static = read_static(container, project)
        self._known = {*list_secrets(project), *find_secrets(container.variables)}
        self._secrets = Secrets(self._known, project)
        inline = (file.text for file in container.files.values() if file not in project.files.values())
        variables = (value for name, value in container.variables.items() if name.startswith(VARIABLE))
        self._filled_in = list(filter(self._secrets.is_filled_in, (*container.words, *variables, *container.labels.values(), *inline)))
        self._dynamic = self.get("providers.file.directory") or self.get("providers.file.filename")
        self._copies: dict[str, Copy] = {}
        self._texts: dict[str, File] = {}

    def get(self, setting: str) -> str:
        """Return a static setting, whatever the case of its name."""
        return next((value for name, value in self._static.items() if name.lower() == setting.lower()), "")

    def _has_section(self, section: str) -> bool:
        return any(f"{name.lower()}.".startswith(f"{section}.") for name in self._static) and self.get(section).lower() != "false"

    def refuse_unfit(self, others: list[Container]) -> None:
        """Raise Kept for what would no longer work."""
        container = self._container
        version = re.search(r":v?(\d+)\.(\d+)", container.image.rpartition("/")[2])
        if version and tuple(map(int, version.groups())) < OLDEST_TRAEFIK:
            raise Kept(f"the nodes need Traefik {OLDEST_TRAEFIK[0]}.{OLDEST_TRAEFIK[1]} or later")
        if not self._has_section("providers.docker") or self._has_section("providers.swarm"):
            raise Kept("it does not read the labels of Docker's containers")
        for other in others:
            self._refuse_sharing(other)

    def _refuse_sharing(self, other: Container) -> None:
        """Raise Kept for a container that shares Traefik's files.

        What one container writes for Traefik would reach only the Traefik of its own node.
        """
        if self._container.name in other.joins:
            raise Kept(f"{other.name} shares its namespaces or volumes")
        written = (mount.source for mount in other.mounts if mount.writable and mount.is_data and mount.source not in other.apart)
        for source in written:
            if any(is_within(source, own.source) or is_within(own.source, source) for own in self._container.mounts if own.is_data):
                raise Kept(f"{other.name} writes to one of its folders, and does not run on every node")

    def convert(self, path: str, template: Sections) -> Proxy:
        """Return the service."""
        container = self._container
        directory = locate_directory(path)
        addresses = dict(self._place_entry_points())
        ports = {name: int(at.rpartition(":")[2].removesuffix("/tcp")) for name, at in addresses.items() if not at.endswith("/udp")}
        secure = self._choose_secure(addresses)
        ports.setdefault(secure, 443)
        options = dict(self._carry_settings(addresses, secure))
        self._note_challenges(options)
        env = {
            **template["env"],
            "domain": DOMAIN,
            "processes": "false",
            "container_image": container.image,
            "container_mounts": " ".join((template["env"]["container_mounts"], *self._carry_mounts())),
            "entry_point": secure,
            "port": str(ports[secure]),
            "http_port": "0",
            **{keyword: f"{directory}/{file}" for keyword, file in (("tls_cert", CERTIFICATE), ("tls_key", KEY), ("ca", CERTIFICATE))},
            "environment_file": f"{directory}/{VARIABLES}",
            PROJECT: self._project.name,
        }
        self._carry_dynamic()
        self._carry_variables()
        arguments = self._carry_arguments()
        working_dir = self._keys.take("working_dir")
        self._account_for_rest(path)

        def write_config(hides: bool) -> Sections:
            settings = (self._spell_setting(name, value, hides) for name, value in options.items())
            words = (f"{option}={self._spell_setting(name, value, hides)}" for option, name, value in arguments)
            names = [f"--dns={self._resolver}", "--dns-option=ndots:0"]
            if working_dir:
                names.append(f"--workdir={working_dir}")
            server = {**template[CONTAINER], "run_args": f"{template[CONTAINER]['run_args']} {joined((*words, *names))}".strip()}
            return {**template, CONTAINER: server, "env": {**env, "options": " ".join(settings)}}

        config = write_config(False)
        config = {**config, "env": {**config["env"], DIGEST: digest(repr((config, self._texts)), 16)}}
        return Proxy(
            container, path, config, hide_secrets(write_config(True), self._known, self._project), self._copies, self._texts, ports
        )

    def _spell_setting(self, name: str, value: str, hides: bool) -> str:
        has_secret_name = re.search(r"(?i)password|token|secret|hmac|api-?key|eab\.kid|auth\.users|authorization", name)
        secret = has_secret_name or self._secrets.may_be_in(value)
        # A list of a file has become one value with commas.
        pieces = filter(self._secrets.is_filled_in, self._static.get(name, value).split(","))
        filled_in = value in self._filled_in or any(piece in text for piece in pieces for text in self._filled_in)
        return f"{name}={HIDDEN if hides and (secret or filled_in) else value}"

    def _place_entry_points(self) -> Iterator[tuple[str, str]]:
        """Yield each entry point with its address on the node. One that was not published stays closed to clients."""
        settings = ((ADDRESS.match(name), value) for name, value in self._static.items())
        given = {match[1]: value for match, value in settings if match and match[1] != "traefik"}
        published = {(str(port["target"]), port["protocol"]): port for port in self._keys.take("ports", "every node has them") or ()}
        for name, address in (given or {"http": ":80"}).items():
            match = re.fullmatch(r"(.*):(\d+)(?:/(tcp|udp))?", address.lower())
            if not match:
                raise Kept(f"its entry point {name} has no port")
            port = published.get((match[2], match[3] or "tcp"), {})
            suffix = "/udp" if match[3] == "udp" else ""
            at = port.get("host_ip", "")
            number = str(port.get("published", ""))
            if self._container.fields.get("network_mode") == "host":
                at = match[1].strip("[]")
                number = match[2]
            if at not in (*EVERYWHERE, *LOOPBACK):
                raise Kept(f"its entry point {name} is published on {at}, which only one node has")
            if not number.isdecimal():
                yield name, f"127.0.0.1:{match[2]}{suffix}"
            elif at in LOOPBACK:
                yield name, f"127.0.0.1:{number}{suffix}"
            else:
                yield name, f":{number}{suffix}"

    def _choose_secure(self, addresses: Mapping[str, str]) -> str:
        """Return the entry point at which the nodes reach each other by TLS."""
        opened = [name for name, address in addresses.items() if re.fullmatch(r":\d+", address)]
        for name in opened:
            if ":443" in (addresses[name], self.get(f"entrypoints.{name}.address")):
                return name
        for name in opened:
            if self._has_section(f"entrypoints.{name.lower()}.http.tls"):
                return name
        self._keys.note("settings.entrypoints.osvc-hop", CHANGED, "it is added on port 443, because the nodes reach each other by TLS")
        return "osvc-hop"

    def _carry_settings(self, addresses: Mapping[str, str], secure: str) -> Iterator[tuple[str, str]]:
        for name, value in self._static.items():
            key = f"settings.{name}"
            lower = name.lower()
            instead = next((words for start, words in REPLACED.items() if lower.startswith(start)), None)
            if instead is not None:
                self._keys.note(key, CHANGED, instead)
            elif not TRAEFIK_OPTION.match(f"{name}=") or not PLAIN.match(value):
                raise Kept(f"the agents would change the characters of its setting {name}")
            elif not ADDRESS.match(name) and lower != "configfile" and not self._is_bare_section(lower, value):
                yield name, f"{value},{TRAEFIK_NODES}" if re.fullmatch(r"entrypoints\..*\.trustedips", lower) else value
        for name, address in addresses.items():
            if name != secure:
                yield f"entryPoints.{name}.address", address
            setting = f"entryPoints.{name}.forwardedHeaders.trustedIPs"
            if not address.endswith("/udp") and not self.get(setting):
                yield setting, TRAEFIK_NODES

    def _note_challenges(self, options: Mapping[str, str]) -> None:
        for resolver, entry_point in find_entry_points(options).items():
            key = f"settings.certificatesresolvers.{resolver}"
            if entry_point:
                self._keys.note(key, CHANGED, f"osvc_ha orders each certificate once for all nodes, by an HTTP challenge at {entry_point}")
            else:
                remedy = "publish port 80, and give the resolver a storage that no other one has; or use a DNS challenge"
                self._keys.note(key, REFUSED, f"only the node that a name points to could renew its certificate; {remedy}")

    def _is_bare_section(self, lower: str, value: str) -> bool:
        """Does a setting only switch its section on? It would replace what the section has."""
        ours = lower in ("api", "providers.docker", "providers.file")
        return value in ("true", "") and (ours or any(name.lower().startswith(f"{lower}.") for name in self._static))

    def _carry_mounts(self) -> Iterator[str]:
        container = self._container
        keys = self._keys
        keys.take(
            "volumes", "each node gets a copy at the same path, with the certificates and ACME's account; import again after a change"
        )
        for mount in container.mounts:
            if not PLAIN.match(mount.target) or mount.options or not (mount.is_data or PLAIN.match(mount.source)):
                raise Kept(f"the agents cannot repeat its mount at {mount.target}")
            if mount.is_data:
                name = _name_copy(mount.target)
                self._copies[name] = Copy(mount.source, mount.writable)
                yield f"{{env.directory}}/{name}:{mount.target}:{'rw' if mount.writable else 'ro'}"
            elif mount.kind == "bind" and not mount.source.endswith(".sock") and mount.source not in self._project.absent:
                keys.note(f"volumes.{mount.source}", CHANGED, "it belongs to the system, so each node uses its own")
                yield f"{mount.source}:{mount.target}:{'rw' if mount.writable else 'ro'}"
        for target in sorted(container.files.keys() - {mount.target for mount in container.mounts}):
            name = _name_copy(target)
            self._texts[name] = container.files[target]
            yield f"{{env.directory}}/{name}:{target}:ro"
        for name, store in self._static.items():
            if re.fullmatch(r"(?i)certificatesresolvers\.[^.]+\.acme\.storage", name) and not find_mount(container, store):
                raise Kept(f"ACME's {store} is in no volume, so each start would order all certificates again")

    def _carry_dynamic(self) -> None:
        """Carry the dynamic files over.

        Traefik has one directory for dynamic files. It takes the first default certificate by name, so these come before ours.
        """
        path = self._dynamic.rstrip("/")
        if not path:
            return
        name = f"{TRAEFIK_DYNAMIC}/{FILES}{'' if self.get('providers.file.directory') else PurePath(path).suffix}"
        if mount := find_mount(self._container, path):
            self._copies[name] = Copy(mount.source + path[len(mount.target.rstrip("/")) :])
        for target, file in self._container.files.items():
            if f"{target}/".startswith(f"{path}/") and not (mount and mount.target == target):
                self._texts[name + target[len(path) :]] = file
        if not any(key.startswith(name) for key in (*self._copies, *self._texts)):
            raise Kept(f"its {path} is a part of its image")

    def _carry_variables(self) -> None:
        self._keys.take("environment", f"each node has them in {VARIABLES}, which only root reads")
        variables = {name: value for name, value in self._container.variables.items() if not name.startswith(VARIABLE)}
        for name, value in variables.items():
            if not value.isprintable() or not re.fullmatch(r"[A-Za-z_]\w*", name):
                raise Kept(f"its variable {name} does not fit into one line of a file")
        self._texts[VARIABLES] = File("# From Compose.\n" + "".join(f'{name}="{value}"\n' for name, value in variables.items()), 0o600)

    def _carry_arguments(self) -> list[tuple[str, str, str]]:
        """Return (option, name, value) for `docker run`."""
        labels = dict(self._keys.take("labels") or {})
        labels.pop("traefik.docker.network", None)
        if any(label.startswith("traefik.") for label in labels):
            labels.setdefault("traefik.enable", str(self.get("providers.docker.exposedbydefault").lower() != "false").lower())
            if not any(label.startswith("traefik.http.services.") for label in labels):
                # In the node's network a container shows no port, and Traefik would then drop all of its labels.
                labels["traefik.http.services.osvc-none.loadbalancer.server.port"] = "9"
        if any(UNWRITABLE.search(name + value) for name, value in labels.items()):
            raise Kept("one of its labels has a control character")
        return [("--label", name, value) for name, value in labels.items()]

    def _account_for_rest(self, path: str) -> None:
        self._keys.take("image", f"{path} runs it on every node")
        for key in ("command", "entrypoint", "configs", "secrets"):
            self._keys.take(key)
        for key in ("container_name", "depends_on", "healthcheck", "network_mode", "networks", "restart"):
            self._keys.take(key, f"{path} runs in the node's network, and OpenSVC checks and restarts it")
        self._keys.refuse_rest()


def _name_copy(target: str) -> str:
    return f"{FILES}/{re.sub(r'[^A-Za-z0-9.]+', '-', target).strip('-')}-{digest(target)}"
