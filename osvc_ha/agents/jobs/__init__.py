"""How drivers use the node process: they ask it, give it jobs, and start it. The process itself is in node/."""
