"""Backups: what a system offers in its ``backup.py`` (kinds), their files (files), and what became of the last ones (history, verdict)."""
