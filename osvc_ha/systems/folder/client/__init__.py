"""All I/O of a folder. A start is ``starting``. A ``sender`` then makes one ``transfer`` after another to a standby's ``receiver``.

The packages ``snapshots`` and ``mirror`` have the parts that differ for those methods.
"""

from __future__ import annotations

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.types import Step, Verb
from osvc_ha.systems.folder.config import FINISH, ORDERS, Config
from osvc_ha.systems.folder.plan import desired
from osvc_ha.systems.folder.state import Actual

from .methods import load_method
from .report import read_report


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return this node's state. No other node is asked."""
    standbys = {node: read_report(config, node, host) for node in desired(config, cluster, Verb.FOLLOW).peers}
    orders = host.read(config.runtime(ORDERS)) or ""
    finishing = config.runtime(FINISH).exists()
    method = load_method(config)
    return Actual(method.open_disk(config, host).read(), method.find_senders(config, host), orders, finishing, standbys)


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step."""
    from .starting import start_folder

    method = load_method(config)
    if step.do == "detach":
        method.open_disk(config, host).detach()
    else:
        {"activate": start_folder, "send": method.send, "finish": method.finish}[step.do](step.context, host)
