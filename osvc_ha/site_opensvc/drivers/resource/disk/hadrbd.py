"""disk.hadrbd of agent 2.1: the drbd system as a resource. With ``standby = true`` the other nodes have it up, as Secondary."""

from osvc_ha.agents.v2 import HaDisk, register

DRIVER_GROUP = "disk"
DRIVER_BASENAME = "hadrbd"
KEYWORDS = register(DRIVER_BASENAME, "drbd", __name__, DRIVER_GROUP)


class DiskHadrbd(HaDisk):
    """Runs a DRBD resource on agent 2.1. See docs/systems/drbd.md."""

    system_name = "drbd"
    keywords = KEYWORDS
