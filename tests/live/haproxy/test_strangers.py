"""Files that somebody else wrote are there after every verb; ours are replaced and removed."""

from __future__ import annotations

import pytest

from osvc_ha.lab.processes import wait_until
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Status, Verb
from osvc_ha.systems.haproxy.client.process import said

PATIENCE = 30.0
BY_HAND = "# ask the night shift\nglobal\n    maxconn 100\n"


@pytest.fixture
def web(front, ports):
    """A listener; nothing runs."""
    front.service("web", next(ports), "tcp", target_port=next(ports))
    return front


@pytest.mark.parametrize("name", ["config_file", "pid_file", "state_file"])
def test_what_somebody_else_wrote_stays(web, name) -> None:
    """START and PROVISION are refused with the file's name, the others leave it; moved away as told, all goes well."""
    file = getattr(web.config, name)
    file.parent.mkdir(exist_ok=True)
    file.write_text(BY_HAND)
    for verb in (Verb.START, Verb.PROVISION):
        with pytest.raises(UnsafePlan, match=f"did not write {file}, .* move it away: `mv {file} {file}.before`"):
            web.do(verb)
    assert web.health().status is Status.DOWN
    for verb in (Verb.FOLLOW, Verb.STOP, Verb.UNPROVISION):
        web.do(verb)
    assert file.read_text() == BY_HAND
    file.rename(f"{file}.before")
    web.start()
    assert web.health().status is Status.UP


def test_a_file_put_in_place_of_ours_outlives_a_purge(web) -> None:
    """HAProxy serves on, and is stopped as ever; everything of ours goes but that file."""
    web.start()
    worker = web.worker()
    web.config.config_file.write_text(BY_HAND)
    web.service("more", 1, "tcp")
    assert web.follow().steps == ()
    assert (web.worker(), web.health().status) == (worker, Status.WARN)
    web.do(Verb.UNPROVISION)
    assert web.config.config_file.read_text() == BY_HAND


def test_what_somebody_added_to_ours_is_kept_beside_it(web) -> None:
    """The file says that edits are lost; they are out of force, and a copy is there to look them up."""
    web.start()
    text = web.config.config_file.read_text() + BY_HAND
    web.config.config_file.write_text(text)
    assert [step.do for step in web.follow().steps] == ["write"]
    web.do(Verb.UNPROVISION)
    (copy,) = web.config.config_file.parent.glob("haproxy.cfg*")
    assert copy.name.startswith("haproxy.cfg.edited-")
    assert copy.read_text() == text


def test_the_haproxy_of_somebody_else_is_never_ended(web) -> None:
    """One that answers where ours would, with a config of its own, runs on."""
    web.start()
    theirs = web.directory / "theirs.cfg"
    text = web.config.config_file.read_text().replace("    description osvc_ha ", "    description shop ")
    web.do(Verb.STOP)
    theirs.write_text(text)
    stranger = web.run.start("stranger", [web.config.haproxy, "-W", "-f", str(theirs)])
    wait_until("it answers", lambda: "shop" in said(web.host, web.config.runtime_socket, "show info\n"), PATIENCE)
    with pytest.raises(UnsafePlan, match=f"did not write .*{web.config.runtime_socket}"):
        web.start()
    for verb in (Verb.STOP, Verb.UNPROVISION):
        web.do(verb)
    assert stranger.alive
