"""Programs that read and write all the while, and tell what they saw."""
