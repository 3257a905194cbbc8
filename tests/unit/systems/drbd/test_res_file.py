"""A rendered .res beside other resources, with the real drbdadm of each DRBD: whatever is written, it still reads the files."""

from __future__ import annotations

import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.drbd.client.steps import write_config
from osvc_ha.systems.drbd.config import parse
from osvc_ha.systems.drbd.state.rendering import render

ADDRESSES = {os.uname().nodename: "127.0.0.1", "peer": "10.77.0.2"}
APART = {"port": "7790", "device": "/dev/drbd1", "disk": "/dev/vg/pg"}


class Node:
    """A folder of .res files, and a drbdadm that reads those in place of this machine's."""

    def __init__(self, folder: Path, program: str, nine: bool) -> None:
        self.folder = folder
        self.nine = nine
        self.drbdadm = folder / "drbdadm"
        (folder / "drbd.conf").write_text(f'global {{ usage-count no; }}\ninclude "{folder}/*.res";\n')
        self.drbdadm.write_text(f'#!/bin/sh\n[ "$1" = -c ] || set -- -c {folder}/drbd.conf "$@"\nexec {program} "$@"\n')
        self.drbdadm.chmod(0o755)

    def rendered(self, res: str, **keywords: str):
        """The keywords of a service, and its text."""
        places = {"config_dir": str(self.folder), "runtime_dir": str(self.folder / "run"), "drbdadm": str(self.drbdadm)}
        config = parse({"path": f"prod/svc/{res}", "res": res, "render": "true", "disk": "/dev/vg/files", **places, **keywords})
        return config, render(config, tuple(ADDRESSES), ADDRESSES, self.nine)

    def write(self, res: str, **keywords: str) -> None:
        """As START and PROVISION do."""
        config, text = self.rendered(res, **keywords)
        write_config(config, Step("write-config", config.file, "it differs", payload=text), Host())

    def resources(self) -> list[str]:
        """As drbdadm lists them."""
        done = Host().run([str(self.drbdadm), "sh-resources"])
        assert done.code == 0, done.words
        return sorted(done.out.split())


@pytest.fixture(params=[("/lib/drbd/drbdadm-84", False), ("/usr/sbin/drbdadm", True)], ids=["8.4", "9"])
def node(request: pytest.FixtureRequest, tmp_path: Path) -> Node:
    """With the resource `files`, on the default port and device."""
    if shutil.which(request.param[0]) is None:
        pytest.skip("drbd-utils are not installed")
    found = Node(tmp_path, *request.param)
    found.write("files")
    return found


@pytest.mark.parametrize(("keyword", "default"), [("port", "7789"), ("device", "/dev/drbd0")])
def test_a_second_service_with_a_default_left_is_refused(node: Node, keyword: str, default: str) -> None:
    """The error names the resource in the way, and the value; with its own values it is written."""
    node.write("a", port="7800", device="/dev/drbd7", disk="/dev/vg/a")
    with pytest.raises(ApplyError, match=f"pg.res is left as it was, because the resource files has the same {keyword} {default};"):
        node.write("pg", **{**APART, keyword: default})
    assert node.resources() == ["a", "files"]
    node.write("pg", **APART)
    assert node.resources() == ["a", "files", "pg"]


def test_a_change_conflicts_with_others_but_not_with_its_own_old_text(node: Node) -> None:
    """A refused change leaves the old file."""
    node.write("pg", **APART)
    node.write("pg", **APART, verify_alg="sha1")
    with pytest.raises(ApplyError, match="the resource files has the same port 7789"):
        node.write("pg", **{**APART, "port": "7789"})
    assert (node.folder / "pg.res").read_text() == node.rendered("pg", **APART, verify_alg="sha1")[1]


def test_a_resource_in_a_file_of_another_name_is_not_defined_again(node: Node) -> None:
    """An operator's file need not be named after its resource."""
    (node.folder / "files.res").rename(node.folder / "storage.res")
    with pytest.raises(ApplyError, match="another file defines the resource files; choose another res"):
        node.write("files", **APART)
    assert node.resources() == ["files"]


def test_a_conflict_that_is_there_is_repaired_by_new_keywords(node: Node) -> None:
    """drbdadm rejects all files until then."""
    (node.folder / "pg.res").write_text(node.rendered("pg")[1])
    node.write("pg", **APART)
    assert node.resources() == ["files", "pg"]


def test_of_services_that_are_provisioned_at_once_one_gets_the_port(node: Node) -> None:
    """Each would find it free."""
    with ThreadPoolExecutor(4) as pool:
        tries = [pool.submit(node.write, f"pg{number}", **APART) for number in range(4)]
    assert sum("has the same" in str(one.exception()) for one in tries) == 3
    assert len(node.resources()) == 2
