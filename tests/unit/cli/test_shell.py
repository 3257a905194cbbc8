"""The shell's side: completion and the manual page, both made from the commands themselves."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from osvc_ha.cli.tree import COMMANDS, group

BASH = """
source <("{program}" completion bash)
COMP_WORDS=(osvc-ha {words}) COMP_CWORD={at}
_osvc_ha_completion "{program}"
echo "${{COMPREPLY[@]}}"
"""


@pytest.mark.parametrize(("words", "found"), [("pl", "plan"), ("dns ex", "export"), ("plan --se", "--service --settings --set")])
def test_bash_completes(words: str, found: str) -> None:
    """Commands, their own commands, and options."""
    program = Path(sys.executable).with_name("osvc-ha")
    script = BASH.format(program=program, words=words, at=len(words.split()))
    done = subprocess.run(["bash", "-c", script], capture_output=True, text=True, timeout=60)
    assert (done.stdout.split(), done.stderr) == (found.split(), "")


def test_the_manual_page_has_every_command() -> None:
    """With its options; and a line of help that begins with a dot is no macro."""
    page = CliRunner().invoke(group, ["man"], catch_exceptions=False).output
    assert page.startswith('.TH OSVC-HA 1 "" "osvc-ha ')
    heads = [line.split()[2] for line in page.splitlines() if line.startswith(".SS ")]
    assert set(heads) == {name.replace("-", "\\-") for name in COMMANDS}
    assert "\\-\\-snapshot" in page
    macros = {line.split()[0] for line in page.splitlines() if line.startswith(".")}
    assert macros <= {".TH", ".SH", ".SS", ".PP", ".TP", ".B", ".nf", ".fi"}
