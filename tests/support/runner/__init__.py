"""Plugins of pytest: a test's level, its nodes' logs, its time, and runs that go on after an interruption."""
