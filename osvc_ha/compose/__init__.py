"""Turns a Compose project into OpenSVC objects. Read ``services`` first. Only ``client`` does I/O."""
