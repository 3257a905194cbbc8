"""Turns a Compose project into OpenSVC objects, without I/O. Read ``services`` first."""
