"""This node's Docker by its SDK, for commands. It also has the calls that only Compose projects need."""

from __future__ import annotations

import math
import socket
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from typing import Any

lazy import docker
lazy import docker.auth
lazy import requests
lazy from docker.errors import NotFound

from osvc_ha.cluster.images import Image, parse_image
from osvc_ha.host import Host
from osvc_ha.machine.output import clean
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import TimedOut

from .client import SECONDS, Engine
from .errors import Absent, Refused, Unreachable
from .values import DOCKER, ContainerDetails, RestartPolicy, Setup, parse_container, parse_setup


class Docker(Engine):
    """Stands for the Docker that the command `docker` would reach with the host's variables."""

    def __init__(self, host: Host, seconds: float = SECONDS) -> None:
        super().__init__(DOCKER, host, seconds)
        # Docker takes longer to tell the version of its API than to answer most calls.
        self._version: str | None = None

    def read_oldest_api(self) -> str:
        """Return the oldest version of the API that Docker accepts."""
        with self._calling("tell its version") as api:
            return str(api.version()["MinAPIVersion"])

    def read_setup(self) -> Setup:
        """Return how Docker is set up."""
        with self._calling("tell its setup") as api:
            return parse_setup(api.info())

    def list_containers(self, *labels: str) -> list[ContainerDetails]:
        """Return the containers that have all of these labels, also the stopped ones."""
        with self._calling("list its containers") as api:
            ids = [entry["Id"] for entry in api.containers(all=True, quiet=True, filters={"label": list(labels)})]
        return list(map(parse_container, self._inspect_all("container", ids)))

    def list_running_labels(self) -> dict[str, dict[str, str]]:
        """Map the name of each running container to its labels, with one call."""
        with self._calling("list its containers") as api:
            return {name.lstrip("/"): entry.get("Labels") or {} for entry in api.containers() for name in entry["Names"]}

    def start_containers(self, *names: str) -> None:
        """Start containers that exist, in this order. One that fails does not hold up the others."""
        failures = []
        for name in names:
            try:
                with self._calling(f"start {name}") as api:
                    api.start(name)
            except (Absent, Refused) as error:
                failures.append(error)
        if failures:
            raise failures[0]

    def stop_containers(self, *names: str) -> None:
        """Stop containers, all at once. Each gets its own signal and time for that."""

        def stop_container(name: str) -> None:
            with self._calling(f"stop {name}") as api:
                api.stop(name)

        of_each(stop_container, names)

    def remove_container(self, name: str, force: bool = False) -> None:
        """Remove a stopped container. force: also one that runs, and its anonymous volumes."""
        with self._calling(f"remove the container {name}") as api:
            api.remove_container(name, v=force, force=force)

    def set_restart_policy(self, name: str, policy: RestartPolicy) -> None:
        """Change when Docker restarts a container."""
        wanted: Any = {"Name": policy.name, "MaximumRetryCount": policy.retries}
        with self._calling(f"change the restart policy of {name}") as api:
            api.update_container(name, restart_policy=wanted)

    def list_images(self) -> list[Image]:
        """Return all images, also those without a name."""
        with self._calling("list its images") as api:
            ids = sorted({entry["Id"] for entry in api.images()})
        return list(map(parse_image, self._inspect_all("image", ids)))

    def list_image_names(self) -> list[str]:
        """Return the names of all images, each as REPOSITORY:TAG."""
        with self._calling("list its images") as api:
            return [name for entry in api.images() for name in entry.get("RepoTags") or () if "<none>" not in name]

    def name_image(self, image_id: str, name: str) -> None:
        """Let a name mean an image."""
        with self._calling(f"give an image the name {name}") as api:
            # Docker itself finds the tag in the name.
            api.tag(image_id, name)

    def remove_image(self, reference: str) -> None:
        """Remove a name, and the image with its last one."""
        with self._calling(f"remove the image {reference}") as api:
            api.remove_image(reference)

    def list_volumes(self) -> dict[str, str]:
        """Map each volume to its folder."""
        with self._calling("list its volumes") as api:
            return {volume["Name"]: volume["Mountpoint"] for volume in api.volumes()["Volumes"] or ()}

    def create_volume(self, name: str) -> str:
        """Make a volume unless it exists, and return its folder."""
        with self._calling(f"make the volume {name}") as api:
            api.create_volume(name)
        return self.locate_volume(name)

    def remove_volume(self, name: str) -> None:
        """Remove a volume that no container has."""
        with self._calling(f"remove the volume {name}") as api:
            api.remove_volume(name)

    def _inspect(self, kind: str, name: str, seconds: float) -> Any:
        with self._calling(f"describe the {kind} {name}", seconds) as api:
            return _choose_inspect(api, kind)(name)

    def _inspect_all(self, kind: str, names: Sequence[str]) -> list[Any]:
        described = []
        with self._calling(f"describe its {kind}s") as api:
            for name in names:
                # It may have gone since it was listed.
                with suppress(NotFound):
                    described.append(_choose_inspect(api, kind)(name))
        return described

    @contextmanager
    def _calling(self, what: str, seconds: float | None = None) -> Iterator[docker.APIClient]:
        """Yield a connection for one call, and turn the SDK's errors into ours. An interruption of the command waits for the call."""
        # The SDK fails on logins that the program accepts, such as an empty one. It has no option against reading them, and we need none.
        docker.auth.load_config = lambda *_, **__: docker.auth.AuthConfig({})
        seconds = math.ceil(seconds or self._seconds)
        self.host.sleep(0)
        try:
            with closing(docker.from_env(version=self._version, timeout=seconds, environment=dict(self.host.environ))) as client:
                self._version = client.api.api_version
                yield client.api
        except docker.errors.APIError as error:
            kind = Absent if isinstance(error, docker.errors.NotFound) else Refused
            raise self._make_error(kind, what, clean(str(error.explanation or error))) from error
        except (docker.errors.DockerException, requests.RequestException) as error:
            cause = _find_first_cause(error)
            if isinstance(cause, socket.timeout):
                raise TimedOut(f"{self.name} cannot {what}: no answer within {seconds:g} s") from error
            raise self._make_error(Unreachable, what, f"{self._name_socket()}: {getattr(cause, 'strerror', None) or cause}") from error

    def _name_socket(self) -> str:
        return self.host.environ.get("DOCKER_HOST") or "its socket"


def _choose_inspect(api: docker.APIClient, kind: str) -> Callable[[str], Any]:
    calls: dict[str, Callable[[str], Any]] = {
        "container": api.inspect_container,
        "image": api.inspect_image,
        "network": api.inspect_network,
        "volume": api.inspect_volume,
    }
    return calls[kind]


def _find_first_cause(error: BaseException) -> BaseException:
    """Return the system's error below those of the SDK, requests and urllib3, whose texts quote each other."""
    while not isinstance(error, socket.timeout) and not getattr(error, "errno", None) and (cause := error.__cause__ or error.__context__):
        error = cause
    return error
