"""What silent nodes said of themselves while they spoke."""

from __future__ import annotations

import json
import logging
from pathlib import Path

import pytest

from osvc_ha.agents.sources.last_labels import recall_addresses, recall_containers, recall_labels
from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.host import Host
from osvc_ha.lab.testing import FakeHost

ADDRESSES = {"n1": "10.0.0.1", "n2": "10.0.0.2"}


def cluster(silent: str = "", name: str = "c1", **addresses: str) -> Cluster:
    """Two nodes with their addresses as labels; a silent one has lost its own, as agents forget them."""
    labels = {node: {"osvc_ha_address": at} for node, at in {**ADDRESSES, **addresses}.items() if node != silent}
    return Cluster(name, "lab", "n1", {node: Node(node, node != silent, labels=labels.get(node, {})) for node in ADDRESSES}, {})


def addresses(found: Cluster) -> dict[str, str]:
    """Node -> address."""
    return {name: node.address or "" for name, node in found.nodes.items()}


def test_a_dead_nodes_address_is_remembered(host: Host, tmp_path: Path) -> None:
    """By another process too: what it said last while it spoke."""
    recall_labels(cluster(), host, tmp_path)
    assert addresses(recall_labels(cluster(silent="n2"), Host(), tmp_path)) == ADDRESSES


def test_who_speaks_is_believed(host: Host, tmp_path: Path) -> None:
    """A new address replaces the one that was remembered."""
    recall_labels(cluster(), host, tmp_path)
    assert addresses(recall_labels(cluster(n2="10.0.0.9"), host, tmp_path))["n2"] == "10.0.0.9"
    assert addresses(recall_labels(cluster(silent="n2"), host, tmp_path))["n2"] == "10.0.0.9"


def test_nothing_is_made_up(host: Host, tmp_path: Path) -> None:
    """A node that never told its address has none."""
    assert addresses(recall_labels(cluster(silent="n2"), host, tmp_path)) == {"n1": "10.0.0.1", "n2": ""}


def test_two_clusters_on_one_host_stay_apart(host: Host, tmp_path: Path) -> None:
    """Also when one is named to reach for the other's file."""
    recall_labels(cluster(), host, tmp_path)
    for name in ("c2", "../c1", "c1.json/../c1"):
        assert addresses(recall_labels(cluster(silent="n2", name=name), host, tmp_path))["n2"] == ""
    assert addresses(recall_labels(cluster(silent="n2"), host, tmp_path))["n2"] == "10.0.0.2"
    assert all(path.parent == tmp_path for path in tmp_path.rglob("*"))


def test_it_is_written_only_when_something_is_new(host: Host, tmp_path: Path) -> None:
    """A follower looks thousands of times a day."""
    recall_labels(cluster(), host, tmp_path)
    (file,) = tmp_path.iterdir()
    before = file.stat()
    recall_labels(cluster(), host, tmp_path)
    recall_labels(cluster(silent="n2"), host, tmp_path)
    assert (file.stat().st_ino, file.stat().st_mtime_ns) == (before.st_ino, before.st_mtime_ns)


@pytest.mark.parametrize("text", ["", "{", "[]", '{"labels": ["n1"]}', '{"labels": {"n1": "x"}}', '{"label": {}}', "\ud800"], ids=repr)
def test_a_broken_file_costs_the_memory_alone(tmp_path: Path, host: Host, caplog: pytest.LogCaptureFixture, text: str) -> None:
    """What is not what was written there is said, and written anew."""
    recall_labels(cluster(), host, tmp_path)
    (file,) = tmp_path.iterdir()
    file.write_bytes(text.encode("utf-8", "surrogatepass"))
    with caplog.at_level(logging.WARNING):
        assert addresses(recall_labels(cluster(), host, tmp_path)) == ADDRESSES
    assert text in ("", '{"label": {}}') or f"ignored: {file}" in caplog.text
    assert json.loads(file.read_text())["labels"]["n2"] == {"osvc_ha_address": "10.0.0.2"}


def test_a_disk_that_takes_nothing_costs_the_memory_alone() -> None:
    """Full or read-only: the labels of those who speak are not in doubt."""
    host = FakeHost()
    host.broken.add("/m/c1.json")
    assert addresses(recall_labels(cluster(), host, Path("/m"))) == ADDRESSES


BLOG = {"Id": "b", "Names": ["/blog"], "State": "running", "Labels": {"osvc.l4.enable": "true", "osvc.l4.port": "80", "note": "secret"}}
OTHER = {"Id": "o", "Names": ["/other"], "State": "running", "Labels": {"note": "secret"}}


def test_an_engine_that_does_not_answer_has_not_said_that_nothing_runs(host: Host, tmp_path: Path) -> None:
    """A fresh process knows the labelled containers; what answers is believed, and nothing else than our labels is written down."""
    assert recall_containers(cluster(), (BLOG, OTHER), True, host, tmp_path) == (BLOG, OTHER)
    assert "secret" not in "".join(file.read_text() for file in tmp_path.iterdir())
    (found,) = recall_containers(cluster(), (), False, Host(), tmp_path)
    assert found["Names"] == ["/blog"] and found["Labels"]["osvc.l4.port"] == "80"
    assert recall_containers(cluster(), ({**BLOG, "State": "exited"},), False, Host(), tmp_path) == ({**BLOG, "State": "exited"},)
    assert recall_containers(cluster(), (), True, host, tmp_path) == ()
    assert recall_containers(cluster(), (), False, host, tmp_path) == ()


@pytest.mark.parametrize("text", ["{", "[]", '{"containers": ["n1"]}', '{"containers": {"n1": 7}}', '{"labels": {}}'])
def test_a_broken_file_of_containers_costs_the_memory_alone(tmp_path: Path, host: Host, text: str) -> None:
    """It is written anew by the next look."""
    recall_containers(cluster(), (BLOG,), True, host, tmp_path)
    (file,) = tmp_path.iterdir()
    file.write_text(text)
    assert recall_containers(cluster(), (), False, host, tmp_path) == ()
    recall_containers(cluster(), (BLOG,), True, host, tmp_path)
    assert len(recall_containers(cluster(), (), False, host, tmp_path)) == 1


def test_a_resolver_takes_no_address_away(host: Host, tmp_path: Path) -> None:
    """Down, without an answer yet, or with the loopback address of /etc/hosts: what was known stays, in a fresh process, too."""
    names = ("n1", "n2")
    assert recall_addresses(cluster(), {"n1": "100.64.0.1", "n2": "100.64.0.2"}, names, host, tmp_path)["n1"] == "100.64.0.1"
    known = recall_addresses(cluster(), {"n1": "127.0.1.1"}, names, Host(), tmp_path)
    assert known == {"n1": "100.64.0.1", "n2": "100.64.0.2"}
    assert recall_addresses(cluster(), {"n1": "100.64.0.9"}, names, host, tmp_path)["n1"] == "100.64.0.9"
    assert recall_addresses(cluster(), {}, ("n2",), host, tmp_path) == {"n2": "100.64.0.2"}
    assert recall_addresses(cluster(name="c2"), {"n1": "127.0.0.1"}, names, host, tmp_path) == {"n1": "127.0.0.1"}
