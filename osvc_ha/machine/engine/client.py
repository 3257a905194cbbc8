"""The calls that Docker and Podman have in common, by the engine's program.

Podman has no API unless a person turns it on. Docker's SDK would cost the node process 11 MB, and each start 0.1 s. So drivers use this
class, and commands use its subclass in sdk.py. That leaves to the program what the SDK does worse: users write options of `docker run`,
a pull needs their logins and credential helpers, `exec` needs their terminal, and Ctrl-C has to end a long copy.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from osvc_ha.cluster.images import Image, parse_image
from osvc_ha.host import Completed, Host
from osvc_ha.planner.errors import ApplyError, ObserveError

from .errors import Absent, EngineError, Refused, Unreachable, make_error
from .reader import DOCKER_SOCKET, Reader, has_docker_socket
from .values import DOCKER, ContainerDetails, Event, NetworkDetails, Setup, parse_container, parse_network, parse_setup

if TYPE_CHECKING:
    from osvc_ha.machine.peers import Peer

SECONDS = 60.0
FIND_SECONDS = 15.0
# Without a number of lines Docker reads a log from its start, and fails where that has been freed (machine/logs.py).
MOST_MISSED = 2000
# A program's exit code does not tell these apart.
NOT_RUNNING = r"(?i)cannot connect to|error during connect|failed to connect to the docker|while trying to connect to the docker"
MISSING = r"(?i)no such (container|image|volume|network|object)|image not known|network.* not found"
# The containerd store prints this, and ends with 0.
NOT_UNPACKED = "Error unpacking"


class Engine:
    """Stands for one engine of this node. Each call raises an EngineError, unless its name begins with ``find``.

    name: docker, podman, or a program that is called like them. seconds: the deadline of each call.
    networks: the folder of Podman's networks.
    """

    def __init__(self, name: str, host: Host, seconds: float = SECONDS, networks: str | None = None) -> None:
        self.name = name
        self.host = host
        self._seconds = seconds
        self._program = (name, "--cni-config-dir", networks) if networks else (name,)

    # The engine itself

    def read_architecture(self) -> str:
        """Return the node's architecture, as an image names it."""
        versions = json.loads(self._run("tell its version", ["version", "--format={{json .}}"]).out)
        # Podman has no server.
        own = versions.get("Server") or versions["Client"]
        return str(own.get("Arch") or own["OsArch"].partition("/")[2])

    def ping(self) -> None:
        """Raise an EngineError unless the engine answers."""
        self._run("tell its version", ["version"])

    def read_setup(self) -> Setup:
        """Return how the engine is set up."""
        return parse_setup(json.loads(self._run("tell its setup", ["info", "--format={{json .}}"]).out))

    # Containers

    def find_container(self, name: str) -> ContainerDetails | None:
        """Return a container; None if there is none, or the engine does not answer."""
        return self._find("container", name, parse_container)

    def read_container(self, name: str) -> ContainerDetails:
        """Return a container."""
        return parse_container(self._inspect("container", name, self._seconds))

    def list_containers(self, *labels: str) -> list[ContainerDetails]:
        """Return the containers that have all of these labels, also the stopped ones. labels: each as KEY or KEY=VALUE."""
        ids = self._run("list its containers", ["ps", "--all", "--quiet", *(f"--filter=label={label}" for label in labels)]).out.split()
        return list(map(parse_container, self._inspect_all("container", ids)))

    def start_containers(self, *names: str) -> None:
        """Start containers that exist."""
        self._run(f"start {', '.join(names)}", ["start", *names])

    def stop_containers(self, *names: str) -> None:
        """Stop containers, all at once. Each gets its own signal and time for that."""
        self._run(f"stop {', '.join(names)}", ["stop", *names])

    def remove_container(self, name: str, force: bool = False) -> None:
        """Remove a stopped container. force: also one that runs, and its anonymous volumes."""
        options = ["--force", "--volumes"] if force else []
        self._run(f"remove the container {name}", ["rm", *options, name])

    def discard_container(self, name: str) -> None:
        """Remove a container by force if there is one, and wait until its name is free."""

        def is_gone() -> bool:
            try:
                self.remove_container(name, force=True)
            except EngineError as error:
                # The engine refuses while it is removing the container itself.
                return "already in progress" not in error.words
            return True

        if not self.host.wait(is_gone, self._seconds, 0.2):
            raise ApplyError(f"{self.name} has not removed the container {name} within {self._seconds:g} s; restart {self.name}")

    def await_exit(self, name: str) -> int:
        """Wait for the end of a container, and return its exit code."""
        return int(self._run(f"wait for {name}", ["wait", name]).out)

    def read_log(self, name: str, lines: int, timestamps: bool = False) -> str:
        """Return the last lines of a container: those of its standard output, and then those of its standard error."""
        options = ["--timestamps"] if timestamps else []
        done = self._run(f"read the log of {name}", ["logs", *options, f"--tail={lines}", name])
        return "".join(text.removesuffix("\n") + "\n" for text in (done.out, done.err) if text)

    def list_events(self, container: ContainerDetails) -> list[Event]:
        """Return the events of a container's last run. Podman often records none."""
        period = [f"--since={container.started_at}", f"--until={self.host.now():.6f}"]
        words = ["events", *period, f"--filter=container={container.id}", "--format={{json .}}"]
        events = map(json.loads, self._run(f"list the events of {container.name}", words).out.splitlines())
        return [Event(event["Action"], event["Actor"]["Attributes"].get("signal")) for event in events]

    def run_detached(self, name: str, words: Sequence[str], variables: Mapping[str, str] | None = None) -> None:
        """Make a container and start it. words: the options, the image and the command. variables: these appear in no command line."""
        self._make_container(f"start the container {name}", ["run", "--detach", f"--name={name}"], words, variables)

    def create_container(self, name: str, words: Sequence[str], variables: Mapping[str, str] | None = None) -> None:
        """Do the same without the start."""
        self._make_container(f"make the container {name}", ["create", f"--name={name}"], words, variables)

    def _make_container(self, what: str, first: Sequence[str], words: Sequence[str], variables: Mapping[str, str] | None) -> None:
        names = [f"--env={variable}" for variable in variables or ()]
        environment = {**self.host.environ, **variables} if variables else None
        self._check(what, self.host.run(self._spell([*first, *names, *words]), self._seconds, env=environment))

    def spell_attached_start(self, name: str) -> tuple[str, ...]:
        """Return the command that starts a container on its own standard streams, and ends with its exit code."""
        return self._spell(["start", "--attach", "--interactive", name])

    def spell_removal(self, name: str) -> tuple[str, ...]:
        """Return the command that removes a container by force."""
        return self._spell(["rm", "--force", "--volumes", name])

    def run_isolated(self, image: str, options: Sequence[str], argv: Sequence[str]) -> Completed:
        """Run a program of an image to its end, without a network. Its exit code is the caller's to judge."""
        return self.host.run([*self.spell_run(image, ["--network=none", *options]), *argv], self._seconds)

    def spell_run(self, image: str, options: Sequence[str]) -> tuple[str, ...]:
        """Return the words in front of a program that runs in a new container, which ends with it."""
        return *self._program, "run", "--rm", *options, "--entrypoint=", image

    def spell_exec(self, name: str, terminal: bool = False, user: str | None = None, env_file: str | None = None) -> tuple[str, ...]:
        """Return the words in front of a program that runs in a running container, and reads our standard input."""
        options = [f"--user={user}"] if user else []
        if env_file:
            options.append(f"--env-file={env_file}")
        return *self._program, "exec", "-it" if terminal else "-i", *options, name

    def spell_log_stream(self, name: str, since: str) -> tuple[str, ...]:
        """Return the command that prints each line of a container with its time, until that ends. since: in seconds since the epoch."""
        return self._spell(["logs", "--timestamps", "--follow", f"--tail={MOST_MISSED}", f"--since={since}", name])

    def spell_inspection(self, name: str) -> tuple[str, ...]:
        """Return the command whose output ``parse_inspection`` reads. It needs no osvc_ha on its node."""
        return self._spell(["container", "inspect", name])

    def copy_from_container(self, name: str, path: str, to: Path) -> None:
        """Copy a file or a folder of a container, which may be stopped."""
        self._run(f"copy {path} from {name}", ["cp", f"{name}:{path}", str(to)])

    def copy_into_container(self, folder: Path, name: str, path: str) -> None:
        """Copy what is in a folder, with its owners."""
        self._run(f"copy {folder} into {name}", ["cp", "--archive", f"{folder}/.", f"{name}:{path}"])

    # Images

    def find_image(self, reference: str) -> Image | None:
        """Return the image with this name or id; None if there is none, or the engine does not answer."""
        return self._find("image", reference, parse_image)

    def list_images(self) -> list[Image]:
        """Return all images, also those without a name."""
        ids = set()
        # Docker 29 lists those only when asked. With --all, an older one would add each step of a build.
        for choice in ([], ["--filter=dangling=true"]):
            ids.update(self._run("list its images", ["images", "--quiet", "--no-trunc", *choice]).out.split())
        return list(map(parse_image, self._inspect_all("image", sorted(ids))))

    def list_image_names(self) -> list[str]:
        """Return the names of all images, each as REPOSITORY:TAG."""
        names = self._run("list its images", ["images", "--format={{.Repository}}:{{.Tag}}"]).out.split()
        return [name for name in names if "<none>" not in name]

    def name_image(self, image_id: str, name: str) -> None:
        """Let a name mean an image."""
        self._run(f"give an image the name {name}", ["tag", image_id, name])

    def remove_image(self, reference: str) -> None:
        """Remove a name, and the image with its last one."""
        self._run(f"remove the image {reference}", ["rmi", reference])

    def pull_image(self, reference: str) -> None:
        """Fetch an image from its registry."""
        self._run(f"pull {reference}", ["pull", reference])

    def is_in_registry(self, reference: str) -> bool:
        """Does an image's registry answer that it has it?"""
        try:
            self._run(f"ask for {reference}", ["manifest", "inspect", reference])
        except ApplyError:
            return False
        return True

    def save_image(self, reference: str, file: Path) -> None:
        """Write an image to a file."""
        self._run(f"save the image {reference}", ["save", f"--output={file}", reference])

    def import_image(self, archive: Path, name: str) -> None:
        """Make an image of the files in a tar archive."""
        self._run(f"make the image {name}", ["import", str(archive), name])

    def load_image(self, file: Path) -> str:
        """Read the image in a file, and return its name or its id."""
        done = self.host.run(self._spell(["load", f"--input={file}"]), self._seconds)
        self._check_loaded(done)
        loaded = re.search(r"^Loaded image(?: ID)?: (\S+)$", done.out, re.MULTILINE)
        if loaded is None:
            raise self._make_error(Refused, "load an image", done.words)
        return loaded[1]

    def send_image(self, image_id: str, source: Peer, target: Peer) -> None:
        """Stream an image from this engine of one node into that of another. It gets no name there."""
        save = source.spell_command([self.name, "save", image_id])
        load = target.spell_command([self.name, "load"])
        self._check_loaded(self.host.run(["sh", "-c", f"{shlex.join(save)} | {shlex.join(load)}"], self._seconds))

    def _check_loaded(self, done: Completed) -> None:
        if NOT_UNPACKED in self._check("load an image", done).out:
            raise self._make_error(Refused, "load an image", done.words)

    # Networks and volumes

    def find_network(self, name: str) -> NetworkDetails | None:
        """Return a network; None if there is none, or the engine does not answer."""
        return self._find("network", name, parse_network)

    def create_network(
        self, name: str, subnet: str, ip_range: str, gateway: str, labels: Mapping[str, str], options: Mapping[str, str] | None = None
    ) -> None:
        """Make a bridge network. ip_range: the addresses that the engine gives out. options: of its driver."""
        words = [f"--subnet={subnet}", f"--ip-range={ip_range}", f"--gateway={gateway}"]
        words += (f"--label={key}={value}" for key, value in labels.items())
        words += (f"--opt={key}={value}" for key, value in (options or {}).items())
        self._run(f"make the network {name}", ["network", "create", *words, name])

    def remove_network(self, name: str) -> None:
        """Remove a network without containers."""
        self._run(f"remove the network {name}", ["network", "rm", name])

    def remove_volume(self, name: str) -> None:
        """Remove a volume that no container has."""
        self._run(f"remove the volume {name}", ["volume", "rm", name])

    def locate_volume(self, name: str) -> str:
        """Return the folder of a volume."""
        folder = str(self._inspect("volume", name, self._seconds).get("Mountpoint"))
        if not folder.startswith("/"):
            raise self._make_error(Refused, f"locate the volume {name}", "its driver names no folder")
        return folder

    # The program

    def _find[ValueT](self, kind: str, name: str, parse: Callable[[Any], ValueT]) -> ValueT | None:
        seconds = min(self._seconds, FIND_SECONDS)
        with suppress(ApplyError, ObserveError, ValueError, LookupError, TypeError, AttributeError):
            # The command `docker` takes twenty times the CPU of its question.
            if self.name == DOCKER and has_docker_socket(self.host):
                return parse(Reader(DOCKER_SOCKET, self.host, seconds).inspect(kind, name))
            return parse(self._inspect(kind, name, seconds))
        return None

    def _inspect(self, kind: str, name: str, seconds: float) -> Any:
        what = f"describe the {kind} {name}"
        return self._parse_list(what, self._run(what, [kind, "inspect", name], seconds))[0]

    def _inspect_all(self, kind: str, names: Sequence[str]) -> list[Any]:
        """Describe these containers or images, except those that have gone since they were listed."""
        if not names:
            return []
        what = f"describe its {kind}s"
        done = self.host.run(self._spell([kind, "inspect", *names]), self._seconds)
        with suppress(Absent):
            self._check(what, done)
        return self._parse_list(what, done)

    def _parse_list(self, what: str, done: Completed) -> list[Any]:
        try:
            return list(json.loads(done.out))
        except (ValueError, TypeError) as error:
            raise self._make_error(Refused, what, f"its answer is not JSON: {done.words[-200:]}") from error

    def _spell(self, words: Sequence[str]) -> tuple[str, ...]:
        return *self._program, *words

    def _run(self, what: str, words: Sequence[str], seconds: float | None = None) -> Completed:
        return self._check(what, self.host.run(self._spell(words), seconds or self._seconds))

    def _check(self, what: str, done: Completed) -> Completed:
        if done.code == 0:
            return done
        if re.search(NOT_RUNNING, done.err):
            raise self._make_error(Unreachable, what, done.words.splitlines()[-1])
        raise self._make_error(Absent if re.search(MISSING, done.err) else Refused, what, done.words)

    def _make_error(self, kind: type[EngineError], what: str, words: str) -> EngineError:
        return make_error(kind, self.name, what, words)
