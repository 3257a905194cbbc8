"""app.hanetwork of agent 2.1: the network system as a resource."""

from osvc_ha.agents.v2 import HaDriver, register

DRIVER_GROUP = "app"
DRIVER_BASENAME = "hanetwork"
KEYWORDS = register(DRIVER_BASENAME, "network", __name__)


class AppHanetwork(HaDriver):
    """Gives a project its network on agent 2.1. See docs/systems/network.md."""

    system_name = "network"
    keywords = KEYWORDS
