"""app.haapplication of agent 2.1: the application system as a resource."""

from osvc_ha.agents.v2 import HaDriver, register

DRIVER_GROUP = "app"
DRIVER_BASENAME = "haapplication"
KEYWORDS = register(DRIVER_BASENAME, "application", __name__)


class AppHaapplication(HaDriver):
    """Gives an application its stores on agent 2.1. See docs/systems/application.md."""

    system_name = "application"
    keywords = KEYWORDS

    def unprovisioner_shared_non_leader(self) -> None:
        """Remove this node's network and files. The agent would otherwise unprovision a shared resource only on the leader."""
        self.unprovisioner()
