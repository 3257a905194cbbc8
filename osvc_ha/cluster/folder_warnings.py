"""The words by which a folder's warnings are recognised. The agent passes a warning on to the other nodes as text alone."""

ONE_COPY = "the folder has only one copy"
NO_DISK = "no disk with the folder's data answers"
READ_ONLY = "is read-only after an error"
NEARLY_FULL = "is nearly full, although its disk has room"
# With these the service still takes connections, and its writes fail.
URGENT = (NO_DISK, READ_ONLY, NEARLY_FULL)
