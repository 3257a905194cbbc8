"""When the guard's stop of a service ends with a reboot."""

import threading

import pytest

from osvc_ha.agents import holds
from osvc_ha.cluster.fencing import Duty
from osvc_ha.host import Completed, Host
from osvc_ha.lab.processes import wait_until
from osvc_ha.node.guard import stops
from osvc_ha.node.guard.pauses import Pauses

PATH = "prod/svc/dns"


class BusyNode(Host):
    """One verb of its `om` outlasts the guard's patience."""

    def __init__(self, slow):
        super().__init__()
        self.slow = slow
        self.rebooted = threading.Event()
        self.verbs = []

    def run(self, argv, *_):
        self.verbs.append(argv[-1])
        if argv[-1] == self.slow:
            self.rebooted.wait(2 * stops.STOP_SECONDS)
        return Completed(0, "", "")


@pytest.mark.parametrize(("slow", "reboots"), [("stop", True), ("unfreeze", False)])
def test_only_a_service_that_still_runs_is_worth_a_reboot(tmp_path, monkeypatch, slow, reboots):
    """The flags of a stopped one may take their time."""
    for folder in ("lsnr", f"namespaces/{PATH}"):
        (tmp_path / "var" / folder).mkdir(parents=True)
    monkeypatch.setenv("OSVC_ROOT_PATH", str(tmp_path))
    monkeypatch.setattr(holds, "LOCKS", tmp_path / "locks")
    monkeypatch.setattr(stops, "STOP_SECONDS", 1.5)
    monkeypatch.setattr(stops, "reboot_now", lambda why, host: host.rebooted.set())
    host = BusyNode(slow)
    guard = stops.Stops(Pauses(None, host), host)
    guard.begin(PATH, Duty(True, ("n2",)), "3", True, "it has stalled")
    wait_until("the stop's end", lambda: not guard.is_stopping(PATH), 60)
    assert slow in host.verbs and host.rebooted.is_set() == reboots
