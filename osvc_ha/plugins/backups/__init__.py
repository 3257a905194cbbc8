"""Backups: what a system offers in its ``backup.py`` (kinds) and its ``recover.py`` (recovery), and the backups' files (files)."""
