"""What `osvc-ha status PROJECT` says of a container."""

import pytest

from osvc_ha.machine.engine.values import parse_container
from osvc_ha.project.containers import summarise_container


@pytest.mark.parametrize(
    ("state", "health"),
    [
        ({"Status": "running", "Running": True}, "running"),
        # Podman writes this for a container without a health check.
        ({"Status": "running", "Running": True, "Health": {"Status": ""}}, "running"),
        ({"Status": "running", "Running": True, "Health": {"Status": "starting"}}, "starting"),
        ({"Status": "restarting", "Running": True, "ExitCode": 1}, "restarting with 1"),
        ({"Status": "exited", "ExitCode": 137, "Health": {"Status": "unhealthy"}}, "exited with 137"),
        ({"Status": "created"}, "created"),
    ],
)
def test_only_a_container_that_runs_shows_its_health(state, health):
    """The engine keeps the last health of one that has ended, and says that one runs while it waits for its restart."""
    described = {"Id": "1", "Name": "/shop.web", "State": state, "Config": {"Image": f"sha256:{'ab' * 32}"}}
    assert summarise_container(parse_container(described)) == ("abababababab", health)
