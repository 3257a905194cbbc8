"""Real Compose reads a project for an update: from a checkout, or in its own directory."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.project.apply import host_names, output, renewing, sources
from osvc_ha.project.apply.returning import Returning
from osvc_ha.project.plan.record import Record
from osvc_ha.project.translate.project import Choices
from tests.support.nodes.private_engine import why_no_engine

pytestmark = pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())


def read_checkout(checkout, *names):
    """The project in /srv/shop was imported with these files."""
    choices = Choices(files=tuple(f"../{name}" for name in names), namespace="shop", agent="3", home="n1")
    settings = {f"/srv/shop/opensvc/{output.SETTINGS}": (output.spell_choices(choices), 0o644, "0:0")}
    record = Record("shop", "n1", "/srv/shop", "/srv/shop/opensvc", [f"/srv/shop/{name}" for name in names], [], settings, ["web"], [], [])
    (checkout / "compose.yaml").write_text("services: {web: {image: 'shop:2'}}")
    return sources.read_elsewhere(record, str(checkout), Host())


def test_a_checkout_needs_no_file_that_leave_or_restore_has_written(tmp_path):
    """That file is in nobody's git."""
    source = read_checkout(tmp_path, "compose.yaml", host_names.FILE)
    assert source.project.document["services"]["web"]["image"] == "shop:2"
    assert sources.list_files(source.choices, source.folder) == [Path("/srv/shop/compose.yaml")]


def test_a_checkout_without_a_file_of_its_user_is_refused(tmp_path):
    """The update would drop its settings."""
    with pytest.raises(ConfigError, match="compose.prod.yaml: no such file"):
        read_checkout(tmp_path, "compose.yaml", "compose.prod.yaml")


@pytest.mark.parametrize(("imported", "unread"), [("compose.yaml", ["compose.override.yaml"]), ("production.yaml", [])])
def test_an_update_names_an_override_that_it_does_not_read(tmp_path, monkeypatch, imported, unread):
    """Somebody who has imported other files than the usual ones does not expect those."""
    monkeypatch.chdir(tmp_path)
    for name in ("compose.yaml", "compose.override.yaml", "production.yaml"):
        (tmp_path / name).write_text("services: {web: {image: 'shop:2'}}")
    source = sources.read_in_place(Choices(files=(f"../{imported}",)), tmp_path / "opensvc", Host())
    assert renewing._list_unread_files(source) == unread


@pytest.mark.parametrize(("named", "host_name"), [("web: {hostname: a1}", "a1"), ("web: {hostname: a1}, gone: {hostname: b2}", None)])
def test_our_file_of_host_names_keeps_no_container_from_being_dropped(tmp_path, named, host_name):
    """Compose refuses a container that has only a host name."""
    (tmp_path / host_names.FILE).write_text(f"services: {{{named}}}")
    services = read_checkout(tmp_path, "compose.yaml", host_names.FILE).project.document["services"]
    assert {name: fields.get("hostname") for name, fields in services.items()} == {"web": host_name}


def test_leave_begins_by_replacing_the_host_names_of_an_earlier_restore_and_no_file_of_its_user(tmp_path):
    """A container has been dropped since that restore."""
    own, ours = tmp_path / "compose.yaml", tmp_path / host_names.FILE
    own.write_text("services: {web: {image: 'shop:3'}}")
    ours.write_text("services: {web: {hostname: a1}, gone: {hostname: b2}}")
    texts = {own: "services: {web: {image: 'shop:2'}}", ours: "services: {web: {hostname: a1}}"}
    files = {str(path): (text, 0o644, f"{os.getuid()}:{os.getgid()}") for path, text in texts.items()}
    work = Returning(Record("shop", "n1", str(tmp_path), "", list(files), [], files, ["web"], [], []), SimpleNamespace(host=Host()))
    work.write_files(replace=False)
    assert work.run_compose("config", "--images").split() == ["shop:3"]
