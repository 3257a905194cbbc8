"""The checks of filesystems have translations."""

import os
from types import SimpleNamespace

from osvc_ha.host import Host
from osvc_ha.systems.volumes.client import mounting
from osvc_ha.systems.volumes.config import Kind


def test_a_journal_to_replay_is_no_damage_on_a_german_node(tmp_path, monkeypatch):
    """Every failover after a crash finds such a journal."""
    script = f'#!/bin/sh\ntest "$LC_ALL" = C && echo {mounting.DIRTY} || echo wertvolle Metadaten\nexit 1\n'
    Host().replace(tmp_path / "xfs_repair", script, 0o700)
    monkeypatch.setenv("PATH", str(tmp_path), os.pathsep)
    monkeypatch.setenv("LC_ALL", "de_DE.UTF-8")
    mounting.check(SimpleNamespace(kind=Kind.XFS, device=str(tmp_path / "disk"), fsck_timeout=60), None, Host())
