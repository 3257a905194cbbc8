"""Has a node of a lab give its leading role away, as its node process does when it is sick."""

from osvc_ha.node.sickness.leaders import give_role_away
from osvc_ha.planner.types import Followed
from osvc_ha.plugins.terminal.targets import find_target


def hand_over(lab, node, *heirs, can_write=True):
    """Return whether the node has led."""
    target = find_target(lab.path, "", lab.directory(node) / "settings.yaml", lab.snapshot, node, "drill")
    return give_role_away(Followed(target.system, target.config), heirs, target.read(), lambda: can_write, target.host)
