"""Brings a project onto the nodes, to its next version, and off them again."""
