"""What is shown of a mongod that ended."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.machine.daemon import Ended
from osvc_ha.systems.mongo.client.process import logs, refuse_crashed
from osvc_ha.systems.mongo.config import Config

LINE = '{{"t":{{"$date":"x"}},"s":"{}","c":"-","id":1,"ctx":"main","msg":"{}","attr":{{"error":"{}"}}}}\n'


def test_the_errors_of_this_start_are_shown(tmp_path: Path, host: Host) -> None:
    """In words, and not those of yesterday, however many there are; what it printed counts where it did not get as far as its log."""
    config = Config("prod/svc/db", "db", directory=str(tmp_path))
    log, printed = Path(config.log), tmp_path / "launch.log"
    log.write_text(LINE.format("E", "Yesterday", "disk full") * 5)
    printed.write_text("yesterday\n")
    said = logs(config, host)
    assert said.last_words() == f"no error in {printed} or {log}"
    with printed.open("a") as sink:
        sink.write("Unrecognized option: x\n")
    assert said.last_words() == "Unrecognized option: x"
    with log.open("a") as sink:
        sink.write(LINE.format("I", "Starting", "no") + LINE.format("E", "Cannot open", "permission denied"))
    assert said.last_words() == "Cannot open: permission denied"


@pytest.mark.parametrize("code", [0, 14])
def test_one_that_fails_after_it_has_listened_is_not_started_again_and_again(tmp_path: Path, host: Host, code: int) -> None:
    """One that was only shutting down when the start came may be."""
    config = Config("prod/svc/db", "db", directory=str(tmp_path))
    Path(config.log).write_text(LINE.format("F", "Cannot write", "No space left on device"))
    pid = host.launch(["sh", "-c", f"exit {code}"], tmp_path / "launch.log")
    (tmp_path / "mongod.pid").write_text(f"{pid}\n")
    assert host.wait(lambda: not host.alive(pid), 20)
    with pytest.raises(Ended, match="exit code 14: Cannot write: No space left") if code else nullcontext():
        refuse_crashed(config, host)
