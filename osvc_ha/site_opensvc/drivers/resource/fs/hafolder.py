"""fs.hafolder of agent 2.1: the folder system as a resource."""

from osvc_ha.agents.v2 import HaDriver, register

DRIVER_GROUP = "fs"
DRIVER_BASENAME = "hafolder"
KEYWORDS = register(DRIVER_BASENAME, "folder", __name__, DRIVER_GROUP)


class FsHafolder(HaDriver):
    """Replicates a folder on agent 2.1. As a file system it starts before the containers. See docs/systems/folder.md."""

    system_name = "folder"
    keywords = KEYWORDS
    group = DRIVER_GROUP
    provisions = False

    @property
    def mount_point(self) -> str:
        """The agent orders its file systems by this."""
        return f"{self.given.get('directory', '')}/data"
