"""The second day of an application: its logs, updates, backups and removal. Each works from any node."""
