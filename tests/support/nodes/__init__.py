"""Machines: namespaces, nodes that boot, their cables and their container engines. None has an agent."""
