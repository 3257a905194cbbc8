"""The follower's metrics and log, and the rules and dashboard of docs/examples, with promtool as the judge."""

import json
import re
import shutil
import socket
import time
from pathlib import Path

import pytest
import requests
import yaml

from osvc_ha.cluster.backup_verdict import Task, Verdict
from osvc_ha.host import Host
from osvc_ha.lab.processes import listening, wait_until
from osvc_ha.planner.expiry import Certificate, measure_expiry
from osvc_ha.planner.measures import MEANINGS, Measure, render
from tests.support.inputs.dated_certificates import issue, write_pem

pytestmark = [
    pytest.mark.timeout(300),
    pytest.mark.skipif(not shutil.which("promtool"), reason="apt-get install prometheus"),
]
DOCS = Path(__file__).parents[3] / "docs"
JOURNALD = "/lib/systemd/systemd-journald"
ALERTS = DOCS / "examples/alerts.yml"


def promtool(*words, text=""):
    done = Host().run(["promtool", *map(str, words)], 60, text)
    assert done.code == 0, done


def firing(page, folder, *expected):
    """Exactly these alerts fire when the page stays the same for 20 minutes."""
    pairs = (line.rpartition(" ")[::2] for line in page.splitlines() if line[0] != "#")
    samples = [{"labels": f'{{alertname="OsvcHa{name}"}}', "value": 1} for name in expected]
    asked = {"expr": 'max by (alertname) (ALERTS{alertstate="firing"})', "eval_time": "20m", "exp_samples": samples}
    case = {
        "interval": "1m",
        "input_series": [{"series": name, "values": f"{value}+0x20"} for name, value in pairs],
        "promql_expr_test": [asked],
    }
    (folder / "case.yml").write_text(yaml.safe_dump({"rule_files": [str(ALERTS)], "tests": [case]}))
    promtool("test", "rules", folder / "case.yml")


def test_a_group_that_loses_its_majority_raises_the_alerts(redis, agent_keys):
    """A whole one raises none. A second follower whose port is taken goes on with its file. Both name the placement alike."""
    redis.start(*redis.nodes)
    redis.must("n1", "apply haproxy start")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port, folder = free.getsockname()[1], redis.run.directory
    first = redis._watch("n1", "redis", "haproxy", f"--metrics-port={port}", "--log-format=json", "--verbose")
    wait_until("the port", lambda: listening("127.0.0.1", port), 60)
    second = redis._watch("n2", "redis", f"--metrics-port={port}", f"--metrics-dir={folder}", "--log-format=json", "--verbose")

    def page_with(*lines):
        pages = []

        def shows():
            pages.append(requests.get(f"http://127.0.0.1:{port}/metrics", timeout=30).text)
            return all(re.search(f"^osvc_ha_{line}$", pages[-1], re.M) for line in lines)

        assert redis.host.wait(shows, 60, 0.3), pages[-1]
        promtool("check", "metrics", text=pages[-1])
        return pages[-1]

    firing(
        page_with("leader.* 1", "members_healthy.* 3", "listener_closed.*main.* 0", "warnings.*redis.* 0", "warnings.*haproxy.* 0"), folder
    )
    redis.must("n1", f"backup {redis.path} --here --to {folder}")
    page_with('backup_failed.*task="backup". 0')
    wait_until("n2's file", lambda: any(re.search("^osvc_ha_leader.* 0$", one.read_text(), re.M) for one in folder.glob("*.prom")), 60)
    second.terminate(30)
    assert "a port of its own" in second.log.read_text() and not list(folder.glob("*.prom"))
    redis.stop("n3", "n2")
    page = page_with("quorum.* 0", "members_healthy.* [01]", 'listener_closed.*main.*reason="check". 1')
    firing(
        "".join(re.findall("^osvc_ha_(?:quorum|members|listener).*\n", page, re.M)), folder, "NoQuorum", "MemberMissing", "ListenerClosed"
    )
    ids = [re.findall(r'"placement": "(\w+)"', one.log.read_text()) for one in (first, second)]
    assert ids[0][0] == ids[1][0] != ids[0][-1]


def test_a_follower_that_looks_no_more_raises_an_alert(tmp_path):
    """Whatever its labels hold."""
    page = render([Measure("last_look_timestamp_seconds", 1, {"path": 'a"} 1\n\\'})])
    promtool("check", "metrics", text=page)
    firing(page, tmp_path, "FollowerSilent")


def test_a_backup_that_fails_or_is_late_raises_an_alert(tmp_path):
    """One that is good, and not due yet, raises none."""
    for task, hours, *alerts in ((Task(ended=1), 1), (Task(failed=1), 0, "BackupFailed"), (Task(ended=1), 0.1, "BackupLate")):
        firing(render(Verdict("prod/svc/db", task, Task(), hours * 3600, 0, 0).measures()), tmp_path, *alerts)


def test_a_certificate_that_expires_soon_is_in_the_status_and_the_metrics(redis):
    """Also when its file has a later one, which the servers cannot take. The resource stays up."""
    redis.nodes, folder = ("n1",), redis.run.directory
    ca, own = write_pem(folder / "ca.pem", issue("ca", 80)), write_pem(folder / "own.pem", issue(redis.addresses["n1"], 3, "ca"))
    redis.give("redis", tls=True, tls_ca=ca, tls_cert=own, tls_key=own)
    redis.start("n1")
    assert f"of {own} expires on" in redis.must("n1", "status redis --format json")
    write_pem(folder / "own.pem", issue("other.example.com", 80, "ca"))
    assert "of the running redis-server expires on" in redis.must("n1", "status redis --format json")
    redis._watch("n1", "redis", f"--metrics-dir={folder}")
    wait_until("the metric", lambda: any('source="the running redis-server"' in file.read_text() for file in folder.glob("*.prom")), 60)
    promtool("check", "metrics", text=next(folder.glob("*.prom")).read_text())


def test_a_certificate_that_expires_soon_raises_an_alert(tmp_path):
    """One that ACME would renew about now raises none."""
    for days, *alerts in ((29,), (20, "CertificateExpiring"), (-1, "CertificateExpiring", "CertificateExpired")):
        firing(render(measure_expiry([Certificate("shop", (days - 90) * 86400, days * 86400, "", b"", b"")])), tmp_path, *alerts)


def test_rules_dashboard_and_manual_agree(tmp_path):
    """They ask only for metrics that exist, in valid PromQL, and each alert has its runbook."""
    board, manual = (DOCS / "examples/dashboard.json").read_text(), (DOCS / "monitoring.md").read_text()
    assert set(re.findall(r"osvc_ha_(\w+)", board + ALERTS.read_text())) <= set(MEANINGS)
    assert all(f"`{name}`" in manual for name in (*MEANINGS, *re.findall(r"alert: (\w+)", ALERTS.read_text())))
    asked = [one["expr"] for panel in json.loads(board)["panels"] for one in panel["targets"]]
    rules = [{"record": f"panel{number}", "expr": one} for number, one in enumerate(asked)]
    (tmp_path / "board.yml").write_text(yaml.safe_dump({"groups": [{"name": "board", "rules": rules}]}))
    promtool("check", "rules", ALERTS, tmp_path / "board.yml")


def test_the_journal_has_the_fields(redis):
    """A real journald, with a /run of its own."""
    if not Path(JOURNALD).exists() or Host().run(["unshare", "--mount", "true"]).code:
        pytest.skip("needs systemd's journald, and root")
    script = f"""
    mount -t tmpfs own /run; mount -t tmpfs own /var/log; mkdir -p /run/systemd/journal
    printf %032d 7 >/run/id; mount --bind /run/id /etc/machine-id
    printf '[Journal]\\nReadKMsg=no\\nAudit=\\n' >/run/conf; mount --bind /run/conf /etc/systemd/journald.conf
    {JOURNALD} &
    "$@" 2>/dev/null &
    until journalctl -q OSVC_HA_NODE=n2 PRIORITY=7 | grep checked; do sleep 0.2; done
    """
    watch = [*redis.program("n2"), "watch", "redis", "--log-format=journald", "--verbose", "--resync=0.2", *redis.source("n2")]
    assert "osvc-ha" in Host().run(["unshare", "--net", "--pid", "--kill-child", "--mount-proc", "sh", "-ec", script, "sh", *watch], 60).out


@pytest.mark.long
def test_the_last_outage_is_exported_after_a_failover(redis):
    """By the follower whose master has died, and not before."""
    redis.start(*redis.nodes)
    redis._watch("n1", "redis", f"--metrics-dir={redis.run.directory}")

    def number(name):
        return re.findall(f"^osvc_ha_{name}.* (.*)", "".join(one.read_text() for one in redis.run.directory.glob("*.prom")), re.M)

    wait_until("n1's file", lambda: number("leader") == ["1"], 60)
    redis.await_settled()
    assert not number("last_outage")
    killed = time.monotonic()
    redis.server("n1").kill()
    wait_until("the outage", lambda: number("last_outage"), 60)
    assert 0 < float(number("last_outage")[0]) <= time.monotonic() - killed
