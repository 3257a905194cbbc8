"""The node process: one for each node. It runs the followers and the watchers as threads, and answers the agent's checks.

Nothing depends on it for being right. Without it, each driver runs as a process of its own, and failovers wait for time-outs.
"""
