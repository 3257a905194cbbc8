"""Input that is far too large is refused within 1 GB of memory, and harms no other service."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

NESTED = {f"a{level}": f"{{env.a{level + 1}}}" * 200 for level in range(5)}


def capped(words: str, before: str = "") -> subprocess.CompletedProcess[str]:
    script = f"{before} (ulimit -v 1000000; exec {sys.executable} -m osvc_ha.cli {words})"
    return subprocess.run(["sh", "-c", script], capture_output=True, text=True, timeout=120)


@pytest.mark.parametrize("words", ["status --snapshot", "snapshot --status", "plan haproxy --snapshot {} --settings"])
def test_an_endless_pipe_is_refused(snapshot, words):
    """Whichever option names it."""
    done = capped(f"{words.format(snapshot())} /dev/stdin", "cat /dev/zero |")
    assert done.returncode == 3 and "larger than the limit of 100 MB" in done.stderr + done.stdout


def test_json_of_millions_of_empty_objects_is_refused(tmp_path):
    """It is below the limit in size."""
    (tmp_path / "a").write_text("[" + "{}," * 15_000_000)
    done = capped(f"labels --snapshot {tmp_path / 'a'}")
    assert done.returncode == 3 and "so many values" in done.stderr


def test_many_references_of_one_service_leave_the_others_alone(document, snapshot):
    """Each value is within its own limit."""
    env = {"big": "x" * 60_000, **{f"osvc.l4.n{number}.sni": "a{env.big}" for number in range(20_000)}}
    document["objects"]["prod/svc/a"] = {"scope": ["n1"], "config": {"env": env}}
    told = json.loads(capped(f"labels --format json --snapshot {snapshot()}").stdout)
    assert [one["port"] for one in told["listeners"]] == [8080]
    assert any("prod/svc/a: its references add more than" in one["message"] for one in told["problems"])


def test_nested_references_in_a_keyword_are_refused(document, snapshot):
    """The error names the keyword."""
    document["objects"]["prod/svc/web"]["config"] = {"env": NESTED, "app#1": {"type": "hahaproxy", "bind": "{env.a0}"}}
    done = capped(f"plan haproxy --service prod/svc/web --snapshot {snapshot()}")
    assert done.returncode == 2 and "bind: its references add more than 65536 characters" in done.stderr
