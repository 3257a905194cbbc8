"""A file option that names a pipe: its text can be read only once."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from osvc_ha.agents.sources.cluster import Source
from osvc_ha.host import Host
from osvc_ha.planner.reconcile import Health
from osvc_ha.planner.types import Status


@pytest.fixture
def pipe() -> Iterator[Callable[[str], Path]]:
    """A pipe with this text, as a shell's `<(…)` names it."""
    opened = []

    def make(text: str) -> Path:
        reading, writing = os.pipe()
        opened.append(reading)
        with open(writing, "w") as sink:
            sink.write(text)
        return Path(f"/dev/fd/{reading}")

    yield make
    for one in opened:
        os.close(one)


@pytest.mark.parametrize("form", ["text", "json"])
@pytest.mark.parametrize("command", ["status", "labels", "snapshot"])
def test_a_snapshot_may_come_from_a_pipe(osvc_ha, pipe, document, command: str, form: str) -> None:
    """As in `ssh n1 osvc-ha snapshot | osvc-ha status --snapshot /dev/stdin`."""
    done = osvc_ha(command, "--snapshot", pipe(json.dumps(document)), "--format", form)
    assert (done.code, done.err) == (0, "")
    assert "prod/svc/web" in done.out


def test_status_tells_the_time_of_a_snapshot_from_a_pipe(osvc_ha, pipe, document) -> None:
    """The time comes from the same read as the cluster."""
    done = osvc_ha("status", "--snapshot", pipe(json.dumps({**document, "taken": "2020-02-03T04:05:06+00:00"})))
    assert "from a snapshot of 2020-02-03 04:05 UTC" in done.out


def test_settings_from_a_pipe_count_for_all_of_status(osvc_ha, pipe, snapshot, monkeypatch, tmp_path: Path) -> None:
    """Status needs them for the named systems, and again for HAProxy's logins."""
    folders = []
    monkeypatch.setattr("osvc_ha.cli.page.group_rows", lambda cluster, evaluated, folder, host: folders.append(folder) or [])
    monkeypatch.setattr("osvc_ha.cli.status._health", lambda *_: Health(Status.UP))
    settings = {"haproxy": {"credentials_dir": str(tmp_path / "logins")}, "dns": {"domain": "ha.example.com"}}
    done = osvc_ha("status", "dns", "--snapshot", snapshot(), "--settings", pipe(json.dumps(settings)))
    assert folders == [tmp_path / "logins"], done.err


def test_a_command_that_looks_again_keeps_the_snapshot_of_a_pipe(pipe, document, snapshot) -> None:
    """As `status --watch` does. A file is read anew."""
    piped, filed = Source(pipe(json.dumps(document)), "", Host()), Source(snapshot(), "", Host())
    assert piped.read() == filed.read() == piped.read()
    document["cluster"]["name"] = "renamed"
    snapshot()
    assert filed.read().name == "renamed"


def test_a_backup_from_a_pipe_is_refused(osvc_ha, pipe, snapshot) -> None:
    """The check of the file would consume its beginning."""
    done = osvc_ha("restore", "prod/svc/redis", pipe("REDIS0011"), "--snapshot", snapshot())
    assert done.code == 2
    assert "is a pipe, and this command reads it more than once; save it to a file" in done.err


def test_a_pipe_is_not_passed_on_to_a_second_process(osvc_ha, pipe, document) -> None:
    """That process would find the pipe empty."""
    document["objects"]["prod/svc/web"]["scope"] = ["n1"]
    del document["nodes"]["n2"], document["objects"]["prod/svc/web"]["instances"]["n2"]
    done = osvc_ha("timeline", "prod/svc/web", "--snapshot", pipe(json.dumps(document)))
    assert "is a pipe" in done.out + done.err
