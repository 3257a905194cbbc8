"""A driver keeps the contract inside the real agent: `osvc-ha conformance SYSTEM --agent` on a cluster of one node."""

from __future__ import annotations

import json
import shlex

import pytest

from osvc_ha.host import Completed
from osvc_ha.lab.conformance import CASES, FAIL, NEVER, PASS, SKIP, find_subject, name_of
from tests.support.clusters.agent_lab import OSVC_HA
from tests.support.clusters.driver_services import ALONE
from tests.support.clusters.ha_lab import HaLab

pytestmark = pytest.mark.timeout(1500)
# What an agent has no words for.
SKIPPED = {"2.1": {"exit_codes"}, "3": {"exit_codes", "provision", "provision_while_it_runs", "unprovision"}}
# Part of others, where each word costs seconds.
PART_OF_OTHERS = ("start", "stop", "start_after_stop", "status_while_stopped")
# Only the driver reads its files, and tests/live/conformance has these cases for each system.
OF_THE_DRIVER = ("spoiled_files", "spoiled_files_while_running")
# The agents call all systems alike. So a server has every case, and a member of a group and a mount have those of a resource's life.
LIFE = ("start_twice", "stop_twice", "no_pipe_kept_open", "unprovision")
TRIED = {"haproxy": [name for name in map(name_of, CASES) if name not in PART_OF_OTHERS + OF_THE_DRIVER], "redis": LIFE, "volumes": LIFE}
# Not /tmp: a node sees this machine's below its own, and there another run may be at work.
TMPDIR = "/run/tried"
# What the nodes of this lab lack: they share this machine's kernel.
LACKING = {"drbd": "drbd: there is no DRBD in this kernel (no /proc/drbd): modprobe drbd, or run this on a node that has it"}


def is_gone(lab: HaLab, path: str) -> bool:
    """No instance of it is left. Agent 3 keeps the bare name of a purged object in its status."""
    found = lab.cluster(ALONE).objects.get(path)
    return found is None or not (found.instances or found.scope)


def tried(lab: HaLab, name: str, *cases: str) -> Completed:
    """The suite on a node of its own."""
    lab.machines.run(ALONE, ["mkdir", "-p", TMPDIR])
    words = [OSVC_HA, "conformance", name, "--agent", "--kills", "1", "--format", "json", *(f"--case={case}" for case in cases)]
    return lab.machines.run(ALONE, words, seconds=1400.0, env={"TMPDIR": TMPDIR})


@pytest.mark.parametrize("name", ["haproxy", *(pytest.param(name, marks=pytest.mark.only_on("3")) for name in ("redis", "volumes"))])
def test_the_contract_is_kept_inside_the_agent(alone: HaLab, name: str) -> None:
    """Every case passes that makes sense and that the agent has words for; then neither service, files, processes nor mounts are left."""
    done = tried(alone, name, *TRIED[name])
    assert done.code in (0, 1), f"{done.out}{done.err}"
    cases = json.loads(done.out)["cases"]
    assert {one["case"]: f"expected {one['expected']}; seen {one['seen']}" for one in cases if one["result"] == FAIL} == {}
    never, skipped = find_subject(name).never, SKIPPED[alone.agent.version]
    wanted = {case: NEVER if case in never else SKIP if case in skipped else PASS for case in TRIED[name]}
    assert {one["case"]: one["result"] for one in cases} == wanted
    path = f"osvc-ha/svc/conformance-{name}"
    alone.wait("the service is gone", lambda: is_gone(alone, path))
    # [o]: whoever looks is not found.
    assert alone.machines.run(ALONE, ["pgrep", "-fa", "[o]svc_ha-conformance-"]).out == ""
    assert alone.machines.run(ALONE, ["grep", TMPDIR, "/proc/self/mountinfo"]).out == ""
    left = alone.machines.run(ALONE, ["ls", TMPDIR])
    assert (left.code, left.out) == (0, "")


@pytest.mark.only_on("3")
def test_a_service_that_is_not_purged_is_named(alone: HaLab) -> None:
    """The purge fails: the verdicts are printed all the same, and the command in the error removes the service."""
    path = "osvc-ha/svc/conformance-traefik"
    om = '#!/bin/sh\n[ "$2" != purge ] || { echo not now >&2; exit 1; }\nPATH=${PATH#*:} exec om "$@"\n'
    script = f"mkdir -p /run/no-purge; printf %s {shlex.quote(om)} >/run/no-purge/om; chmod +x /run/no-purge/om; PATH=/run/no-purge:$PATH"
    done = alone.machines.run(ALONE, ["sh", "-c", f"{script} {OSVC_HA} conformance traefik --agent --case stop --format json"], 300.0)
    found = json.loads(done.out)
    assert (done.code, [one["result"] for one in found["cases"]]) == (5, [PASS])
    _, advice, why = found["error"]["message"].split("`")
    assert "not now" in why
    assert not is_gone(alone, path)
    assert alone.machines.run(ALONE, advice.split(), 90.0).code == 0
    alone.wait("the service is gone", lambda: is_gone(alone, path))


@pytest.mark.parametrize("name", LACKING)
@pytest.mark.only_on("3")
def test_what_a_node_lacks_is_said(alone: HaLab, name: str) -> None:
    """Nothing is begun, no service is made, and the sentence names the way out."""
    done = tried(alone, name)
    assert (done.code, json.loads(done.out)["error"]["message"]) == (5, LACKING[name])
    assert alone.cluster(ALONE).objects.get(f"osvc-ha/svc/conformance-{name}") is None
