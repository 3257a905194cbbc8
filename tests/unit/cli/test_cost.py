"""What a command costs before it does anything: hooks and probes call it often."""

from __future__ import annotations

import subprocess
import sys

HEAVY = {"yaml", "rich", "requests", "redis", "psutil", "importlib.metadata", "logging", "json", "ssl", "socket", "subprocess", "tempfile"}


def test_help_imports_nothing_heavy() -> None:
    """--help needs click and no more: no YAML, no tables, no client library, no package metadata."""
    code = "import sys; sys.argv = ['osvc-ha', '--help']; import osvc_ha.cli as c\ntry: c.main()\nexcept SystemExit: pass\n"
    done = subprocess.run(
        [sys.executable, "-c", code + "print(*sys.modules, sep=chr(10), file=sys.stderr)"], capture_output=True, text=True
    )
    loaded = set(done.stderr.split())
    assert "click" in loaded
    bare = subprocess.run([sys.executable, "-c", "import sys, click; print(*sys.modules, sep=chr(10))"], capture_output=True, text=True)
    assert (loaded - set(bare.stdout.split())) & HEAVY == set()


def test_a_verb_imports_no_system_before_it_knows_its_service() -> None:
    """A rotation starts the command some twenty times, and all systems would double the cost of each start."""
    code = "import sys; from osvc_ha.cli import tree; tree.group.get_command(None, 'rotate-password'); print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert "osvc_ha.cli.verbs" in loaded
    assert [name for name in loaded if name.startswith("osvc_ha.systems.")] == []
