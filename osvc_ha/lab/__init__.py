"""Clusters on one machine, for the demo, the benchmarks and the tests. Nothing that runs on a node imports this package."""
