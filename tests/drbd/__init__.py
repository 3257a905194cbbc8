"""A package, so that its nodes are switched off after its last test."""
